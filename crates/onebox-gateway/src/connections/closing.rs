//! Decides when the gateway closes a connection.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};

use crate::bounds::delivery::UnsentResponses;
use crate::erased;

/// The reason for closing a connection.
pub(super) enum Closing {
    /// The client does not read a response.
    Overdue,
    Idle,
    Shutdown,
}

/// Waits for a reason until the result is dropped. The wait has its own task, so that requests do
/// not poll its timers. The connection must have no request yet.
pub(super) fn watch(
    unsent: Arc<UnsentResponses>,
    idle_max: Duration,
    mut stop: watch::Receiver<()>,
) -> oneshot::Receiver<Closing> {
    let (mut sender, receiver) = oneshot::channel();
    // Each request in flight has a copy.
    let without_requests = Arc::strong_count(&unsent);
    erased::spawn(async move {
        let closing = tokio::select! {
            () = sender.closed() => return,
            () = unsent.wait_until_overdue(idle_max) => Closing::Overdue,
            () = wait_until_idle(&unsent, without_requests, idle_max) => Closing::Idle,
            _ = stop.changed() => Closing::Shutdown,
        };
        // The connection may just have ended.
        let _ = sender.send(closing);
    });
    receiver
}

/// Completes when a connection had no request for this time, or for up to twice as long. The pings
/// of HTTP/2 keep such a connection open otherwise.
async fn wait_until_idle(
    responses: &Arc<UnsentResponses>,
    without_requests: usize,
    idle_max: Duration,
) {
    loop {
        let before = responses.count();
        tokio::time::sleep(idle_max).await;
        if responses.count() == before && Arc::strong_count(responses) <= without_requests {
            return;
        }
    }
}
