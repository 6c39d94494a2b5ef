//! Divides [`StateOptions::cache_bytes`](super::StateOptions::cache_bytes) among the caches of a
//! state. Each function returns a limit in bytes.

/// The blocks of the checkpoint. The operating system caches them, too.
pub(super) fn blocks(cache_bytes: usize) -> usize {
    cache_bytes / 8
}

/// The filters and last keys of the checkpoint's layers.
pub(super) fn indexes(cache_bytes: usize) -> usize {
    cache_bytes / 2
}

/// The bounds of keys.
pub(super) fn bounds(cache_bytes: usize) -> usize {
    cache_bytes / 16 * 5
}

/// The writer's rows get all that the indexes, the bounds and the token maps do not use.
pub(super) fn rows(cache_bytes: usize, others: usize) -> usize {
    (cache_bytes - blocks(cache_bytes)).saturating_sub(others).max(cache_bytes / 16)
}
