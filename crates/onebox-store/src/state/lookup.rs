//! How the writer finds the current value of a key. It stops at the first step that knows the key:
//!
//! 1. the [cache](super::row_cache) of rows,
//! 2. the recent misses,
//! 3. the [bounds](super::key_bounds), which prove that an appended row is new,
//! 4. the active memtable, the previous memtable, and the checkpoint.

use onebox_service::keyspace::is_of_platform;

use onebox_service::{Bytes, Fault};

use super::key_bounds::KeyBounds;
use super::lookahead::Lookahead;
use super::memtable::{HashedKey, KeyHasher, Memtable, RowNumber, RowSerial};
use super::row_cache::{CachedRow, RowCache};
use super::survey::{SurveyJob, Surveyed};
use super::{State, cache_shares};

/// The number of recent misses. They spare a second lookup when a missing row is then written.
const MISSES_MAX: usize = 1024;

/// The misses in the checkpoint that pay for one step of the survey.
const MISSES_PER_SURVEY_STEP: u64 = 32;

/// So many new rows, without a use of an existing row in between, are an import.
const IMPORT_ROWS_MIN: usize = 16;

/// What the writer knows about rows without a search.
#[derive(Debug)]
pub(super) struct KnownRows {
    cache: RowCache,
    /// Keys that have no row and are not in the active memtable, each at the slot of its hash.
    misses: Vec<Option<(u64, Vec<u8>)>>,
    pub(super) bounds: KeyBounds,
    lookahead: Lookahead,
    /// A result of the survey, and the number of its keys that the bounds have.
    surveyed: Option<(Surveyed, usize)>,
    /// The new rows of the service since it last used an existing row.
    new_rows: usize,
    /// The misses in the checkpoint since the last step of the survey.
    checkpoint_misses: u64,
    /// The lookups that waited for the disk.
    checkpoint_reads: u64,
}

/// Why the writer looks up a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The result is cached.
    Read,
    /// The bounds are raised for the key. A row that no request reads is not cached.
    Write,
}

/// The result of a lookup.
pub(super) struct Found<T> {
    /// `None` if the row does not exist.
    pub(super) value: Option<T>,
    /// The value or tombstone of the key in the active memtable.
    pub(super) in_active: Option<RowNumber>,

    pub(super) is_proven_new: bool,
}

impl KnownRows {
    pub(super) fn new(cache_bytes: usize, hasher: &KeyHasher, has_rows: bool) -> KnownRows {
        KnownRows {
            cache: RowCache::new(cache_bytes, hasher.clone()),
            misses: Vec::new(),
            bounds: KeyBounds::new(cache_shares::bounds(cache_bytes), hasher.clone(), has_rows),
            lookahead: Lookahead::default(),
            new_rows: 0,
            surveyed: None,
            checkpoint_misses: 0,
            checkpoint_reads: 0,
        }
    }

    /// Adds the next part of a result of the survey. Returns true if nothing is left.
    fn add_surveyed(&mut self) -> bool {
        let Some((surveyed, added)) = self.surveyed.take() else { return true };
        let count = surveyed.keys_per_turn;
        let is_last = added + count >= surveyed.keys.len();
        let next = if is_last { surveyed.next.as_deref() } else { self.bounds.surveyed_below() }
            .map(<[u8]>::to_vec);
        let rows = surveyed.keys.iter_from(added).take(count);
        self.bounds.add_surveyed(rows.map(|(key, _)| key), next);
        self.surveyed = (!is_last).then_some((surveyed, added + count));
        is_last
    }

    /// Removes what is known about a key, because its row changes.
    pub(super) fn forget(&mut self, key: HashedKey<'_>) {
        self.cache.remove(key);
        self.forget_miss(key);
    }

    /// Notes a key, or the prefix of numbered keys, that the next lookups will use.
    #[inline]
    pub(super) fn expect(&mut self, key: HashedKey<'_>) {
        self.lookahead.add(key.hash, self.cache.may_hold(key.bytes));
    }

