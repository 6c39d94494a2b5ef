//! Loads the [`TokenMap`] of a replica in background jobs, for lookups by personal fields.
//!
//! Lookups wait for the first map, so the replica avoids the leadership until it has loaded that
//! one. Followers keep their map complete, too, so a new leader needs no warm-up. A map only grows.
//! The replica therefore loads a second one from time to time, and drops the first.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_service::buggify::buggify;
use onebox_service::migration::layout::Layout;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::mutant::mutant;
use onebox_service::token_map::TokenMap;
use onebox_service::{Fault, FaultKind, Keyspace, TenantId, keyspace};
use onebox_store::LogIndex;
use onebox_store::state::{State, View};

use crate::tenants::directory;
use crate::writer::StateWriter;

/// The index entries that one job reads.
const ENTRIES_PER_JOB_MAX: usize = 2_048;
/// After a job with fewer tokens, the next one waits for a tick.
const BUSY_TOKENS_MIN: usize = 32;
/// Ticks after which a map is replaced, so that it loses the hashes of erased values: one hour.
const REPLACEMENT_TICKS: u64 = 72_000;
/// A map is replaced earlier once it has so many tokens more than twice those at its start.
const SURPLUS_TOKENS_MAX: usize = 1 << 20;
/// Ticks for which views probably still use a replaced map: five seconds.
const RETIREMENT_TICKS: u64 = 100;

/// The schedule of the jobs.
#[derive(Default)]
pub(crate) struct TokenLoading {
    is_running: bool,
    /// The first map of this replica is incomplete, and the schema has an index that needs it.
    is_warming_up: bool,
    /// No job begins before this tick.
    resume_at: u64,
    /// The scan has passed the tenants up to this id.
    last_tenant: u64,
    /// The next map, and the entry that a view needs to load it.
    next: Option<(Arc<TokenMap>, LogIndex)>,
    /// The tick at which the last scan ended, and the number of its tokens.
    loaded: (u64, usize),
    /// A job frees the replaced map, because that would stall the writer.
    retired: Option<Arc<TokenMap>>,
}

/// One step of the loading.
#[derive(Debug)]
pub struct TokenJob {
    view: View,
    /// The table and the number of each index with a personal field.
    indexes: Vec<(u32, u32)>,
    /// The serving map, and then the next one. Only the last map can need a scan.
    maps: Vec<Arc<TokenMap>>,
    last_tenant: u64,
    retired: Option<Arc<TokenMap>>,
}

/// The result of a [`TokenJob`].
#[derive(Debug)]
pub struct TokensLoaded {
    last_tenant: u64,
    has_ended_scan: bool,
    has_more_work: bool,
    is_busy: bool,
}

impl TokenLoading {
    /// Returns true while lookups may have to wait for the first map.
    pub(crate) fn is_warming_up(&self) -> bool {
        self.is_warming_up
    }

    /// Returns a job if one is due.
    pub(crate) fn next_job(
        &mut self,
        writer: &mut StateWriter,
        view: &View,
        ticks: u64,
    ) -> Result<Option<Box<TokenJob>>, Fault> {
        if self.is_running || ticks < self.resume_at {
            return Ok(None);
        }
        self.resume_at = ticks + 1;
        let serving = Arc::clone(writer.state.token_map());
        if self.is_replacement_due(&serving, ticks) {
            self.next = Some((writer.state.begin_token_map(), writer.state.applied().index));
        }
        let retired = self.retired.take_if(|_| ticks >= self.loaded.0 + RETIREMENT_TICKS);
        let next = self.next.as_ref().filter(|(_, needed)| view.position().index >= *needed);
        if serving.is_scanned() && !serving.has_unopened() && next.is_none() && retired.is_none() {
            self.is_warming_up = false;
            return Ok(None);
        }
        let indexes = personal_indexes(writer)?;
        if !serving.is_scanned() && indexes.is_empty() {
            serving.finish_scan();
            self.is_warming_up = false;
            return Ok(None);
        }
        self.is_warming_up |= !serving.is_scanned();
        let maps = [serving].into_iter().chain(next.map(|(map, _)| Arc::clone(map))).collect();
        self.is_running = true;
        let last_tenant = self.last_tenant;
        Ok(Some(Box::new(TokenJob { view: view.clone(), indexes, maps, last_tenant, retired })))
    }

