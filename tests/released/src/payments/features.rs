//! The methods that are no workflows.

use onebox::prelude::*;

use super::*;

impl Feature for AddMemo {
    fn run(tx: &mut Tx<'_>, request: AddMemoRequest) -> Outcome<Memo> {
        let id = tx.new_id();
        let author = tx.caller().name.to_string();
        tx.record(MemoAdded { id, author, body: request.body });
        Ok(tx.memos().get(id).expect("the event has written the row"))
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for MemoAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Memo { id: self.id, author: self.author, body: self.body, ..Default::default() });
    }
}

impl Feature for Count {
    fn run(tx: &mut Tx<'_>, CountRequest { name }: CountRequest) -> Outcome<Counter> {
        tx.record(Counted { name: name.clone() });
        Ok(tx.counters().get(&name).expect("the event has written the counter"))
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Counted {
    fn apply(self, rows: &mut Rows<'_>) {
        let value = rows.counters().get(&self.name).unwrap_or_default().value + 1;
        rows.put(&Counter { name: self.name, value });
    }
}

impl Feature for Pay {
    fn run(tx: &mut Tx<'_>, PayRequest { amount, card }: PayRequest) -> Outcome<PayResponse> {
        let payment = tx.new_id();
        tx.record(PaymentBegun { payment, amount });
        let charge = CreateCharge { amount, card, reference: payment.to_string() };
        tx.call_endpoint(&charge, &ChargeRepliedRequest { payment, ..Default::default() });
        Ok(PayResponse { payment })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for PaymentBegun {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Payment { id: self.payment, amount: self.amount, ..Payment::default() });
    }
}

impl Feature for ChargeReplied {
    fn run(tx: &mut Tx<'_>, request: ChargeRepliedRequest) -> Outcome<ChargeRepliedResponse> {
        let ChargeRepliedRequest { payment, response, refusal, reason } = request;
        tx.record(PaymentEnded {
            payment,
            charge: response.unwrap_or_default().id,
            refusal,
            reason,
        });
        tx.record(Counted { name: "payments".into() });
        Ok(ChargeRepliedResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for PaymentEnded {
    fn apply(self, rows: &mut Rows<'_>) {
        let PaymentEnded { payment, charge, refusal, reason } = self;
        if let Some(row) = rows.payments().get(payment) {
            rows.put(&Payment { done: true, charge, refusal, reason, ..row });
        }
    }
}

impl Feature for ApprovePayout {
    fn run(tx: &mut Tx<'_>, request: ApprovePayoutRequest) -> Outcome<ApprovePayoutResponse> {
        let was_open = tx.signal_workflow(request.run, PayoutApproved { run: request.run });
        Ok(ApprovePayoutResponse { was_open })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for PayoutApproved {
    fn apply(self, _: &mut Rows<'_>) {}
}

impl Feature for SetFreeze {
    fn run(tx: &mut Tx<'_>, request: SetFreezeRequest) -> Outcome<Freeze> {
        let SetFreezeRequest { account, is_frozen } = request;
        tx.record(FreezeSet { account: account.clone(), is_frozen });
        Ok(Freeze { account, is_frozen })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for FreezeSet {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Freeze { account: self.account, is_frozen: self.is_frozen });
    }
}

impl Feature for ReceiveDispute {
    fn run(tx: &mut Tx<'_>, notice: DisputeNotice) -> Outcome<Received> {
        let is_closed = match notice.r#type() {
            NoticeType::ChargeDisputeCreated => false,
            NoticeType::ChargeDisputeClosed => true,
            // After a refusal, the provider would send this webhook again.
            NoticeType::OtherNotice => return Ok(Received {}),
        };
        let dispute = notice.data.and_then(|data| data.object).unwrap_or_default();
        if is_closed && tx.disputes().get(&dispute.id).is_none() {
            return refuse(UnknownDispute { id: dispute.id });
        }
        tx.record(DisputeReported { dispute: Some(dispute), is_closed });
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for DisputeReported {
    fn apply(self, rows: &mut Rows<'_>) {
        let DisputeObject { id, charge, amount, created, metadata } =
            self.dispute.unwrap_or_default();
        let earlier = rows.disputes().get(&id).unwrap_or_default();
        let (notices, is_closed) = (earlier.notices + 1, earlier.is_closed || self.is_closed);
        rows.put(&Dispute { id, charge, amount, created, metadata, is_closed, notices });
    }
}

impl Feature for AnnotateDispute {
    fn run(tx: &mut Tx<'_>, request: AnnotateDisputeRequest) -> Outcome<Dispute> {
        let AnnotateDisputeRequest { id, metadata } = request;
        let Some(dispute) = tx.disputes().get(&id) else { return refuse(UnknownDispute { id }) };
        tx.record(DisputeAnnotated { id, metadata: metadata.clone() });
        Ok(Dispute { metadata, ..dispute })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for DisputeAnnotated {
    fn apply(self, rows: &mut Rows<'_>) {
        let dispute = rows.disputes().get(&self.id).expect("the feature has found the dispute");
        rows.put(&Dispute { metadata: self.metadata, ..dispute });
    }
}

impl Feature for ReceivePayout {
    fn run(tx: &mut Tx<'_>, notice: PayoutNotice) -> Outcome<Received> {
        tx.record(Counted { name: notice.r#type });
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for ReceiveSettlement {
    fn run(tx: &mut Tx<'_>, SettlementNotice { reference }: SettlementNotice) -> Outcome<Received> {
        if let Some(booking) = tx.bookings().get(&reference) {
            tx.signal_workflow(booking.run, DebitSettled { reference });
        }
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for DebitSettled {
    fn apply(self, rows: &mut Rows<'_>) {
        let booking = rows.bookings().get(&self.reference).expect("the feature has found it");
        rows.put(&Booking { settlements: booking.settlements + 1, ..booking });
    }
}

impl Feature for ReceiveSponsorship {
    fn run(tx: &mut Tx<'_>, notice: SponsorshipNotice) -> Outcome<Received> {
        tx.record(Counted { name: notice.event });
        Ok(Received {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}
