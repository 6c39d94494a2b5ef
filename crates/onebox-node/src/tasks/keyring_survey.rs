//! Summarizes the file of the keyring for the report of the node, which must not wait for the disk.
//! Also claims the keyring, once the node knows that its cluster is no copy.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;

use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::partitions::Partitions;

const INTERVAL: Duration = Duration::from_secs(2);

/// Runs as long as a node with a keyring.
pub(crate) async fn run(partitions: Arc<Partitions>) {
    let Some(keyring) = partitions.keyring.get().filter(|it| it.persons().is_some()) else {
        return;
    };
    let (mut known, mut has_claimed) = (None, false);
    loop {
        let keyring = keyring.clone();
        let claims = !has_claimed && is_original(&partitions);
        has_claimed |= claims;
        let read = erased::spawn_blocking(move || {
            if claims {
                keyring.claim();
            }
            let changed_at = keyring.changed_at().filter(|it| Some(*it) != known)?;
            Some((changed_at, keyring.summary()))
        });
        if let Ok(Some((changed_at, summary))) = read.await {
            (known, *lock(&partitions.keyring_summary)) = (Some(changed_at), summary);
        }
        beat::wait(INTERVAL).await;
    }
}

/// A replica that is not ready may still lack the mark of a copy.
fn is_original(partitions: &Partitions) -> bool {
    partitions.all().any(|it| it.health().ready && it.status().is_some_and(|it| !it.is_copy))
}
