//! Verifies the log, the checkpoint and the history of a running second site, in this order, and
//! starts their repairs.
//!
//! A repair begins in the step after the failed check, so that the host reports the damage first.
//! If the repair fails, the damage stays reported, and the next scrub tries again.

use onebox_service::{Fault, FaultKind, Time};

use onebox_store::history::{HistoryName, HistoryRepair, HistoryScrub, RepairProgress};
use onebox_store::log::LogScrub;
use onebox_store::state::{ScrubJob, ScrubProgress, State};

use super::{Follower, Primary};

/// Microseconds between two scrubs: ten minutes.
const PAUSE_MICROS: u64 = 600_000_000;
/// Microseconds until the next scrub after a failed repair.
const RETRY_MICROS: u64 = 30_000_000;
const ROWS_PER_STEP: usize = 8_000;

/// The progress of the scrub, and the damage that it has found.
#[derive(Default)]
pub(super) struct Scrub {
    stage: Stage,
    /// The damage that is being repaired.
    found: Option<Fault>,
    /// The first damage that this scrub could not repair.
    unrepaired: Option<Fault>,
    /// The same of the previous scrub.
    earlier: Option<Fault>,
    /// Missing entries, as of the last response of the store.
    gap: Option<Fault>,
}

#[derive(Default)]
enum Stage {
    #[default]
    Due,
    Log(LogScrub),
    DamagedLog,
    Rows(Box<ScrubJob>),
    DamagedRows,
    History(Box<HistoryScrub>),
    /// Has no repair if none is possible.
    DamagedHistory(Target, Option<Box<HistoryRepair>>),
    Gap,
    PausedUntil(Time),
}

/// The object of a repair of the history.
#[derive(Clone, Copy)]
enum Target {
    File(HistoryName),
    Gap,
}

impl Scrub {
    /// See [`ScrubJob::follow`].
    pub(super) fn follow(&mut self, state: &State) {
        if let Stage::Rows(rows) = &mut self.stage {
            rows.follow(state);
        }
    }

    /// Returns a damaged file that is not repaired yet.
    pub(super) fn damage(&self) -> Option<&Fault> {
        [&self.found, &self.unrepaired, &self.earlier, &self.gap].into_iter().flatten().next()
    }

    /// Begins again after a repair outside the scrub, and reports the damage in the first steps.
    pub(super) fn restart(&mut self, fault: Fault) {
        self.stage = Stage::Due;
        self.found = Some(fault);
    }

    pub(super) fn end_pause(&mut self) {
        if matches!(self.stage, Stage::PausedUntil(_)) {
            self.stage = Stage::Due;
        }
    }

    /// Verifies a segment, some rows or a part of a history file, or continues a repair.
    ///
    /// # Errors
    /// The disk failed in a repair, or the store failed while the rows were rebuilt.
    pub(super) fn step(
        &mut self,
        copy: &mut Follower,
        now: Time,
        primary: &mut dyn Primary,
    ) -> Result<(), Fault> {
        self.stage = match std::mem::take(&mut self.stage) {
            Stage::PausedUntil(until) if now < until => Stage::PausedUntil(until),
            Stage::Due | Stage::PausedUntil(_) => match copy.log.reader.check_segments_exist() {
                Ok(()) => Stage::Log(copy.log.reader.scrub()),
                Err(fault) => self.report(fault, Stage::DamagedLog),
            },
            Stage::Log(mut log) => match log.step(&*copy.disk) {
                Ok(true) => Stage::Log(log),
                Ok(false) => {
                    self.found = None;
                    first_rows(copy)
                }
                Err(fault) => self.report(fault, Stage::DamagedLog),
            },
            Stage::DamagedLog => {
                self.end_repair(copy.replace_log(primary)?);
                first_rows(copy)
            }
            Stage::Rows(rows) => self.verify_rows(rows, copy),
            Stage::DamagedRows => {
                // The scrub has read an older state of the checkpoint.
                self.end_repair(copy.verify_rows().is_ok() || copy.replace_rows()?);
                file_after(None, copy)
            }
            Stage::History(file) => self.verify_file(file, copy),
            Stage::DamagedHistory(target, repair) => {
                let progress = repair.map(|repair| continue_repair(*repair, copy, primary));
                match progress.transpose() {
                    Ok(Some(RepairProgress::Advanced(repair))) => {
                        Stage::DamagedHistory(target, Some(repair))
                    }
                    Ok(Some(RepairProgress::Complete(range))) => {
                        copy.log.reader.history_mut().add_repaired(range);
                        self.after_history(target, true, copy, now)
                    }
                    Err(fault) if fault.kind != FaultKind::Corruption => return Err(fault),
                    Ok(Some(RepairProgress::NeedsEntries(_)) | None) | Err(_) => {
                        self.after_history(target, false, copy, now)
                    }
                }
            }
            Stage::Gap => self.find_gap(copy, now),
        };
        Ok(())
    }

