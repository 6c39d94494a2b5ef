//! Sends requests about the newest members, plays the provider, and checks the rows of the living.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onebox::prelude::*;
use onebox::private::StoredText;
use onebox::{Call, ProviderCall, ProviderResponse, Random, Service, Workload};

use super::Topic;
use super::generated::*;

/// The members of one run.
const BILLED: usize = 4;
/// The runs that wait for a claim, so that a disaster finds some in its copy.
const OFFERS: usize = 8;

/// Returns a workload that sends the requests of these topics.
pub(super) fn new(topics: &'static [Topic]) -> Box<dyn Workload> {
    Box::new(Club { topics, ..Club::default() })
}

#[derive(Default)]
struct Club {
    topics: &'static [Topic],
    addresses: BTreeMap<u64, String>,
    /// The address in each document of the provider.
    documents: BTreeMap<u64, String>,
    offers: BTreeSet<u64>,
    /// The members and references of the committed payments.
    payments: Vec<(u64, u64)>,
}

impl Workload for Club {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Dues)
    }

    fn next_call(&mut self, _: usize, random: &mut Random) -> Call {
        let newest = self.addresses.keys().rev().skip(random.index(12));
        let ids = Vec::from_iter(newest.take(BILLED).copied());
        if ids.len() < BILLED || random.one_in(4) {
            let email = format!("{}@example.com", random.below(1_000)).as_str().into();
            return Call::write::<Join>(&JoinRequest { email });
        }
        let (id, reference) = (ids[0], random.next_u64());
        match random.choose(self.topics) {
            Topic::Charges => Call::write::<Pay>(&PayRequest { id, reference }),
            Topic::Reminders => {
                let millis = random.below(3_000) as u32;
                Call::write::<Remind>(&RemindRequest { id, reference, millis })
            }
            Topic::Sales => Call::write::<Sell>(&SellRequest {
                parties: ids[..2].to_vec(),
                reference,
                sponsor: 0,
            }),
            Topic::Referrals => {
                Call::write::<Sell>(&SellRequest { parties: vec![id], reference, sponsor: ids[1] })
            }
            Topic::Bills => {
                Call::write::<Bill>(&BillRequest { ids, skips_failures: random.one_in(2) })
            }
            Topic::Prizes => match self.offers.first().filter(|_| self.offers.len() > OFFERS) {
                Some(&run) => Call::write::<Claim>(&ClaimRequest { run, id }),
                None => Call::write::<Offer>(&OfferRequest {}),
            },
        }
    }

    fn provide(&mut self, call: &mut ProviderCall, random: &mut Random) -> ProviderResponse {
        let number = random.next_u64();
        if let Some(CreateCharge { id, reference, email }) = call.request() {
            self.documents.insert(number, email.as_str().to_owned());
            call.send_webhook::<Settle>(&Settlement { id, reference, payer: email });
        } else if let Some(invoice) = call.request::<CreateInvoice>() {
            self.documents.insert(number, invoice.email.as_str().to_owned());
        }
        call.response(&Document { number })
    }

    fn committed(&mut self, call: &Call, response: &[u8]) -> Result<(), String> {
        if let Some((request, joined)) = call.request::<Join>().zip(call.response::<Join>(response))
        {
            self.addresses.insert(joined.id, request.email.as_str().to_owned());
        }
        self.offers.extend(call.response::<Offer>(response).map(|started| started.run));
        self.payments.extend(call.request::<Pay>().map(|it| (it.id, it.reference)));
        if let Some(claim) = call.request::<Claim>() {
            self.offers.remove(&claim.run);
        }
        Ok(())
    }

    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        let members = state.members();
        let mut living = members.all().filter(|member| !member.email.is_empty());
        match living.find(|member| members.by_email(member.email.as_str()).as_ref() != Some(member))
        {
            Some(member) => Err(format!("no lookup finds {member:?}")),
            None => Ok(()),
        }
    }

    fn check_end(&self, state: &Reader<'_>) -> Result<(), String> {
        let is_erased = |id: u64| state.members().get(id).is_some_and(|it| it.email.is_empty());
        let mut charges = BTreeSet::new();
        for note in state.notes().all() {
            let address = &self.addresses[&note.id];
            let is_living = !is_erased(note.id);
            let addressee = self.documents.get(&note.document);
            if note.document != 0 && addressee != Some(address) {
                return Err(format!("{note:?} has the document for {addressee:?}"));
            }
            if is_living && !note.text.as_str().ends_with(address) {
                return Err(format!("{note:?} lacks the address {address}"));
            }
            charges.extend((note.kind == "charge").then_some((note.id, note.reference)));
        }
        match self.payments.iter().find(|payment| !charges.contains(payment)) {
            Some(payment) => Err(format!("the payment {payment:?} has no result")),
            None => Ok(()),
        }
    }
}
