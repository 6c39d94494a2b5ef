//! The service that `simulate` and `stress` run.

use std::ops::RangeInclusive;
use std::sync::Arc;

use onebox_service::migration::serving_versions;
use onebox_service::{MethodId, Outcome, Reader, Service, Tx};

use crate::version::Version;

/// A bundle with only the version of `apply` that its push activates.
pub(super) struct AsPushed {
    pub(super) service: Arc<Version>,
}

impl Service for AsPushed {
    fn versions(&self) -> RangeInclusive<u32> {
        serving_versions(&*self.service)
    }

    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.execute(method, tx, request)
    }

    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.query(method, reader, request)
    }

    onebox_service::forward_to_service!();
}
