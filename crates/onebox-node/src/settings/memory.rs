//! Fits the default sizes of the caches to the memory of the machine, and to the limit of the process.

use crate::settings::Settings;

/// The memory that a node needs besides its caches.
const OTHER_BYTES: u64 = 256 << 20;

/// The smallest size to which a default is lowered.
const CACHE_BYTES_MIN: usize = 16 << 20;

/// Beside caches of this size, the freed memory of a few flushes is a small cost.
const LARGE_CACHE_BYTES_MIN: usize = 1 << 30;

impl Settings {
    /// Returns true if the allocator may keep freed memory in a process that can use so many bytes.
    pub(crate) fn has_spare_memory(&self, memory: u64) -> bool {
        let cache_bytes = self.cache_bytes_in(memory);
        cache_bytes >= LARGE_CACHE_BYTES_MIN && cache_bytes as u64 <= memory / 2
    }

    /// Returns the size of the caches in a process that can use so many bytes.
    pub(crate) fn cache_bytes_in(&self, memory: u64) -> usize {
        let share = usize::try_from(memory / 100 * u64::from(self.cache_percent)).unwrap_or(0);
        let is_default = self.cache_bytes == Settings::default().cache_bytes;
        if is_default { self.cache_bytes.max(share) } else { self.cache_bytes }
    }

    /// Returns these settings with defaults that fit into `limit` bytes. Other values stay.
    pub(crate) fn fitted(&self, limit: Option<u64>, partitions: u32) -> Settings {
        let (mut fitted, defaults) = (self.clone(), Settings::default());
        let Some(limit) = limit else { return fitted };
        // A third for each kind of cache. The rest is for the file cache of the operating system.
        let share = usize::try_from(limit.saturating_sub(OTHER_BYTES) / 3).unwrap_or(usize::MAX);
        if self.cache_bytes == defaults.cache_bytes {
            fitted.cache_bytes = self.cache_bytes.min(share.max(CACHE_BYTES_MIN));
        }
        if self.dirty_bytes_max == defaults.dirty_bytes_max {
            let per_partition = (share / partitions as usize).max(CACHE_BYTES_MIN);
            if self.flush_bytes == defaults.flush_bytes {
                fitted.flush_bytes = self.flush_bytes.min(per_partition / 4);
            }
            let needed = fitted.flush_bytes.saturating_mul(2);
            fitted.dirty_bytes_max = self.dirty_bytes_max.min(per_partition.max(needed));
        }
        fitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_caches_in_a_larger_memory_leave_spare_memory() {
        let is_spare = |cache_mib: usize, gib: u64| {
            Settings { cache_bytes: cache_mib << 20, ..Settings::default() }
                .has_spare_memory(gib << 30)
        };
        assert!(is_spare(256, 16) && is_spare(1024, 2));
        assert!(!is_spare(256, 4) && !is_spare(64, 16) && !is_spare(3072, 4));
    }

    /// Returns `cache_bytes`, `flush_bytes` and `dirty_bytes_max` in MiB.
    fn fitted(settings: Settings, limit_mib: u64, partitions: u32) -> [usize; 3] {
        let fitted = settings.fitted(Some(limit_mib << 20), partitions);
        assert!(fitted.flush_bytes <= fitted.dirty_bytes_max / 2);
        [fitted.cache_bytes, fitted.flush_bytes, fitted.dirty_bytes_max].map(|it| it >> 20)
    }

    #[test]
    fn only_an_unset_cache_grows_with_the_memory() {
        let cache_mib = |variables: &[(&str, &str)], memory_mib: u64| {
            let variables = variables.iter().map(|it| (it.0.to_owned(), it.1.to_owned()));
            Settings::from_sources(None, variables).unwrap().cache_bytes_in(memory_mib << 20) >> 20
        };
        assert_eq!([0, 1_000, 20_000].map(|memory| cache_mib(&[], memory)), [256, 256, 2_400]);
        assert_eq!(cache_mib(&[("ONEBOX_CACHE_PERCENT", "4")], 20_000), 800);
        assert_eq!(cache_mib(&[("ONEBOX_CACHE_BYTES", "256MiB")], 20_000), 256);
    }

    #[test]
    fn defaults_shrink_with_the_limit_and_other_values_stay() {
        let (defaults, other) = (Settings::default, 128 << 20);
        assert_eq!(defaults().fitted(None, 8), defaults());
        assert_eq!(fitted(defaults(), 1024, 1), [256, 64, 256]);
        assert_eq!(fitted(defaults(), 1024, 4), [256, 16, 64]);
        assert_eq!(fitted(defaults(), 448, 1), [64, 16, 64]);
        assert_eq!(fitted(defaults(), 100, 8), [16, 4, 16]);
        assert_eq!(fitted(Settings { cache_bytes: other, ..defaults() }, 448, 1), [128, 16, 64]);
        assert_eq!(fitted(Settings { flush_bytes: other, ..defaults() }, 448, 1), [64, 128, 256]);
        assert_eq!(
            fitted(Settings { dirty_bytes_max: other, ..defaults() }, 448, 1),
            [64, 64, 128]
        );
    }
}
