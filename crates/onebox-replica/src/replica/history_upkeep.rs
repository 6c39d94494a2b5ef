//! Scrubs the history, and repairs its damaged files with the entries of peers or of the archive.
//!
//! One job of the scrub and one job of a repair run at a time. A file counts as damaged from the
//! first failed check until it is replaced or trimmed. Its intact blocks stay readable meanwhile.

use std::collections::BTreeSet;

use bytes::Bytes;
use onebox_service::{Backoff, Fault, FaultKind};
use onebox_store::history::{
    History, HistoryName, HistoryRepair, HistoryScrub, RepairProgress, entries_of_block,
};
use onebox_store::log::{LogEntry, LogReader};
use onebox_store::{Disk, LogIndex};

use crate::archive::ArchiveConfig;
use crate::protocol::membership::PeerId;
use crate::protocol::notice::Notice;
use crate::protocol::peer::{HistoryBlock, HistoryRequest};

/// Ticks between two steps of a scrub, which therefore reads about 5 MiB per second.
const SCRUB_STEP_TICKS: u64 = 4;
/// Ticks between two scrubs of all files: one hour.
const SCRUB_PAUSE_TICKS: u64 = 72_000;
/// Ticks after which a request for entries is repeated.
const RETRY_TICKS: u64 = 10;
/// Requests to a source before the next one is tried. A peer may first have to copy the entries
/// from its log.
const REQUESTS_PER_SOURCE: usize = 2;
/// Requests in vain after which the repair of the next damaged file begins: one minute.
const REQUESTS_MAX: usize = 120;
/// The pause after a failed repair, in ticks. It grows to about one minute.
const PAUSE: Backoff = Backoff { first: RETRY_TICKS, max: 128 * RETRY_TICKS };

/// The damaged files, and the progress of the scrub and of a repair.
#[derive(Default)]
pub(crate) struct HistoryUpkeep {
    damaged: BTreeSet<HistoryName>,
    scrub: Scrub,
    repair: Repair,
    notices: Vec<Notice>,
}

#[derive(Default)]
struct Scrub {
    activity: Activity<HistoryScrub>,
    next_at: u64,
    /// The last file that the scrub of all files has begun.
    reached: Option<HistoryName>,
    /// A file whose read has failed. It is verified next.
    suspect: Option<HistoryName>,
}

#[derive(Default)]
struct Repair {
    activity: Activity<HistoryRepair>,
    next_at: u64,
    /// The file of the last repair that has begun.
    file: Option<HistoryName>,
    /// Selects one of the peers, or the archive.
    source: usize,
    /// Requests since the last written entry.
    requests: usize,
    /// Failed repairs since the last complete one.
    failures: u32,
}

#[derive(Default)]
enum Activity<T> {
    #[default]
    Idle,
    /// A job has the work.
    Running,
    /// The work waits for a tick, or for entries.
    Waiting(Box<T>),
}

/// The next step of a repair.
pub(crate) enum RepairStep {
    Run(Box<UpkeepJob>),
    Request(PeerId, HistoryRequest),
}

impl HistoryUpkeep {
    /// `moved_aside` has the faults of the files that the start has renamed.
    pub(crate) fn new(moved_aside: Vec<Fault>) -> HistoryUpkeep {
        let notices = moved_aside.into_iter().map(Notice::HistoryDamaged).collect();
        HistoryUpkeep { notices, ..HistoryUpkeep::default() }
    }

    /// Returns the number of entries in the damaged files. A file without entries counts as one.
    pub(crate) fn damaged_entries(&self) -> u64 {
        self.damaged.iter().map(|name| name.last.0.saturating_sub(name.first.0) + 1).sum()
    }

    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    pub(crate) fn restart_scrub(&mut self) {
        self.scrub.reached = None;
        self.scrub.next_at = 0;
    }

    /// Records a failed read. Returns the fault, unless it concerns a history file.
    pub(crate) fn read_failed(&mut self, fault: Fault, history: &History) -> Option<Fault> {
        let Some(name) = HistoryName::of_path(&fault.file) else { return Some(fault) };
        if fault.kind == FaultKind::Corruption {
            self.add_damaged(name, fault, history);
        } else if !self.damaged.contains(&name) {
            self.scrub.suspect = Some(name);
        }
        None
    }

