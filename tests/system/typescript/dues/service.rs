//! The service in Rust. No code expects an erasure.

use onebox::Personal;
use onebox::prelude::*;
use onebox::workflow::{Flow, FlowResult, Workflow};

use super::generated::*;

fn member_of(tx: &Tx<'_>, id: u64) -> Outcome<Member> {
    tx.members().get(id).map_or_else(|| refuse(UnknownMember {}), Ok)
}

fn text(tx: &Tx<'_>, value: &Personal) -> String {
    tx.open_personal(value).unwrap_or_default()
}

fn noted(id: u64, kind: &str, reference: u64, text: impl Into<Personal>, document: u64) -> Noted {
    let text = text.into();
    Noted { note: Some(Note { id, kind: kind.to_owned(), reference, text, document }) }
}

/// Implements features without specs.
macro_rules! features {
    ($($method:ident($tx:pat, $request:pat) $body:block)+) => {
        $(impl Feature for $method {
            fn run($tx: &mut Tx<'_>, $request: Self::Request) -> Outcome<Self::Response> $body

            fn specs() -> Vec<Spec> {
                Vec::new()
            }
        })+
    };
}

features! {
    Join(tx, JoinRequest { email }) {
        if tx.members().by_email(&text(tx, &email)).is_some() {
            return refuse(AddressTaken {});
        }
        let id = tx.new_id();
        tx.record(Joined { id, email });
        Ok(Id { id })
    }

    Pay(tx, PayRequest { id, reference }) {
        let email = member_of(tx, id)?.email;
        let reply = ChargedRequest { id, reference, ..ChargedRequest::default() };
        tx.call_endpoint(&CreateCharge { id, reference, email }, &reply);
        Ok(Done {})
    }

    Charged(tx, ChargedRequest { id, reference, response, .. }) {
        let member = member_of(tx, id)?;
        let memo = format!("Receipt for {}", text(tx, &member.email));
        tx.record(Renewed { member: Some(member) });
        tx.record(noted(id, "charge", reference, memo, response.unwrap_or_default().number));
        Ok(Done {})
    }

    Settle(tx, Settlement { id, reference, payer }) {
        tx.record(noted(id, "settlement", reference, payer, 0));
        Ok(Done {})
    }

    Remind(tx, RemindRequest { id, reference, millis }) {
        let email = member_of(tx, id)?.email;
        let at = Timestamp::from(tx.now()) + Duration::from_millis(millis.into());
        tx.schedule(at, &NotifyRequest { id, reference, email });
        Ok(Done {})
    }

    Notify(tx, NotifyRequest { id, reference, email }) {
        tx.send(To::SameTenant, &GreetRequest { id, reference, email });
        Ok(Done {})
    }

    Greet(tx, GreetRequest { id, reference, email }) {
        let greeting = format!("Dear {}", text(tx, &email));
        tx.record(noted(id, "reminder", reference, greeting, 0));
        Ok(Done {})
    }

    Sell(tx, SellRequest { parties, reference, sponsor }) {
        let sponsor = tx.members().get(sponsor);
        for id in parties {
            let recipient = member_of(tx, id)?.email;
            let sender = "club@example.com".into();
            let mail = SendMail { id, recipient, sender, sponsor: sponsor.clone() };
            tx.call_endpoint(&mail, &MailedRequest { reference, ..MailedRequest::default() });
        }
        Ok(Done {})
    }

    Mailed(_, _) {
        Ok(Done {})
    }

    Claim(tx, ClaimRequest { run, id }) {
        let member = Some(member_of(tx, id)?);
        tx.signal_workflow(run, Claimed { member });
        Ok(Done {})
    }
}

impl Workflow for Bill {
    async fn run(flow: &Flow<'_>, request: BillRequest) -> FlowResult<Done> {
        let BillRequest { ids, skips_failures } = request;
        let Members { all } = flow.transact("read", |tx| {
            let mut all = ids.iter().map(|id| member_of(tx, *id)).collect::<Outcome<Vec<_>>>()?;
            all.sort_by_key(|member| text(tx, &member.email));
            Ok(Members { all })
        })?;
        for member in all {
            let result = invoice(flow, "invoice", member).await;
            if !skips_failures {
                result?;
            }
        }
        Ok(Done {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Workflow for Offer {
    async fn run(flow: &Flow<'_>, _: OfferRequest) -> FlowResult<Done> {
        let member = flow.signal::<Claimed>().await.member.unwrap_or_default();
        invoice(flow, "prize", member).await
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

async fn invoice(flow: &Flow<'_>, kind: &str, member: Member) -> FlowResult<Done> {
    let Member { id, email } = member;
    let document = flow.call(&CreateInvoice { id, email: email.clone() }).await?.number;
    flow.record(noted(id, kind, flow.id(), email, document));
    Ok(Done {})
}

impl Apply for Joined {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Member { id: self.id, email: self.email });
    }
}

impl Apply for Renewed {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&self.member.unwrap_or_default());
    }
}

impl Apply for Noted {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&self.note.unwrap_or_default());
    }
}

impl Apply for Claimed {
    fn apply(self, _: &mut Rows<'_>) {}
}
