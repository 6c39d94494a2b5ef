//! Opens accounts.

use onebox::prelude::*;

use super::given;
use crate::{
    Account, AccountDiffers, AccountOpened, NewAccount, OpenAccounts, OpenAccountsRequest,
    OpenAccountsResponse, ReservedAccount, Tables, clearing,
};

impl Feature for OpenAccounts {
    fn run(tx: &mut Tx<'_>, request: OpenAccountsRequest) -> Outcome<OpenAccountsResponse> {
        let mut opened = 0;
        for NewAccount { id, currency, may_be_negative } in request.accounts {
            clearing::require_ordinary(&id)?;
            match tx.accounts().get(&id) {
                None => {
                    tx.record(AccountOpened { id, currency, may_be_negative });
                    opened += 1;
                }
                Some(there)
                    if there.currency != currency || there.may_be_negative != may_be_negative =>
                {
                    return refuse(AccountDiffers { account: id });
                }
                Some(_) => {}
            }
        }
        Ok(OpenAccountsResponse { opened })
    }

    fn specs() -> Vec<Spec> {
        let new = |id: &str, currency: &str| NewAccount {
            id: id.into(),
            currency: currency.into(),
            may_be_negative: id == "bank",
        };
        let open = |accounts| OpenAccountsRequest { accounts };
        vec![
            spec("new accounts are opened")
                .when(open(vec![new("bank", "EUR"), new("ann", "EUR")]))
                .returns(OpenAccountsResponse { opened: 2 })
                .records([given::opened("bank"), given::opened("ann")]),
            spec("accounts that exist stay as they are")
                .given(given::accounts())
                .when(open(vec![new("ann", "EUR"), new("cem", "EUR")]))
                .returns(OpenAccountsResponse { opened: 1 })
                .records([given::opened("cem")]),
            spec("an account keeps its currency")
                .given(given::accounts())
                .when(open(vec![new("cem", "EUR"), new("ann", "USD")]))
                .refused(AccountDiffers { account: "ann".into() }),
            spec("a client cannot open a clearing account")
                .when(open(vec![new("@in-flight/EUR", "EUR")]))
                .refused(ReservedAccount { account: "@in-flight/EUR".into() }),
            spec("a currency has capital letters")
                .when(open(vec![new("ann", "eur")]))
                .refused(Refusal::platform(Code::InvalidArgument, "")),
        ]
    }
}

impl Apply for AccountOpened {
    fn apply(self, rows: &mut Rows<'_>) {
        let AccountOpened { id, currency, may_be_negative } = self;
        rows.put(&Account { id, currency, may_be_negative, balance: 0, held: 0, lines: 0 });
    }
}
