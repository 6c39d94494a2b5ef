//! Fines and audits: messages with replies, followed events, repeating timers, and sums.

use onebox::prelude::*;

use super::*;

fn counted(counter: &str, change: u64) -> Counted {
    Counted { counter: counter.into(), change }
}

fn charge(member: &str) -> billing::ChargeRequest {
    billing::ChargeRequest { member: member.into(), cents: 50 }
}

impl Feature for Fine {
    fn run(tx: &mut Tx<'_>, FineRequest { book }: FineRequest) -> Outcome<FineResponse> {
        let loan = loans::get(tx, book).ok_or(UnknownBook { book })?;
        tx.record(counted("fines", 1));
        let reply = NoteFineRequest { book, ..Default::default() };
        tx.send_with_reply(To::SameTenant, &charge(&loan.member), &reply);
        Ok(FineResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for NoteFine {
    fn run(tx: &mut Tx<'_>, request: NoteFineRequest) -> Outcome<NoteFineResponse> {
        let is_own = tx.caller().service().is_some_and(|sender| sender.service == "library");
        if is_own && tx.caller().has_role("service:library") && request.response.is_some() {
            tx.record(counted("charges", 1));
        }
        Ok(NoteFineResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for NotePayment {
    fn run(tx: &mut Tx<'_>, event: billing::Paid) -> Outcome<NotePaymentResponse> {
        tx.record(counted("cents", event.cents.unsigned_abs()));
        Ok(NotePaymentResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Audit {
    fn run(tx: &mut Tx<'_>, request: AuditRequest) -> Outcome<AuditResponse> {
        let audit = AuditRequest { every: None };
        match request.every {
            Some(every) => tx.schedule_every(tx.now() + every, every, Missed::Skip, &audit),
            None => tx.record(counted("audits", 1)),
        }
        Ok(AuditResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Counted {
    fn apply(self, rows: &mut Rows<'_>) {
        let value = rows.counters().get(&self.counter).unwrap_or_default().value + self.change;
        rows.put(&Counter { name: self.counter, value });
    }
}

impl Compact for Counted {
    fn compact(self, stream: &mut Compactor<'_>) {
        let mut group = stream.group(3, &self.counter);
        let change = group.last::<Counted>().map_or(0, |sum| sum.change) + self.change;
        group.keep_only(&counted(&self.counter, change));
    }
}

impl Query for GetSummary {
    fn run(reader: &Reader<'_>, _: GetSummaryRequest) -> Outcome<GetSummaryResponse> {
        let counters = reader.counters().all().map(|row| (row.name, row.value)).collect();
        let (visits, motto) = wall::read(reader)?;
        Ok(GetSummaryResponse { counters, visits, motto })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
