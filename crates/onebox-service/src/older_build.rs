//! Stands in for the previous build of a service, in specs and simulations of an upgrade.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::compaction::CompactionRule;
use crate::{
    BadRequest, EventId, MethodId, Outcome, Preparation, Reader, Rows, Schema, Service, Spec, Tx,
};

/// A service that supports only one version of `apply`.
pub struct OlderBuild {
    /// The newer build.
    pub service: Arc<dyn Service>,
    /// The version.
    pub version: u32,
}

impl Service for OlderBuild {
    fn versions(&self) -> RangeInclusive<u32> {
        self.version..=self.version
    }
    fn schema(&self) -> &'static Schema {
        self.service.schema()
    }
    fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
        self.service.followed_events()
    }
    fn compaction_rule(&self, event: EventId) -> Option<CompactionRule> {
        self.service.compaction_rule(event)
    }
    fn preparation(&self, method: MethodId) -> Option<Preparation> {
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
