//! Runs the specs with an older version of `apply`, as during an upgrade: the new build runs on all
//! nodes, and the newest version is not active yet.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::Arc;

use onebox_service::spec::Then;
use onebox_service::{
    BadRequest, Code, EventId, Fault, MethodId, Outcome, Reader, Rows, Schema, Service, Spec, Tx,
};

use crate::Sandbox;

/// Returns an error for each spec whose request fails with INTERNAL while an older version is
/// active, for example because it records an event of a newer version.
///
/// # Errors
/// Returns a fault only in case of a bug in onebox.
pub fn failures_with_older_versions(
    service: &Arc<dyn Service>,
    specs: &[Spec],
) -> Result<Vec<String>, Fault> {
    let mut failures = Vec::new();
    let (oldest, newest) = service.versions().into_inner();
    for version in oldest..newest {
        let older = Arc::new(OlderVersion { service: Arc::clone(service), version });
        let mut sandbox = Sandbox::new(older)?;
        for spec in specs {
            // Other differences are expected: specs describe the newest version.
            if let Ok(Then::Refused(refusal)) = sandbox.run(spec)
                && refusal.code == Code::Internal
                && refusal.kind.is_empty()
            {
                let (name, message) = (&spec.name, refusal.message);
                failures.push(format!("\"{name}\" with version {version} of apply: {message}"));
            }
        }
    }
    Ok(failures)
}

/// A service that supports only one version of `apply`.
struct OlderVersion {
    service: Arc<dyn Service>,
    version: u32,
}

impl Service for OlderVersion {
    fn versions(&self) -> RangeInclusive<u32> {
        self.version..=self.version
    }
    fn schema(&self) -> &'static Schema {
        self.service.schema()
    }
    fn preparation(&self, method: MethodId) -> Option<onebox_service::Preparation> {
        self.service.preparation(method)
    }
    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.execute(method, tx, request)
    }
    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.query(method, reader, request)
    }
    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        self.service.apply(event, bytes, rows)
    }
    fn request_from_json(
        &self,
        method: MethodId,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        self.service.request_from_json(method, body, variables)
    }
    fn request_from_binary(&self, method: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        self.service.request_from_binary(method, body)
    }
    fn redact_request<'r>(&self, method: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        self.service.redact_request(method, request)
    }
    fn redact_response<'r>(&self, method: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        self.service.redact_response(method, response)
    }
    fn response_to_json(&self, method: MethodId, response: &[u8]) -> Result<Vec<u8>, String> {
        self.service.response_to_json(method, response)
    }
    fn specs(&self) -> Vec<Spec> {
        self.service.specs()
    }
    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        self.service.refusal_to_json(kind, detail)
    }
}