    fn add_damaged(&mut self, name: HistoryName, fault: Fault, history: &History) {
        // The file may have been trimmed since the job began.
        if history.has_file(name) && self.damaged.insert(name) {
            self.notices.push(Notice::HistoryDamaged(fault));
        }
    }

    /// Returns the next job of the scrub, if one is due. Called once per tick. A replica without
    /// sources of entries also reports a gap, because only an operator can fill it.
    pub(crate) fn continue_scrub(
        &mut self,
        history: &History,
        has_sources: bool,
        ticks: u64,
    ) -> Option<Box<UpkeepJob>> {
        self.damaged.retain(|name| history.has_file(*name));
        let scrub = &mut self.scrub;
        if !ticks.is_multiple_of(SCRUB_STEP_TICKS) || matches!(scrub.activity, Activity::Running) {
            return None;
        }
        let file = if let Activity::Waiting(file) = std::mem::take(&mut scrub.activity) {
            file
        } else if let Some(name) = scrub.suspect.take() {
            Box::new(HistoryScrub::new(name))
        } else if ticks < scrub.next_at {
            return None;
        } else {
            if scrub.reached.is_none() && !has_sources {
                let missing = history.newest_gap().map(|gap| Notice::HistoryMissing(gap.fault()));
                self.notices.extend(missing);
            }
            scrub.reached = history.file_after(scrub.reached);
            let Some(name) = scrub.reached else {
                scrub.next_at = ticks + SCRUB_PAUSE_TICKS;
                return None;
            };
            Box::new(HistoryScrub::new(name))
        };
        scrub.activity = Activity::Running;
        Some(Box::new(UpkeepJob(Work::Scrub(file))))
    }

    /// Returns the next step of a repair, if one is due. Called once per tick.
    pub(crate) fn continue_repair(
        &mut self,
        reader: &LogReader,
        peers: &[PeerId],
        archive: Option<&ArchiveConfig>,
        ticks: u64,
    ) -> Option<RepairStep> {
        let repair = &mut self.repair;
        if ticks < repair.next_at || matches!(repair.activity, Activity::Running) {
            return None;
        }
        if let Activity::Waiting(file) = std::mem::take(&mut repair.activity)
            && self.damaged.contains(&file.name())
            && repair.requests < REQUESTS_MAX
        {
            return repair.request(file, peers, archive, ticks);
        }
        let later = self.damaged.iter().find(|name| Some(**name) > repair.file);
        let name = *later.or(self.damaged.first())?;
        repair.file = Some(name);
        repair.requests = 0;
        Some(RepairStep::Run(repair.start(Work::Begin(Box::new(reader.fork()), name))))
    }

    /// Returns the job that writes the block of a peer, if the repair waits for that block.
    pub(crate) fn receive(&mut self, received: &HistoryBlock) -> Option<Box<UpkeepJob>> {
        match std::mem::take(&mut self.repair.activity) {
            Activity::Waiting(file) if file.next_entry().0 == received.last => {
                Some(self.repair.start(Work::WriteBlock(file, received.block.clone())))
            }
            other => {
                self.repair.activity = other;
                None
            }
        }
    }

    /// Records the result of a job. Returns the job that follows at once, if there is one.
    ///
    /// # Errors
    /// The disk failed in a write.
    pub(crate) fn finish_job(
        &mut self,
        done: UpkeepDone,
        history: &mut History,
        ticks: u64,
    ) -> Result<Option<Box<UpkeepJob>>, Fault> {
        let repair = &mut self.repair;
        match done.0 {
            Outcome::Scrubbed(file, Ok(true)) => self.scrub.activity = Activity::Waiting(file),
            Outcome::Scrubbed(_, Ok(false)) => self.scrub.activity = Activity::Idle,
            Outcome::Scrubbed(file, Err(fault)) => {
                self.scrub.activity = Activity::Idle;
                self.add_damaged(file.name(), fault, history);
            }
            Outcome::Fetched(file, entries) => {
                return Ok(Some(repair.start(Work::Write(file, entries))));
            }
            Outcome::Written(Ok(RepairProgress::Advanced(file))) => {
                repair.requests = 0;
                repair.next_at = 0;
                return Ok(Some(repair.start(Work::Write(file, Vec::new()))));
            }
            Outcome::Written(Ok(RepairProgress::NeedsEntries(file))) => {
                repair.activity = Activity::Waiting(file);
            }
            Outcome::Written(Ok(RepairProgress::Complete(range))) => {
                *repair = Repair { file: repair.file, ..Repair::default() };
                let name = HistoryName { first: range.first, last: range.last };
                history.add_repaired(range);
                self.damaged.remove(&name);
                self.notices.push(Notice::HistoryRepaired { file: name.path() });
            }
            Outcome::Written(Err(fault)) => {
                repair.activity = Activity::Idle;
                if !matches!(fault.kind, FaultKind::Corruption | FaultKind::DiskFull)
                    && fault.operation != "open"
                {
                    return Err(fault);
                }
                repair.source += 1;
                repair.next_at = ticks + PAUSE.delay(repair.failures);
                repair.failures = repair.failures.saturating_add(1);
                self.notices.push(Notice::HistoryDamaged(fault));
            }
        }
        Ok(None)
    }
}