    /// Returns a row if it is cached.
    #[inline(always)]
    pub(super) fn cached(
        &mut self,
        key: HashedKey<'_>,
        active: &Memtable,
    ) -> Option<CachedRow<'_>> {
        if self.lookahead.may_be_due(key.hash) {
            self.load_expected(key, active);
        }
        let row = self.cache.get(key)?;
        if self.new_rows > 0 && !is_of_platform(key.bytes) {
            self.new_rows = 0;
        }
        Some(row)
    }

    #[inline(never)]
    fn load_expected(&mut self, key: HashedKey<'_>, active: &Memtable) {
        let Some((rows, prefixes)) = self.lookahead.take_due(key.hash) else { return };
        self.bounds.preload(prefixes);
        active.preload(&self.cache.preload(rows)[..rows.len()]);
    }

    #[inline]
    fn is_missing(&self, key: HashedKey<'_>) -> bool {
        let miss = self.misses.get(key.hash as usize % MISSES_MAX).and_then(Option::as_ref);
        miss.is_some_and(|(hash, bytes)| *hash == key.hash && bytes == key.bytes)
    }

    fn add_miss(&mut self, key: HashedKey<'_>) {
        self.misses.resize(MISSES_MAX, None);
        let (hash, bytes) = self.misses[key.hash as usize % MISSES_MAX].get_or_insert_default();
        *hash = key.hash;
        key.bytes.clone_into(bytes);
    }

    #[inline]
    fn forget_miss(&mut self, key: HashedKey<'_>) {
        if self.is_missing(key)
            && let Some((hash, _)) = &mut self.misses[key.hash as usize % MISSES_MAX]
        {
            // No key in this slot has such a hash. The buffer stays for the next miss.
            *hash = !key.hash;
        }
    }
}

impl State {
    /// Returns the number of lookups that have waited for the disk.
    #[must_use]
    pub fn checkpoint_reads(&self) -> u64 {
        self.known.borrow().checkpoint_reads
    }

    /// Returns the memory of the writer's cache and bounds, in bytes.
    #[must_use]
    pub fn cached_bytes(&self) -> usize {
        let known = self.known.borrow();
        known.cache.memory() + known.bounds.memory()
    }

    /// Returns the next step of the survey, if the writer has looked for many missing rows. The
    /// caller must wait for its result before it starts another step.
    pub fn survey_job(&mut self) -> Option<SurveyJob> {
        let known = self.known.get_mut();
        if !known.add_surveyed() {
            return None;
        }
        let from = known.bounds.surveyed_below()?;
        if known.checkpoint_misses < MISSES_PER_SURVEY_STEP {
            return None;
        }
        let misses = std::mem::take(&mut known.checkpoint_misses);
        Some(SurveyJob { checkpoint: self.checkpoint.clone(), from: from.to_vec(), misses })
    }

    /// Installs the result of a step of the survey. Calls of [`State::survey_job`] install the rest of
    /// a large one.
    pub fn surveyed(&mut self, surveyed: Surveyed) {
        let known = self.known.get_mut();
        known.surveyed = Some((surveyed, 0));
        known.add_surveyed();
    }

    /// Looks up a key for a request, and passes its value to `read`.
    #[inline]
    pub(super) fn read<T>(
        &self,
        key: &[u8],
        read: impl FnOnce(&[u8]) -> T,
    ) -> Result<Option<T>, Fault> {
        let key = self.hasher.hash(key);
        if let Some(row) = self.known.borrow_mut().cached(key, &self.active) {
            return Ok(Some(read(row.value())));
        }
        Ok(self.look_up(key, Purpose::Read, read)?.value)
    }

    /// Looks up a key that is not cached, and passes its value to `read`.
    #[inline(always)]
    pub(super) fn look_up<T>(
        &self,
        key: HashedKey<'_>,
        purpose: Purpose,
        read: impl FnOnce(&[u8]) -> T,
    ) -> Result<Found<T>, Fault> {
        let known = &mut *self.known.borrow_mut();
        let is_missing = known.is_missing(key);
        let is_proven_new = match purpose {
            Purpose::Read => !is_missing && known.bounds.excludes(key.bytes),
            Purpose::Write => {
                if is_missing {
                    known.forget_miss(key);
                }
                known.bounds.add(key.bytes)
            }
        };
        if is_missing || is_proven_new {
            return Ok(Found { value: None, in_active: None, is_proven_new });
        }
        self.search(known, key, purpose, read)
    }

