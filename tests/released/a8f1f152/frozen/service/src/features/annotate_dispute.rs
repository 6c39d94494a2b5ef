//! Replaces the metadata of a dispute, which is any JSON object.

use onebox::prelude::*;
use onebox::{Struct, StructValue};

use crate::{
    AnnotateDispute, AnnotateDisputeRequest, Dispute, DisputeAnnotated, DisputeObject,
    DisputeReported, Tables, UnknownDispute,
};

impl Feature for AnnotateDispute {
    fn run(tx: &mut Tx<'_>, request: AnnotateDisputeRequest) -> Outcome<Dispute> {
        let AnnotateDisputeRequest { id, metadata } = request;
        let Some(dispute) = tx.disputes().get(&id) else { return refuse(UnknownDispute { id }) };
        tx.record(DisputeAnnotated { id, metadata: metadata.clone() });
        Ok(Dispute { metadata, ..dispute })
    }

    fn specs() -> Vec<Spec> {
        let id = || "dp_1".to_owned();
        let items = vec![StructValue::Null, 0.into(), "".into(), Struct::default().into()];
        let metadata = || Some(Struct::from([("evidence", items.clone().into())]));
        let dispute = Some(DisputeObject { id: id(), ..Default::default() });
        vec![
            spec("the metadata keeps empty values")
                .given([DisputeReported { dispute, is_closed: false }])
                .when(AnnotateDisputeRequest { id: id(), metadata: metadata() })
                .returns(Dispute {
                    id: id(),
                    metadata: metadata(),
                    notices: 1,
                    ..Default::default()
                })
                .records([DisputeAnnotated { id: id(), metadata: metadata() }]),
        ]
    }
}

impl Apply for DisputeAnnotated {
    fn apply(self, rows: &mut Rows<'_>) {
        let dispute = rows.disputes().get(&self.id).expect("the feature has found the dispute");
        rows.put(&Dispute { metadata: self.metadata, ..dispute });
    }
}
