//! Stands in for the previous build of a service, in specs and simulations of an upgrade.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::{MethodId, Outcome, Reader, Service, Tx};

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
    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.execute(method, tx, request)
    }
    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.query(method, reader, request)
    }
    crate::forward_to_service!();
}
