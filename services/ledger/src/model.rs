//! A reference model for simulations. It repeats each successful request without events and tables.
//! Only the account `bank` may be negative, and holds are posted as a whole.

use std::collections::{BTreeMap, BTreeSet};

use onebox::Call;
use onebox::Text;

use crate::*;

#[derive(Debug, Clone, Default)]
pub(crate) struct Model {
    /// The balance of each account, without the amounts that are held or in flight.
    available: BTreeMap<Text, i64>,
    holds: BTreeMap<Text, TransferRequest>,
    /// The ids of all transfers. A retry reaches the service again once its key has expired.
    made: BTreeSet<Text>,
    posted: BTreeSet<Text>,
    /// The transfers to other tenants. `None` once a transfer is settled.
    sent: BTreeMap<Text, Option<SendTransferRequest>>,
}

impl Model {
    /// Executes a request. Returns `None` if the service should have decided otherwise.
    pub(crate) fn execute(&mut self, call: &Call, response: &[u8]) -> Option<()> {
        let ended = call.request::<VoidTransfer>().map(|request| request.id);
        let ended = ended.or(call.request::<ExpireTransfer>().map(|request| request.id));
        if let Some(request) = call.request::<Transfer>() {
            self.transfer(request)
        } else if let Some(import) = call.request::<ImportTransfer>() {
            let ImportTransferRequest { id, from, to, amount, note, .. } = import;
            self.transfer(TransferRequest { id, from, to, amount, hold: None, note })
        } else if let Some(batch) = call.request::<TransferBatch>() {
            let results = call.response::<TransferBatch>(response)?.results;
            let made = batch.transfers.into_iter().map(|request| self.transfer(request).is_some());
            made.eq(results.iter().map(|result| result.refusal.is_empty())).then_some(())
        } else if let Some(PostTransferRequest { id, .. }) = call.request::<PostTransfer>()
            && self.posted.insert(id.clone())
        {
            self.holds.remove(&id).and_then(|hold| self.add(&hold.to, hold.amount))
        } else if let Some(id) = ended {
            self.holds.remove(&id).and_then(|hold| self.add(&hold.from, hold.amount))
        } else if let Some(request) = call.request::<SendTransfer>()
            && !self.sent.contains_key(&request.id)
        {
            self.sent.insert(request.id.clone(), Some(request.clone()));
            self.add(&request.from, -request.amount)
        } else if let Some(request) = call.request::<ReceiveTransfer>() {
            self.add(&request.to, request.amount)
        } else if let Some(reply) = call.request::<SettleTransfer>() {
            let sent = self.sent.get_mut(&reply.id)?.take()?;
            self.add(&sent.from, if reply.response.is_some() { 0 } else { sent.amount })
        } else {
            Some(())
        }
    }

    fn transfer(&mut self, request: TransferRequest) -> Option<()> {
        let id = &request.id;
        if self.made.contains(id) {
            let has_ended = !self.holds.contains_key(id) && !self.posted.contains(id);
            return (request.hold.is_none() || !has_ended).then_some(());
        }
        (request.from != request.to).then_some(())?;
        self.add(&request.from, -request.amount)?;
        self.made.insert(request.id.clone());
        match request.hold {
            None => self.add(&request.to, request.amount),
            Some(_) => self.holds.insert(request.id.clone(), request).is_none().then_some(()),
        }
    }

    fn add(&mut self, account: &str, amount: i64) -> Option<()> {
        let available = self.available.entry(account.into()).or_default();
        (*available + amount >= 0 || account == "bank").then(|| *available += amount)
    }
}
