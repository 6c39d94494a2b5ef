//! Measures a nearly full volume for the report of the node, which must not wait for the disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::erased;

use crate::directory::space::Volume;
use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::partitions::Partitions;

const INTERVAL: Duration = Duration::from_secs(2);

/// Runs as long as the node.
pub(crate) async fn run(partitions: Arc<Partitions>, data: PathBuf) {
    loop {
        beat::wait(INTERVAL).await;
        let is_full = partitions.all().filter_map(|it| it.status()).any(|it| it.replica.disk_low);
        let data = data.clone();
        let volume = match is_full {
            true => erased::spawn_blocking(move || Volume::of(&data)).await.ok().flatten(),
            false => None,
        };
        *lock(&partitions.full_volume) = volume;
    }
}
