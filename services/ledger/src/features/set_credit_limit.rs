//! Sets how much a tenant accepts from another tenant.
//!
//! Any tenant can open an account that may be negative. Without a limit, it could therefore create
//! money in the accounts of all other tenants.

use onebox::prelude::*;

use super::given;
use crate::{
    CreditLimit, CreditLimitSet, SetCreditLimit, SetCreditLimitRequest, SetCreditLimitResponse,
};

impl Feature for SetCreditLimit {
    fn run(tx: &mut Tx<'_>, request: SetCreditLimitRequest) -> Outcome<SetCreditLimitResponse> {
        let SetCreditLimitRequest { tenant, currency, limit } = request;
        tx.record(CreditLimitSet { tenant, currency, limit });
        Ok(SetCreditLimitResponse {})
    }

    fn specs() -> Vec<Spec> {
        let CreditLimitSet { tenant, currency, limit } = given::credit("EUR", 50);
        vec![
            spec("a tenant grants credit to another one")
                .when(SetCreditLimitRequest { tenant, currency, limit })
                .returns(SetCreditLimitResponse {})
                .records([given::credit("EUR", 50)]),
        ]
    }
}

impl Apply for CreditLimitSet {
    fn apply(self, rows: &mut Rows<'_>) {
        let CreditLimitSet { tenant, currency, limit } = self;
        rows.put(&CreditLimit { tenant, currency, limit });
    }
}
