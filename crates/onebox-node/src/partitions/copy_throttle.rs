//! Limits the rate at which a node receives a new replica. It delays each chunk as a slow network
//! would, and the replica then requests the next chunks later.

use std::sync::Mutex;
use std::time::Duration;

use onebox_replica::PeerMessage;
use onebox_replica::peer::PeerBody;
use prost::Message;
use tokio::time::Instant;

use crate::machine::mutex::lock;

/// A chunk that would wait longer is dropped, and requested again.
const DELAY_MAX: Duration = Duration::from_secs(2);

pub(super) struct CopyThrottle {
    bytes_per_second: u64,
    free_at: Mutex<Instant>,
}

/// Returns the size of a message with rows or old entries.
pub(super) fn copied_bytes(message: &PeerMessage) -> Option<usize> {
    matches!(message.body, Some(PeerBody::SnapshotChunk(_) | PeerBody::HistoryBlock(_)))
        .then(|| message.encoded_len())
}

impl CopyThrottle {
    pub(super) fn new(bytes_per_second: u64) -> CopyThrottle {
        CopyThrottle { bytes_per_second, free_at: Mutex::new(Instant::now()) }
    }

    /// Returns the time at which the replica gets a chunk, or `None` if too many chunks wait.
    pub(super) fn admit(&self, now: Instant, bytes: usize) -> Option<Instant> {
        let mut free_at = lock(&self.free_at);
        let due = Some(now.max(*free_at)).filter(|due| *due <= now + DELAY_MAX)?;
        *free_at = due + Duration::from_micros(bytes as u64 * 1_000_000 / self.bytes_per_second);
        Some(due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_keep_their_distance_and_a_pause_earns_no_burst() {
        let (throttle, start) = (CopyThrottle::new(100), Instant::now());
        let due = [0, 0, 0, 0, 9, 9].map(|second| {
            throttle
                .admit(start + Duration::from_secs(second), 100)
                .map(|due| (due - start).as_secs())
        });
        assert_eq!(due, [Some(0), Some(1), Some(2), None, Some(9), Some(10)]);
    }
}
