//! The threads that serve the network. The connections between data nodes have their own threads,
//! so that no number of clients can delay a heartbeat.

use crate::settings::Settings;

/// Starts the network threads.
pub fn network_runtime(settings: &Settings) -> Result<tokio::runtime::Runtime, String> {
    runtime("network", network_threads(settings.network_threads))
}

/// Starts the threads for the connections between nodes.
pub(crate) fn peer_runtime(settings: &Settings) -> Result<tokio::runtime::Runtime, String> {
    runtime("peers", network_threads(settings.network_threads).div_ceil(2))
}

fn runtime(name: &str, threads: usize) -> Result<tokio::runtime::Runtime, String> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name(name)
        .enable_all()
        .build();
    runtime.map_err(|error| format!("cannot start the network threads: {error}"))
}

/// Returns the number of network threads. More threads than needed cost processor time, because
/// each request then wakes several of them.
fn network_threads(setting: usize) -> usize {
    if setting > 0 {
        return setting;
    }
    std::thread::available_parallelism().map_or(1, |processors| (processors.get() / 2).max(1))
}