    #[inline(never)]
    fn search<T>(
        &self,
        known: &mut KnownRows,
        key: HashedKey<'_>,
        purpose: Purpose,
        read: impl FnOnce(&[u8]) -> T,
    ) -> Result<Found<T>, Fault> {
        let in_active = self.active.find(key);
        let in_previous = || {
            let previous = &self.previous.as_ref()?.rows;
            Some(previous.row(previous.find(key)?).1)
        };
        let stored;
        let value = match in_active.map(|row| self.active.row(row).1).or_else(in_previous) {
            Some(value) => value,
            None => {
                stored = self.look_up_stored(key.bytes, known)?;
                stored.as_deref()
            }
        };
        if value.is_some() && !is_of_platform(key.bytes) {
            known.new_rows = 0;
        }
        match value {
            Some(value) if purpose == Purpose::Read => {
                let serial = in_active.map_or(0, |row| self.active.serial_of(row));
                self.add_to_cache(known, key, (value, serial));
            }
            None if purpose == Purpose::Read && in_active.is_none() => known.add_miss(key),
            Some(_) | None => {}
        }
        Ok(Found { value: value.map(read), in_active, is_proven_new: false })
    }

    /// Replaces a cached row that was deleted, or whose new value does not fit its place.
    #[cold]
    pub(super) fn cache_again(&self, key: HashedKey<'_>, value: Option<&[u8]>, serial: RowSerial) {
        let known = &mut *self.known.borrow_mut();
        known.cache.remove(key);
        if let Some(value) = value {
            self.add_to_cache(known, key, (value, serial));
        }
    }

    /// Caches a new row if it belongs to an import and the cache has free room. Other new rows are
    /// mostly records that no request reads again.
    #[inline]
    pub(super) fn cache_if_imported(&self, key: HashedKey<'_>, value: &[u8], row: RowNumber) {
        let known = &mut *self.known.borrow_mut();
        if is_of_platform(key.bytes) {
            return;
        }
        known.new_rows += 1;
        if known.new_rows < IMPORT_ROWS_MIN {
            return;
        }
        // The indexes grow during an import, which lowers the limit.
        let bytes_max = self.row_bytes_max(&known.bounds);
        known.cache.shrink(bytes_max);
        if known.cache.memory() < bytes_max / 8 * 7 {
            self.add_to_cache(known, key, (value, self.active.serial_of(row)));
        }
    }

    fn look_up_stored(&self, key: &[u8], known: &mut KnownRows) -> Result<Option<Bytes>, Fault> {
        if self.checkpoint.is_empty() {
            return Ok(None);
        }
        let disk_reads = self.checkpoint.disk_reads();
        let value = self.checkpoint.get(key)?;
        known.checkpoint_reads += u64::from(self.checkpoint.disk_reads() != disk_reads);
        known.checkpoint_misses += u64::from(value.is_none());
        Ok(value)
    }

    fn add_to_cache(&self, known: &mut KnownRows, key: HashedKey<'_>, row: (&[u8], RowSerial)) {
        known.cache.insert(key, row, || self.row_bytes_max(&known.bounds));
    }

    /// Frees a part of the cache of rows, if the token maps have grown into its share.
    pub fn shrink_row_cache(&mut self) {
        let known = &mut *self.known.borrow_mut();
        known.cache.shrink(self.row_bytes_max(&known.bounds));
    }

    fn row_bytes_max(&self, bounds: &KeyBounds) -> usize {
        let others = bounds.memory() + self.checkpoint.index_bytes() + self.token_maps.bytes();
        cache_shares::rows(self.options.cache_bytes, others)
    }
}
