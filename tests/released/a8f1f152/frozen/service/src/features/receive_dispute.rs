//! Receives the provider's webhook about a dispute.

use onebox::Struct;
use onebox::prelude::*;

use crate::{
    Dispute, DisputeData, DisputeNotice, DisputeObject, DisputeReported, NoticeType,
    ReceiveDispute, Received, Tables, UnknownDispute,
};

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
        let metadata = Some(Struct::from([("order", 17.into()), ("gift", false.into())]));
        let dispute = Some(DisputeObject { id: "dp_1".into(), metadata, ..Default::default() });
        let notice = |kind: NoticeType| DisputeNotice {
            r#type: kind.into(),
            data: Some(DisputeData { object: dispute.clone() }),
        };
        vec![
            spec("a new dispute is stored")
                .when(notice(NoticeType::ChargeDisputeCreated))
                .returns(Received {})
                .records([DisputeReported { dispute: dispute.clone(), is_closed: false }]),
            spec("an end that overtakes the beginning must come again")
                .when(notice(NoticeType::ChargeDisputeClosed))
                .refused(UnknownDispute { id: "dp_1".into() }),
            spec("other notices are accepted and ignored")
                .when(notice(NoticeType::OtherNotice))
                .returns(Received {}),
        ]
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