    fn verify_rows(&mut self, mut rows: Box<ScrubJob>, copy: &Follower) -> Stage {
        match rows.step(ROWS_PER_STEP) {
            Ok(ScrubProgress::Ongoing { .. }) => Stage::Rows(rows),
            Ok(_) => file_after(None, copy),
            Err(fault) => {
                let file = "archived.checkpoint.redb".to_owned();
                self.report(Fault { file, ..fault }, Stage::DamagedRows)
            }
        }
    }

    fn verify_file(&mut self, mut file: Box<HistoryScrub>, copy: &Follower) -> Stage {
        let name = file.name();
        match file.step(&*copy.disk) {
            Ok(true) => Stage::History(file),
            Err(fault) if copy.log.reader.history().has_file(name) => {
                let repair = copy.log.reader.repair_history(name).ok().map(Box::new);
                self.report(fault, Stage::DamagedHistory(Target::File(name), repair))
            }
            // The file is intact, or was trimmed meanwhile.
            Ok(false) | Err(_) => file_after(Some(name), copy),
        }
    }

    /// A file that was deleted before the start leaves a gap. So do a trim and the first start, but
    /// the archive has those entries.
    fn find_gap(&mut self, copy: &Follower, now: Time) -> Stage {
        let Ok(reader) = copy.reader_with_archive() else { return self.pause(now) };
        let gap = reader.history().newest_gap();
        self.gap = gap.map(|gap| gap.fault());
        let Some(gap) = gap else { return self.pause(now) };
        Stage::DamagedHistory(Target::Gap, reader.repair_history(gap.name()).ok().map(Box::new))
    }

    fn after_history(
        &mut self,
        target: Target,
        is_repaired: bool,
        copy: &Follower,
        now: Time,
    ) -> Stage {
        match target {
            Target::File(name) => {
                self.end_repair(is_repaired);
                file_after(Some(name), copy)
            }
            Target::Gap => {
                // The next scrub comes soon in either case, because an older gap may remain.
                let pause = self.pause(now);
                self.gap.take_if(|_| is_repaired);
                pause
            }
        }
    }

    fn report(&mut self, fault: Fault, repair: Stage) -> Stage {
        self.found = Some(fault);
        repair
    }

    fn end_repair(&mut self, is_repaired: bool) {
        let remaining = self.found.take().filter(|_| !is_repaired);
        self.unrepaired = self.unrepaired.take().or(remaining);
    }

    fn pause(&mut self, now: Time) -> Stage {
        self.earlier = self.unrepaired.take();
        let micros = if self.damage().is_some() { RETRY_MICROS } else { PAUSE_MICROS };
        Stage::PausedUntil(now.plus_micros(micros))
    }
}

fn first_rows(copy: &Follower) -> Stage {
    let state = copy.state.executor.state();

    Stage::Rows(Box::new(state.scrub_job()))
}

fn file_after(previous: Option<HistoryName>, copy: &Follower) -> Stage {
    let name = copy.log.reader.history().file_after(previous);
    name.map_or(Stage::Gap, |name| Stage::History(Box::new(HistoryScrub::new(name))))
}

/// Copies an intact block of the file, or else fetches the next entries.
fn continue_repair(
    repair: HistoryRepair,
    copy: &mut Follower,
    primary: &mut dyn Primary,
) -> Result<RepairProgress, Fault> {
    let progress = repair.step(&*copy.disk, Vec::new())?;
    let RepairProgress::NeedsEntries(repair) = progress else { return Ok(progress) };
    let entries = copy.fetch_again(repair.next_entry(), primary).unwrap_or_default();
    repair.step(&*copy.disk, entries)
}
