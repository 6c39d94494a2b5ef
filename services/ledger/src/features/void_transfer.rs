//! Frees an amount that a transfer holds.

use onebox::Text;
use onebox::prelude::*;

use super::given;
use crate::{
    ExpireTransferRequest, HoldEnded, NothingHeld, Tables, TransferRecord, UnknownTransfer,
    VoidTransfer, VoidTransferRequest, VoidTransferResponse, money,
};

impl Feature for VoidTransfer {
    fn run(tx: &mut Tx<'_>, request: VoidTransferRequest) -> Outcome<VoidTransferResponse> {
        let VoidTransferRequest { id } = request;
        money::pending(tx, &id)?;
        tx.cancel(&ExpireTransferRequest { id: id.clone() });
        tx.record(HoldEnded { id });
        Ok(VoidTransferResponse {})
    }

    fn specs() -> Vec<Spec> {
        let id = || Text::from("order");
        vec![
            spec("a held amount is free again")
                .at(given::now())
                .given(given::accounts())
                .given_requests([given::hold()])
                .when(VoidTransferRequest { id: id() })
                .returns(VoidTransferResponse {})
                .cancels(ExpireTransferRequest { id: id() })
                .records([HoldEnded { id: id() }]),
            spec("an amount that has moved cannot be freed")
                .given(given::accounts())
                .given([given::transferred("order", "ann", "bob", 30)])
                .when(VoidTransferRequest { id: id() })
                .refused(NothingHeld { transfer: id() }),
            spec("an unknown transfer cannot be freed")
                .when(VoidTransferRequest { id: id() })
                .refused(UnknownTransfer { transfer: id() }),
        ]
    }
}

impl Apply for HoldEnded {
    fn apply(self, rows: &mut Rows<'_>) {
        let row = rows.transfers().get(&self.id).expect("the transfer exists");
        money::hold(rows, &row.from, -row.held);
        rows.put(&TransferRecord { held: 0, ..row });
    }
}