impl Repair {
    fn start(&mut self, work: Work) -> Box<UpkeepJob> {
        self.activity = Activity::Running;
        Box::new(UpkeepJob(work))
    }

    /// Requests the next entries from the peers in turn, and then from the archive.
    fn request(
        &mut self,
        file: Box<HistoryRepair>,
        peers: &[PeerId],
        archive: Option<&ArchiveConfig>,
        ticks: u64,
    ) -> Option<RepairStep> {
        if self.requests > 0 && self.requests.is_multiple_of(REQUESTS_PER_SOURCE) {
            self.source += 1;
        }
        self.requests += 1;
        self.next_at = ticks + RETRY_TICKS;
        let sources = peers.len() + usize::from(archive.is_some());
        let peer = peers.get(self.source % sources.max(1));
        if let (None, Some(archive)) = (peer, archive) {
            return Some(RepairStep::Run(self.start(Work::Fetch(file, Box::new(archive.clone())))));
        }
        let request = HistoryRequest { last: file.next_entry().0 };
        self.activity = Activity::Waiting(file);
        Some(RepairStep::Request(*peer?, request))
    }
}

/// A step of the scrub, or of a repair.
#[derive(Debug)]
pub struct UpkeepJob(Work);

#[derive(Debug)]
enum Work {
    Scrub(Box<HistoryScrub>),
    Begin(Box<LogReader>, HistoryName),
    Fetch(Box<HistoryRepair>, Box<ArchiveConfig>),
    Write(Box<HistoryRepair>, Vec<LogEntry>),
    WriteBlock(Box<HistoryRepair>, Bytes),
}

/// The result of an [`UpkeepJob`].
#[derive(Debug)]
pub struct UpkeepDone(Outcome);

#[derive(Debug)]
enum Outcome {
    Scrubbed(Box<HistoryScrub>, Result<bool, Fault>),
    Fetched(Box<HistoryRepair>, Vec<LogEntry>),
    Written(Result<RepairProgress, Fault>),
}

impl UpkeepJob {
    /// Returns true if the job waits for the network. Such a job does not use the disk.
    pub fn reads_archive(&self) -> bool {
        matches!(self.0, Work::Fetch(..))
    }

    /// Runs the job.
    pub fn run(self, disk: &dyn Disk) -> Box<UpkeepDone> {
        Box::new(UpkeepDone(match self.0 {
            Work::Scrub(mut file) => {
                let result = file.step(disk);
                Outcome::Scrubbed(file, result)
            }
            Work::Begin(reader, name) => Outcome::Written(
                reader.repair_history(name).and_then(|file| file.step(disk, Vec::new())),
            ),
            Work::Fetch(file, archive) => {
                let entries = archived_entries(&archive, file.next_entry()).unwrap_or_default();
                Outcome::Fetched(file, entries)
            }
            Work::Write(file, entries) => Outcome::Written(file.step(disk, entries)),
            Work::WriteBlock(file, block) => {
                Outcome::Written(file.step(disk, entries_of_block(&block)))
            }
        }))
    }
}

/// Returns the rest of the chunk with an entry. The archiver reports a store that fails.
fn archived_entries(config: &ArchiveConfig, from: LogIndex) -> Option<Vec<LogEntry>> {
    config.open().ok()??.entries(from, usize::MAX).ok()
}
