//! Derives the seeds of the random numbers of requests.

use onebox_service::Time;
use onebox_service::attempt::{RequestId, Sequence, SessionId};
use onebox_service::timer::TimerId;

/// Derives the seed of an entry, which is in the log. It does not reveal the secret.
pub(crate) fn entry_seed(secret: u64) -> u64 {
    let hash = blake3::hash(&secret.to_le_bytes());
    let (first, _) = hash.as_bytes().split_first_chunk().expect("the hash has 32 bytes");
    u64::from_le_bytes(*first)
}

/// Derives the seed of a request's `random()` from its entry's seed and its id. Both are in the
/// log.
pub fn request_seed(entry_seed: u64, id: RequestId) -> u64 {
    let id = [id.session.0.to_le_bytes(), id.sequence.0.to_le_bytes()];
    xxhash_rust::xxh3::xxh3_64_with_seed(id.as_flattened(), entry_seed)
}

/// Derives the seed of a timer. A timer can fire several times in an entry, so the seed depends on
/// the offset of its record.
pub fn timer_seed(entry_seed: u64, timer: TimerId, offset: usize) -> u64 {
    let (session, sequence) = (SessionId(0), Sequence(timer.0 as u64));
    let id = RequestId { session, sequence, not_after: Time(0) };
    request_seed(entry_seed, id).wrapping_add(offset as u64)
}
