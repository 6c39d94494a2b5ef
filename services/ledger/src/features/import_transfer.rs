//! Makes a transfer of another system, with its original time.

use onebox::Text;
use onebox::prelude::*;

use super::given;
use crate::{
    ImportTransfer, ImportTransferRequest, ImportTransferResponse, TimeInFuture, TransferDiffers,
    TransferRequest, Transferred, money,
};

impl Feature for ImportTransfer {
    fn run(tx: &mut Tx<'_>, request: ImportTransferRequest) -> Outcome<ImportTransferResponse> {
        let ImportTransferRequest { id, from, to, amount, at, note } = request;
        if tx.version() < 2 {
            let message = "imports need version 2 of apply; run `ledger cluster activate`";
            return Err(Refusal::platform(Code::FailedPrecondition, message));
        }
        if at > Some(tx.now().into()) {
            return refuse(TimeInFuture { transfer: id });
        }
        money::transfer_at(tx, TransferRequest { id, from, to, amount, hold: None, note }, at)?;
        Ok(ImportTransferResponse {})
    }

    fn specs() -> Vec<Spec> {
        let import = |at| ImportTransferRequest {
            id: "rent".into(),
            from: "ann".into(),
            to: "bob".into(),
            amount: 30,
            at: Some(at),
            note: Text::new(),
        };
        let (then, second) = (Timestamp::of("2019-05-01T09:30:00Z"), Duration::from_secs(1));
        let imported =
            Transferred { at: Some(then), ..given::transferred("rent", "ann", "bob", 30) };
        vec![
            spec("an imported transfer keeps its time")
                .given(given::accounts())
                .as_caller("importer")
                .when(import(then))
                .returns(ImportTransferResponse {})
                .records([imported.clone()]),
            spec("the same import again has no effect")
                .given(given::accounts())
                .given([imported.clone()])
                .when(import(then))
                .returns(ImportTransferResponse {}),
            spec("an import cannot change the time of a transfer")
                .given(given::accounts())
                .given([imported])
                .when(import(then + second))
                .refused(TransferDiffers { transfer: "rent".into() }),
            spec("an imported transfer is in the past")
                .at(then)
                .given(given::accounts())
                .when(import(then + second))
                .refused(TimeInFuture { transfer: "rent".into() }),
            spec("only importers choose the time")
                .given(given::accounts())
                .as_caller("clerk")
                .when(import(then))
                .refused(Code::PermissionDenied),
        ]
    }
}
