//! Connects the rules of the option `validate` to a service, in Rust or in TypeScript.

use onebox_contract::rules::{Rules, Violation};
use onebox_service::request_rules::{BrokenRule, RequestRules};
use onebox_service::{BadRequest, MethodId, Schema, Time};
use prost_reflect::DescriptorPool;

/// The rules of each method of a schema.
pub struct ContractRules(Vec<Option<MethodRules>>);

struct MethodRules(Rules);

impl ContractRules {
    /// Reads the rules from the descriptors.
    pub fn of(schema: &Schema) -> ContractRules {
        let pool = DescriptorPool::decode(schema.descriptors).expect("the build has encoded them");
        let service = pool.get_service_by_name(schema.service).expect("they contain the service");
        let rules = schema.methods.iter().map(|info| {
            let method = service.methods().find(|method| method.name() == info.name)?;
            Rules::of_method(&method).map(MethodRules)
        });
        ContractRules(rules.collect())
    }

    /// Implements `Service::request_rules`.
    pub fn of_method(&self, method: MethodId) -> Option<&dyn RequestRules> {
        self.0[usize::from(method.0)].as_ref().map(|rules| rules as &dyn RequestRules)
    }

    /// Checks the secret fields of a request with a prepared field, which never reach the leader.
    ///
    /// # Errors
    /// The request breaks a rule.
    pub fn check_secrets(&self, method: MethodId, request: Vec<u8>) -> Result<Vec<u8>, BadRequest> {
        match &self.0[usize::from(method.0)] {
            Some(MethodRules(rules)) => rules.check_secrets(request).map_err(bad_request),
            None => Ok(request),
        }
    }
}

impl RequestRules for MethodRules {
    fn admit(&self, request: &[u8], now: Time) -> Result<Option<Vec<u8>>, BrokenRule> {
        self.0.admit(request, now.0).map_err(|violation| {
            let depends_on_time = violation.depends_on_time;
            let bad = bad_request(violation);
            BrokenRule { message: bad.to_string(), field: bad.field, depends_on_time }
        })
    }
}

fn bad_request(Violation { field, problem, .. }: Violation) -> BadRequest {
    BadRequest { problem, field, at: None }
}
