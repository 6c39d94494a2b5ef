//! Tells live queries when the node publishes another version of a pushed service.
//!
//! The published version encodes their results. It can change after the last commit of their
//! partition, because partition 0 activates a push last.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onebox_service::Service;
use tokio::sync::watch;

use crate::erased;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(crate) struct Publications(OnceLock<watch::Receiver<()>>);

impl Publications {
    /// Returns a channel that changes with each publication. It is closed unless the service is pushed.
    pub(crate) fn follow(&self, service: &Arc<dyn Service>) -> watch::Receiver<()> {
        self.0.get_or_init(|| poll(Arc::clone(service))).clone()
    }
}

fn poll(service: Arc<dyn Service>) -> watch::Receiver<()> {
    let (sender, receiver) = watch::channel(());
    let Some(mut known) = service.pushed().map(|it| it.published()) else { return receiver };
    erased::spawn(async move {
        while !sender.is_closed()
            && let Some(published) = service.pushed().map(|it| it.published())
        {
            if !Arc::ptr_eq(&known, &published) {
                sender.send_replace(());
            }
            known = published;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    receiver
}
