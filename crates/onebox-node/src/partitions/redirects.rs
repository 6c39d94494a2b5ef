//! Follows the refusals that name another partition of a tenant.
//!
//! Such a refusal is final: `onebox-client` has withdrawn all earlier attempts. The request is
//! therefore new in the next partition. During the switch of a move, each partition names
//! the other.

use std::sync::Arc;
use std::time::Duration;

use onebox_service::{Code, Outcome, Refusal};
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partition::residences;
use crate::partitions::Partitions;

/// The longest wait between two redirects.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// The redirects of one request, or of one batch.
pub(crate) struct Redirects {
    until: Instant,
    first_at: Option<Instant>,
}

impl Redirects {
    pub(crate) fn within(timeout: Duration) -> Redirects {
        Redirects { until: Instant::now() + timeout, first_at: None }
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }

    /// Returns the partition that an outcome names. After the deadline, replaces the outcome.
    pub(crate) fn next<T>(
        &self,
        partitions: &Partitions,
        tenant: &str,
        outcome: &mut Outcome<T>,
    ) -> Option<Arc<PartitionHandle>> {
        let handle = partitions.record_tenant_placement(tenant, outcome.as_ref().err()?)?;
        if self.time_left().is_zero() {
            let message =
                format!("tenant {tenant:?} is moving to another partition; nothing changed; retry");
            *outcome = Err(Refusal::platform(Code::Unavailable, message));
            return None;
        }
        Some(handle)
    }

    /// Waits before each redirect but the first, for an eighth of the time so far.
    pub(crate) async fn wait(&mut self) {
        match self.first_at {
            Some(at) => tokio::time::sleep((at.elapsed() / 8).min(WAIT_MAX)).await,
            None => self.first_at = Some(Instant::now()),
        }
    }
}

/// Calls `send` with a partition and the remaining time, until that partition has the tenant.
pub(crate) async fn follow<T, F: Future<Output = Outcome<T>>>(
    partitions: &Partitions,
    tenant: &str,
    timeout: Duration,
    send: impl Fn(Arc<PartitionHandle>, Duration) -> F,
) -> Outcome<T> {
    let mut redirects = Redirects::within(timeout);
    let first = partitions.detour(tenant, partitions.of_tenant(tenant), timeout).await;
    let mut outcome = send(first, redirects.time_left()).await;
    while let Some(handle) = redirects.next(partitions, tenant, &mut outcome) {
        redirects.wait().await;
        let handle = partitions.detour(tenant, handle, redirects.time_left()).await;
        outcome = send(handle, redirects.time_left()).await;
    }
    outcome
}

/// Replaces a redirect that this process cannot follow, because it lacks an added partition.
pub fn make_temporary<T>(outcome: &mut Outcome<T>) {
    if outcome.as_ref().is_err_and(|refusal| refusal.tenant_partition().is_some()) {
        *outcome = Err(residences::lagging());
    }
}

/// Returns true if a replica has neither the tenant nor its placement.
pub(crate) fn is_unknown_tenant<T>(outcome: &Outcome<T>) -> bool {
    outcome.as_ref().is_err_and(|refusal| refusal.code == Code::NotFound && refusal.kind.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_redirect_becomes_temporary() {
        let other = Refusal::platform(Code::FailedPrecondition, "no stock");
        for (refusal, code) in [
            (Refusal::wrong_partition("acme", 1), Code::Unavailable),
            (other, Code::FailedPrecondition),
        ] {
            let mut outcome: Outcome<()> = Err(refusal);
            make_temporary(&mut outcome);
            assert_eq!(outcome.unwrap_err().code, code);
        }
    }
}
