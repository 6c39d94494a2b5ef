//! Returns the balances of accounts.

use onebox::Text;
use onebox::prelude::*;

use super::given;
use crate::{
    Account, Balance, GetBalances, GetBalancesRequest, GetBalancesResponse, TransferArrived,
    TransferRefunded, TransferSent, UnknownAccount, money,
};

impl Query for GetBalances {
    fn run(reader: &Reader<'_>, request: GetBalancesRequest) -> Outcome<GetBalancesResponse> {
        let balance = |id: &Text| {
            let Account { id: account, currency, balance, held, .. } = money::account(reader, id)?;
            Ok(Balance { account, currency, balance, held })
        };
        let balances = request.accounts.iter().map(balance).collect::<Outcome<_>>()?;
        Ok(GetBalancesResponse { balances })
    }

    fn specs() -> Vec<Spec> {
        let balance = |account: &str, balance, held| Balance {
            account: account.into(),
            currency: "EUR".into(),
            balance,
            held,
        };
        vec![
            spec("balances contain held amounts")
                .given(given::accounts())
                .given([given::held()])
                .when(GetBalancesRequest { accounts: vec!["ann".into(), "bank".into()] })
                .returns(GetBalancesResponse {
                    balances: vec![balance("ann", 100, 30), balance("bank", -100, 0)],
                }),
            spec("a sent amount is in flight, with the other tenant, or refunded")
                .given(given::accounts())
                .given(events![
                    given::sent(),
                    TransferSent { id: "a".into(), amount: 5, ..given::sent() },
                    TransferSent { id: "b".into(), amount: 7, ..given::sent() },
                    TransferArrived { id: "a".into() },
                    TransferRefunded { id: "b".into(), reason: Text::new() },
                ])
                .when(GetBalancesRequest {
                    accounts: ["ann", "@in-flight/EUR", "@tenant/acme/EUR"].map(Into::into).into(),
                })
                .returns(GetBalancesResponse {
                    balances: vec![
                        balance("ann", 65, 0),
                        balance("@in-flight/EUR", 30, 0),
                        balance("@tenant/acme/EUR", 5, 0),
                    ],
                }),
            spec("an unknown account has no balance")
                .given(given::accounts())
                .when(GetBalancesRequest { accounts: vec!["ann".into(), "eve".into()] })
                .refused(UnknownAccount { account: "eve".into() }),
        ]
    }
}