    /// Records the result of a job. Returns true if the state has switched to the next map.
    pub(crate) fn finish_job(
        &mut self,
        result: Result<TokensLoaded, Fault>,
        state: &mut State,
        ticks: u64,
    ) -> Result<bool, Fault> {
        self.is_running = false;
        let loaded = match result {
            // A follower needs no key. Each lookup reports the missing keyring.
            Err(fault) if fault.kind == FaultKind::Keyring => return Ok(false),
            result => result?,
        };
        self.last_tenant = loaded.last_tenant;
        self.is_warming_up &= loaded.has_more_work;
        state.shrink_row_cache();
        if loaded.has_more_work || loaded.is_busy {
            self.resume_at = ticks;
        }
        let switches = self.next.take_if(|it| it.0.is_scanned() && !loaded.has_more_work).is_some();
        if switches {
            self.retired = state.switch_token_map();
        }
        if switches || loaded.has_ended_scan {
            (self.loaded, self.last_tenant) = ((ticks, state.token_map().opened()), 0);
        }
        Ok(switches)
    }

    fn is_replacement_due(&self, serving: &TokenMap, ticks: u64) -> bool {
        let (loaded_at, loaded) = self.loaded;
        self.next.is_none()
            && serving.is_scanned()
            && (serving.opened() > 0 || serving.has_unopened())
            && (ticks >= loaded_at + REPLACEMENT_TICKS
                || serving.opened() > 2 * loaded + SURPLUS_TOKENS_MAX
                || buggify("the token map is replaced early", 16))
    }
}

impl TokenJob {
    pub(crate) fn run(mut self) -> Result<TokensLoaded, Fault> {
        drop(self.retired.take());
        let unscanned = self.maps.last().filter(|map| !map.is_scanned()).cloned();
        let has_ended_scan = unscanned.as_ref().map_or(Ok(false), |map| self.scan(map))?;
        let mut has_more_work = unscanned.is_some() && !has_ended_scan;
        let mut is_busy = false;
        for map in &self.maps {
            let max = 2 * ENTRIES_PER_JOB_MAX;
            let opened = map.open_noted(&self.view, max)?;
            has_more_work |= opened == max;
            is_busy |= opened >= BUSY_TOKENS_MIN;
        }
        Ok(TokensLoaded { last_tenant: self.last_tenant, has_ended_scan, has_more_work, is_busy })
    }

    /// Returns true after the last tenant.
    fn scan(&mut self, map: &TokenMap) -> Result<bool, Fault> {
        if mutant("the token map skips its scan") {
            self.indexes.clear();
        }
        let mut left = ENTRIES_PER_JOB_MAX;
        for tenant in directory::ids(&self.view)?.after(TenantId(self.last_tenant)) {
            for &(table, index) in &self.indexes {
                left -= map.scan(&self.view, &keyspace::key(tenant, table, index, &()), left)?;
                if left == 0 {
                    return Ok(false);
                }
            }
            self.last_tenant = tenant.0;
            left = left.saturating_sub(self.indexes.len());
        }
        map.finish_scan();
        Ok(true)
    }
}

/// Includes those of a running fill, because no scan follows its switch.
fn personal_indexes(writer: &StateWriter) -> Result<Vec<(u32, u32)>, Fault> {
    let mut schemas = vec![writer.active_schema()?];
    if let Some(pushed) = writer.service.pushed()
        && let Some(fill) = PartitionProgress::read(&writer.state)?.running_fill()
    {
        schemas.push(pushed.stored_service(&writer.state, fill.module())?.schema());
    }
    if writer.state.may_be_deploying()
        && let Some(fill) = PartitionProgress::read(&writer.state)?.running_fill()
    {
        for hash in fill.deployment.iter().flat_map(|it| [&it.base, &fill.module]) {
            schemas.push(Layout::stored(&writer.state, hash)?.schema);
        }
    }
    let indexes = schemas.iter().flat_map(|schema| schema.tables).flat_map(|table| {
        let personal = (1..).zip(table.indexes).filter(|(_, index)| index.personal != 0);
        personal.map(|(number, _)| (table.id, number))
    });
    Ok(Vec::from_iter(BTreeSet::from_iter(indexes)))
}
