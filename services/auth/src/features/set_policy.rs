//! Replaces the settings of the tenant.

use onebox::prelude::*;

use super::given;
use crate::*;

impl Feature for SetPolicy {
    fn run(tx: &mut Tx<'_>, request: SetPolicyRequest) -> Outcome<SetPolicyResponse> {
        tx.record(PolicySet { policy: request.policy });
        Ok(SetPolicyResponse {})
    }

    fn specs() -> Vec<Spec> {
        let set = |policy| SetPolicyRequest { policy: Some(policy) };
        vec![
            spec("an administrator sets the policy")
                .when(set(policy::CHEAP))
                .returns(SetPolicyResponse {})
                .records([given::policy()]),
            spec("the cost of a hash is limited")
                .when(set(Policy { hash_passes: 11, ..policy::CHEAP }))
                .refused(Code::InvalidArgument),
        ]
    }
}

impl Apply for PolicySet {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&StoredPolicy { id: 0, policy: self.policy });
    }
}
