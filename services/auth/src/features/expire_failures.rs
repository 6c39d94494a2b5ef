//! Forgets the failed logins of a name, which ends its lockout.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for ExpireFailures {
    fn run(tx: &mut Tx<'_>, request: ExpireFailuresRequest) -> Outcome<ExpireFailuresResponse> {
        let ExpireFailuresRequest { name } = request;
        if tx.failures().get(&name).is_some_and(|row| row.until <= Some(tx.now().into())) {
            tx.record(FailuresExpired { name });
        }
        Ok(ExpireFailuresResponse {})
    }

    fn specs() -> Vec<Spec> {
        let after = |text, seconds| {
            spec(text)
                .given([given::failed("ann")])
                .after(Duration::from_secs(seconds))
                .when(ExpireFailuresRequest { name: "ann".into() })
                .returns(ExpireFailuresResponse {})
        };
        vec![
            after("a caller cannot end a lockout early", 1),
            after("old failures are removed", 2).records([FailuresExpired { name: "ann".into() }]),
        ]
    }
}

impl Apply for FailuresExpired {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.delete::<FailureCount>(&self.name);
    }
}
