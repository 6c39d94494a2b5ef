//! The invariant "the log rebuilds the state": without its checkpoint, a machine applies the same
//! entries with the same results, from its history, its log and the archive alone.

use onebox_replica::Input;
use onebox_service::Time;
use onebox_store::Disk;
use onebox_store::memory::CrashKind;

use crate::report::panics::catch;
use crate::report::tally::WRONG_HASHES;
use crate::report::verdict::{Verdict, Violation};
use crate::simulation::Simulation;
use crate::simulation::operator::deployments::TWO_LAYOUTS;
use crate::world::machine::{Machine, START};
use crate::world::turn_effects::TurnEffects;

const INVARIANT: &str = "the log rebuilds the state";

impl Machine {
    /// Takes turns of a replica without peers until nothing is left to do. The effects of each turn
    /// first go to `observe`.
    ///
    /// # Errors
    /// The replica stopped, or `observe` returned an error.
    pub(crate) fn run_alone(
        &mut self,
        partition: usize,
        now: u64,
        observe: &mut dyn FnMut(&mut TurnEffects) -> Result<(), String>,
    ) -> Result<(), String> {
        let mut effects = TurnEffects::default();
        loop {
            let needs_turn =
                self.turn(partition, now, &mut effects).map_err(|(_, message)| message)?;
            observe(&mut effects)?;
            if let Some(stop) = effects.stop.take() {
                return Err(stop.to_string());
            }
            let running = self.running_mut(partition).expect("the machine is running");
            if let Some(frame) = effects.frame.take() {
                running.begin_frame(frame);
            }
            for job in effects.jobs.drain(..) {
                running.inbox.push(Input::JobDone(job.run(&*running.disk)));
            }
            let persisted = self.persist(partition);
            let running = self.running_mut(partition).expect("the machine is running");
            running.inbox.extend(persisted);
            effects.clear();
            if !needs_turn && running.inbox.is_empty() {
                return Ok(());
            }
        }
    }
}

/// Microseconds that log time may be ahead. It follows a clock that was up to an hour wrong at a
/// start.
const LOG_TIME_AHEAD_MAX: u64 = 2 * 3_600_000_000;

impl Simulation {
    /// Performs the last check of a run without violations, and returns the final verdict.
    pub(crate) fn finish(&mut self, has_wrong_hashes: bool) -> Verdict {
        let check = || {
            self.check_time()?;
            self.check_erased_content()?;
            if self.deploying.is_some() {
                self.tally.skip("cuts, and the rebuild of a checkpoint", TWO_LAYOUTS);
                return Ok(());
            }
            if !has_wrong_hashes {
                self.check_cuts()?;
            }
            self.check_archive(has_wrong_hashes)?;
            self.check_rebuild(has_wrong_hashes)
        };
        let (invariant, message) = match catch(check) {
            Ok(Ok(())) => return Verdict::Passed,
            Ok(Err(violation)) => violation,
            Err(message) => ("nothing panics", message),
        };
        self.violated(invariant, message);
        self.verdict.take().expect("a violation sets the verdict")
    }

    /// Checks that no wrong clock has moved log time far from the real time.
    pub(crate) fn check_time(&self) -> Result<(), Violation> {
        let now = START + self.machines[0].skipped + self.now;
        for partition in 0..self.partitions.len() {
            let running = self.machines.iter().filter_map(|machine| machine.running(partition));
            for time in running.map(|running| running.replica.status().time.0) {
                if time > now + LOG_TIME_AHEAD_MAX {
                    let minutes = (time - now) / 60_000_000;
                    let message = format!("log time is {minutes} minutes ahead of the real time");
                    return Err(("log time follows the clocks", message));
                }
            }
        }
        Ok(())
    }

    /// Checks that no timer is overdue.
    pub(crate) fn check_timers(&self) -> Result<(), Violation> {
        let now = Time(START + self.machines[0].skipped + self.now);
        let mut tenants = self.tenants.all.iter().filter(|tenant| !tenant.is_doomed);
        tenants.try_for_each(|tenant| tenant.history.timers.check_overdue(&tenant.name, now))
    }

    /// Starts a copy of a machine without its checkpoints, and compares every entry that the copy
    /// applies. Prefers a machine that installed a snapshot and fetched older entries from peers.
    fn check_rebuild(&mut self, has_wrong_hashes: bool) -> Result<(), Violation> {
        if has_wrong_hashes {
            self.tally.skip("cuts, and the rebuild from the log", WRONG_HASHES);
            return Ok(());
        }
        let Simulation { machines, partitions, plan, .. } = self;
        let intact = machines.iter().enumerate().filter(|(_, machine)| !machine.corrupted);
        let Some((machine, original)) =
            intact.max_by_key(|(_, machine)| machine.has_installed_snapshot)
        else {
            self.tally.skip("the rebuild from the log", "no disk is intact");
            return Ok(());
        };
        let mut copy = Machine::new(0, 0, original.node, original.bootstrap.clone());
        copy.archive = original.archive.as_ref().map(|archive| archive.copy(self.timeline));
        copy.keyring = original.keyring.newest();
        copy.disk = original.disk.crash_image(0, CrashKind::KeepAll);
        copy.skipped = original.skipped;
        copy.added.clone_from(&original.added);
        copy.closed.clone_from(&original.closed);
        for (number, partition) in
            partitions.iter().enumerate().filter(|_| !original.checkpoint_corrupted)
        {
            let disk =
                copy.disk_of(number, plan).map_err(|fault| (INVARIANT, fault.to_string()))?;
            partition.checker.memberships.check_disk(&disk, plan.log_options(original.node))?;
        }
        for file in copy.disk.files().iter().filter(|file| file.ends_with("checkpoint.redb")) {
            copy.disk.remove(file).map_err(|fault| (INVARIANT, fault.to_string()))?;
        }
        copy.start(self.now, &self.service, plan)
            .map_err(|(_, fault)| (INVARIANT, fault.to_string()))?;
        for (number, partition) in partitions.iter_mut().enumerate() {
            let Some(started) = copy.running(number) else { continue };
            let (index, digest) = started.state();
            let is_archived =
                partition.archived.newest_checkpoint() >= started.replica.status().local_from;
            let known = partition.checker.entries.get(index);
            let is_partial = partition.checker.erased.is_partial(&started.disk.keys(), index);
            if is_archived && !is_partial && known.is_some_and(|known| known.digest != digest) {
                return Err((INVARIANT, format!("the archive does not restore entry {index}")));
            }
            let compare = &mut |effects: &mut TurnEffects| {
                for entry in effects.applied.drain(..) {
                    let entry = partition.checker.with_whole_digest(entry);
                    let known = partition.checker.entries.add(machine, entry);
                    known.map_err(|(_, message)| message)?;
                }
                Ok(())
            };
            copy.run_alone(number, self.now, compare).map_err(|message| (INVARIANT, message))?;
            let running = copy.running(number).expect("the copy is running");
            // Without peers, the copy applies entries up to the commit index on its disk, which may
            // be behind. The log must hold all committed entries.
            let (last, committed) = (running.replica.status().last, original.committed[number]);
            if last < committed {
                return Err((INVARIANT, format!("the log ends at {last}, not at {committed}")));
            }
        }
        copy.kill();
        Ok(())
    }
}
