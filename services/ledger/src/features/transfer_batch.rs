//! Makes many transfers.

use onebox::prelude::*;

use super::given;
use crate::{
    NotEnoughMoney, TransferBatch, TransferBatchRequest, TransferBatchResponse, TransferResult,
    money,
};

impl Feature for TransferBatch {
    fn run(tx: &mut Tx<'_>, request: TransferBatchRequest) -> Outcome<TransferBatchResponse> {
        let mut results = Vec::with_capacity(request.transfers.len());
        for transfer in request.transfers {
            results.push(match money::transfer(tx, transfer) {
                Ok(_) => TransferResult::default(),
                Err(refusal) if request.all_or_nothing => return Err(refusal),
                Err(Refusal { kind, message, .. }) => {
                    TransferResult { refusal: kind.into(), message: message.into() }
                }
            });
        }
        Ok(TransferBatchResponse { results })
    }

    fn specs() -> Vec<Spec> {
        let transfers = vec![
            given::transfer("a", "ann", "bob", 60),
            given::transfer("b", "ann", "bob", 60),
            given::transfer("c", "bob", "ann", 10),
        ];
        let batch = TransferBatchRequest { transfers, all_or_nothing: false };
        vec![
            spec("each transfer has its own result")
                .given(given::accounts())
                .when(batch.clone())
                .returns(TransferBatchResponse {
                    results: vec![
                        TransferResult::default(),
                        TransferResult {
                            refusal: "ledger.v1.NotEnoughMoney".into(),
                            message: "transfer b needs 60, but account ann has 40".into(),
                        },
                        TransferResult::default(),
                    ],
                })
                .records([
                    given::transferred("a", "ann", "bob", 60),
                    given::transferred("c", "bob", "ann", 10),
                ]),
            spec("all transfers are made, or none")
                .given(given::accounts())
                .when(TransferBatchRequest { all_or_nothing: true, ..batch.clone() })
                .refused(NotEnoughMoney {
                    transfer: "b".into(),
                    account: "ann".into(),
                    available: 40,
                    wanted: 60,
                }),
            spec("a repeated batch makes only what is missing")
                .given(given::accounts())
                .given([given::transferred("a", "ann", "bob", 60)])
                .when(TransferBatchRequest {
                    transfers: vec![
                        given::transfer("a", "ann", "bob", 60),
                        given::transfer("c", "bob", "ann", 10),
                    ],
                    all_or_nothing: true,
                })
                .returns(TransferBatchResponse { results: vec![TransferResult::default(); 2] })
                .records([given::transferred("c", "bob", "ann", 10)]),
        ]
    }
}
