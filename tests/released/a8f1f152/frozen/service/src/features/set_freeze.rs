//! Freezes or thaws an account.

use onebox::prelude::*;

use crate::{Freeze, FreezeSet, SetFreeze, SetFreezeRequest};

impl Feature for SetFreeze {
    fn run(tx: &mut Tx<'_>, request: SetFreezeRequest) -> Outcome<Freeze> {
        let SetFreezeRequest { account, is_frozen } = request;
        tx.record(FreezeSet { account: account.clone(), is_frozen });
        Ok(Freeze { account, is_frozen })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("an account is frozen")
                .when(SetFreezeRequest { account: "a".into(), is_frozen: true })
                .returns(Freeze { account: "a".into(), is_frozen: true })
                .records([FreezeSet { account: "a".into(), is_frozen: true }]),
        ]
    }
}

impl Apply for FreezeSet {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Freeze { account: self.account, is_frozen: self.is_frozen });
    }
}
