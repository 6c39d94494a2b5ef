//! Refuses new code with methods for which the gateway would refuse each JWT.
//!
//! A build cannot know whether its cluster accepts JWTs, so the start and the push check this.

use onebox_service::{Code, MethodId, Outcome, Refusal, Service};

/// The methods that an error names.
const NAMES_MAX: usize = 5;

/// Refuses a service with a method whose schema does not state who may call it.
pub(crate) fn check(service: &dyn Service) -> Outcome<()> {
    let methods = (0..).map(MethodId).zip(service.schema().methods);
    let open = methods.filter(|(id, it)| it.lacks_decision() && service.webhook(*id).is_none());
    let names = Vec::from_iter(open.take(NAMES_MAX).map(|(_, method)| method.name));
    if names.is_empty() {
        return Ok(());
    }
    let message = format!(
        "the settings accept JWTs, but the schema does not state who may call methods such as {}; \
         add the option `allow: [\"ROLE\"]`, or `public: false` for every caller with a token, \
         to these methods or to the service (see docs/build/callers.md)",
        names.join(", ")
    );
    Err(Refusal::platform(Code::FailedPrecondition, message))
}
