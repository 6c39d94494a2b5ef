//! The request and the response of a traced call. The log has neither for reads and refusals.
//!
//! Invariant: a value of this module contains no secret field, and no personal one, which an
//! erasure could not reach. Only the admin API reads it.

use std::borrow::Cow;

use onebox_service::personal::PersonalFields;
use onebox_service::{MethodId, MethodInfo, Outcome, Reason, Refusal, Service};

/// A trace keeps no larger request or response.
pub(crate) const BODY_BYTES_MAX: usize = 16 << 10;

/// The encoded messages of a call. Each is `None` if the node has not kept it.
#[derive(Clone, Default)]
pub(crate) struct Bodies {
    pub(crate) request: Option<Vec<u8>>,
    pub(crate) outcome: Option<Outcome<Vec<u8>>>,
}

impl Bodies {
    pub(crate) fn redacted(
        service: &dyn Service,
        method: MethodId,
        request: Option<&[u8]>,
        outcome: &Outcome<Vec<u8>>,
    ) -> Bodies {
        let has_secrets = matches!(service.redact_request(method, &[]), Cow::Owned(_));
        let bytes = outcome.as_ref().map_or_else(|it| it.message.len() + it.detail.len(), Vec::len);
        let outcome = (bytes <= BODY_BYTES_MAX).then(|| match outcome {
            Ok(response) => Ok(service.redact_response(method, response).into_owned()),
            // The schema keeps secrets out of its refusals, but not out of the text of a panic.
            Err(refusal) if has_secrets && refusal.kind.is_empty() => {
                let message = "the text is not kept, because it could quote a secret field";
                Err(Refusal::platform(refusal.code, message))
            }
            Err(refusal) => Err(refusal.clone()),
        });
        let request = request.map(|request| service.redact_request(method, request).into_owned());
        let mut bodies = Bodies { request, outcome };
        if let Some(fields) = service.personal_fields() {
            bodies.blank(fields, service.schema().info(method));
        }
        bodies
    }

    fn blank(&mut self, fields: &PersonalFields, method: &MethodInfo) {
        let blank = |name: &str, body: &mut Vec<u8>| *body = fields.blank(name, body).into_owned();
        self.request.iter_mut().for_each(|request| blank(method.request, request));
        match &mut self.outcome {
            Some(Ok(response)) => blank(method.response, response),
            // The platform has written this text.
            Some(Err(refusal)) if Reason::of(refusal).is_some() => {}
            Some(Err(refusal)) => {
                blank(refusal.kind, &mut refusal.detail);
                "the text is not kept, because it could quote a personal field"
                    .clone_into(&mut refusal.message);
            }
            None => {}
        }
    }
}
