//! Runs the turns of replicas, and performs their effects: log frames, jobs, queries and messages.

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{Delays, Durability, Input, Job, JobDone, Query};
use onebox_service::attempt::Reply;
use onebox_service::execute::{self, Context};
use onebox_service::{Code, Failure, buggify};
use onebox_store::Disk;

use crate::plan::capabilities::Capability;
use crate::plan::conditions::Part;
use crate::plan::faults::Fault;
use crate::report::panics::catch;
use crate::report::verdict::Violation;
use crate::simulation::event::Event;
use crate::simulation::{Phase, Simulation};
use crate::workload::endless::take_endless_call;
use crate::world::machine::{ReplicaId, RunningReplica};
use crate::world::processor::{Costs, Processor};
use crate::world::turn_effects::TurnEffects;

/// Ticks between two reports of the free disk space and the delays to the replicas.
const DISK_FREE_TICKS: u64 = 4;

/// Ticks between two searches of a dispatcher for new work.
const DISPATCHER_TICKS: u64 = 4;

/// Microseconds between two checks whether a disk still hangs.
const DISK_HANG_INTERVAL: u64 = 10_000;

impl Simulation {
    /// Adds an input to a replica and schedules its turn.
    pub(crate) fn give(&mut self, replica: ReplicaId, input: Input) {
        let incarnation = self.machines[replica.machine].incarnation;
        let Some(running) = self.machines[replica.machine].running_mut(replica.partition) else {
            return;
        };
        running.inbox.push(input);
        if self.plan.turn_delay == 0 && !std::mem::replace(&mut running.turn_scheduled, true) {
            self.turn(replica, incarnation);
        } else {
            self.schedule_turn(replica);
        }
    }

    pub(crate) fn schedule_turn(&mut self, replica: ReplicaId) {
        let incarnation = self.machines[replica.machine].incarnation;
        let Some(running) = self.machines[replica.machine].running_mut(replica.partition) else {
            return;
        };
        if !std::mem::replace(&mut running.turn_scheduled, true) {
            self.at(self.now + self.plan.turn_delay, Event::Turn(replica, incarnation));
        }
    }

    pub(crate) fn tick(&mut self, machine: usize, incarnation: u64) {
        if !self.is_running(machine, incarnation) {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::Tick(machine, incarnation));
        }
        let round_trips =
            Vec::from_iter(self.machines.iter().enumerate().filter_map(|(number, peer)| {
                Some((peer.id(), self.connections.round_trip((machine, number))?))
            }));
        let processor = self.measured_processor_delay(machine);
        let ticking = &mut self.machines[machine];
        let process = ticking.process.as_mut().expect("the process is running");
        process.ticks += 1;
        let polls = process.ticks.is_multiple_of(DISPATCHER_TICKS);
        let reports_free = process.ticks.is_multiple_of(DISK_FREE_TICKS);
        let rests = process.replicas.values().any(|it| it.ticks_per_batch > 1);
        let free = if reports_free || rests { ticking.disk.free_bytes().ok() } else { None };
        let owed = || process.replicas.values().map(|it| it.replica.owed_disk_bytes()).sum();
        let free = free.map(|bytes| bytes.saturating_sub(owed()));
        for running in process.replicas.values_mut() {
            running.collected_ticks = running.ticks_per_batch.min(running.collected_ticks + 1);
            if running.collected_ticks < running.ticks_per_batch {
                continue;
            }
            let ticks = std::mem::take(&mut running.collected_ticks);
            // A node takes one tick after a long turn.
            if running.long_turn.is_none()
                || !running.inbox.iter().any(|it| matches!(it, Input::Tick))
            {
                running.inbox.extend((0..ticks).map(|_| Input::Tick));
            }
            if reports_free || ticks > 1 {
                running.inbox.extend(free.map(|bytes| Input::DiskFree { bytes }));
                let (sync, round_trips) = (running.sync_times.least(), round_trips.clone());
                running.inbox.push(Input::Delays(Delays { sync, processor, round_trips }));
            }
        }
        self.at(self.now + self.plan.tick, Event::Tick(machine, incarnation));
        for replica in self.replicas_of(machine) {
            self.request_entries(replica);
            if self.plan.has(Capability::Moves) {
                self.poll_mover(replica);
            }
            if polls {
                self.poll_dispatcher(replica);
            }
            let running = self.machines[machine].running(replica.partition);
            if running.is_some_and(|it| !it.turn_scheduled && it.collected_ticks == 0) {
                // Run the turn immediately, because no other inputs are expected.
                self.turn(replica, incarnation);
            }
        }
    }

    pub(crate) fn turn(&mut self, replica: ReplicaId, incarnation: u64) {
        let ReplicaId { machine, partition } = replica;
        if !self.is_running(machine, incarnation) {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::Turn(replica, incarnation));
        }
        // Beside a corrupt or lost disk, a wrong state could leave no majority.
        let is_lost = |voter: &u64| self.machines.iter().all(|machine| machine.id().0 != *voter);
        let lacks_disk = self.machines.iter().any(|machine| machine.corrupted)
            || self.partitions[partition].members.1.voters.iter().any(is_lost);
        buggify::suspend(if lacks_disk { &[LEADER_MEMORY_FAILS, "memory fails"] } else { &[] });
        let now = self.now;
        let running = self.running_mut(replica);
        if running.long_turn.take_if(|turn| turn.ends_at.is_some_and(|end| end <= now)).is_some() {
            running.replica.running_request().end_turn();
        }
        if running.long_turn.is_some() {
            return;
        }
        let processor = self.prepare_processor(replica);
        let mut effects = self.effects.take().expect("turns do not nest");
        match catch(|| self.machines[machine].turn(partition, now, &mut effects)) {
            Err(message) => self.violated("nothing panics", message),
            Ok(Err((invariant, message))) => self.violated(invariant, message),
            Ok(Ok(again)) => {
                if let Some(call) = take_endless_call() {
                    // These entries are committed, and the dispatcher sees them.
                    let checked = self.check_applied(replica, &mut effects);
                    self.require(checked);
                    effects.clear();
                    self.effects = Some(effects);
                    return self.begin_endless_turn(replica, call);
                }
                if let Some(processor) = processor {
                    let running = self.running_mut(replica);
                    running.watchers.follow(&mut running.replica);
                    self.report_costly_calls(&processor);
                    // The time passes after the effects, because the checkers see the state at once.
                    if let used @ 1.. = processor.end_turn() {
                        self.begin_long_turn(replica, Some(now + used));
                    }
                }
                self.perform(replica, &mut effects);
                if again {
                    self.schedule_turn(replica);
                }
            }
        }
        effects.clear();
        self.effects = Some(effects);
    }

    /// Sets the costs of the next turn. They end with the faults.
    fn prepare_processor(&mut self, replica: ReplicaId) -> Option<Processor> {
        let load = self.plan.load.as_ref()?;
        let costs = match self.phase == Phase::Faults {
            true => Costs { request: load.cost, has_long_work: load.allows_long_work(self.now) },
            false => Costs::default(),
        };
        let running = self.machines[replica.machine].running_mut(replica.partition)?;
        let processor = running.processor.get_or_insert_with(|| {
            let processor = Processor::draw(self.options.seed, replica.machine, self.now);
            running.replica.set_stopwatch(Box::new(processor.clone()));
            processor
        });
        processor.begin_turn(costs);
        Some(processor.clone())
    }

    fn report_costly_calls(&self, processor: &Processor) {
        for (method, micros) in processor.take_costly_calls() {
            let known = self.service.schema().methods.get(usize::from(method.0));
            let name = known.map_or("a method of another build", |it| it.name);
            let floor = 10_u64.pow((micros / 1_000).ilog10());
            self.tally.reach(&format!("load: costly calls of {name}, over {floor} ms each"));
        }
    }

    /// Performs the effects of a turn.
    fn perform(&mut self, replica: ReplicaId, effects: &mut TurnEffects) {
        let ReplicaId { machine, partition } = replica;
        if self.plan.durability == Durability::Memory
            && let Err((invariant, message)) = self.check_memory_quorum(replica, effects)
        {
            return self.violated(invariant, message);
        }
        if self.now < self.leaders_fail_until && !self.omits(Fault::FailingLeaders) {
            self.fail_new_leader(replica);
        }
        if effects.has_only_messages() {
            self.running_mut(replica).drained = false;
            return effects
                .messages
                .drain(..)
                .for_each(|message| self.send_to_peer(replica, message));
        }
        let incarnation = self.machines[machine].incarnation;
        if let Some(frame) = effects.frame.take() {
            if let Err((invariant, message)) =
                self.partitions[partition].checker.entries_logged(&frame.batch.entries)
            {
                return self.violated(invariant, message);
            }
            let delay = self.draw_disk_delay(machine, self.plan.sync_delay)
                + self.sick_delay(machine, Part::Disk);
            self.running_mut(replica).begin_frame(frame);
            self.running_mut(replica).sync_times.add(delay);
            self.at(self.now + delay, Event::Persist(replica, incarnation));
        }
        if let Err((invariant, message)) = self.check_applied(replica, effects) {
            return self.violated(invariant, message);
        }
        for message in effects.messages.drain(..) {
            self.send_to_peer(replica, message);
        }
        if let Some(view) = effects.view.take()
            && self.random.one_in(512)
            && let Err((invariant, message)) = self.check_state(partition, &view, false)
        {
            return self.violated(invariant, message);
        }
        for (token, reply, position) in effects.replies.drain(..) {
            self.reply(replica, token, reply, position);
        }
        for (token, status) in effects.statuses.drain(..) {
            self.status_reported(replica, token, &status);
        }
        for query in effects.queries.drain(..) {
            let (token, position) = (query.token, query.view.position().index);
            if self.plan.load.is_some()
                && !self.may_have_wrong_rows()
                && let Some(running) = self.machines[machine].running_mut(partition)
            {
                let checked = running.watchers.check_and_add(
                    &*self.service,
                    self.plan.limits.query_budget,
                    &query,
                );
                self.require(checked);
            }
            let reply = self.execute_query(machine, query);
            self.reply(replica, token, reply, position);
        }
        for job in effects.jobs.drain(..) {
            let when = self.now
                + self.draw_disk_delay(machine, self.plan.job_delay)
                + self.draw_store_delay(&job);
            let running = self.running_mut(replica);
            running.jobs_started += 1;
            let number = running.jobs_started;
            running.jobs.insert(number, job);
            self.at(when, Event::RunJob(replica, incarnation, number));
        }
        for notice in effects.notices.drain(..) {
            self.notice(replica, notice);
        }
        if let Some(stop) = effects.stop.take() {
            return self.stopped(replica, Some(stop));
        }
        // The process ends when all its replicas have drained. Until then each of them continues to
        // serve its peers.
        let Some(process) = self.machines[machine].process.as_mut() else { return };
        process.replicas.entry(partition).and_modify(|it| it.drained = effects.drained);
        if effects.drained && process.replicas.values().all(|running| running.drained) {
            self.stopped(replica, None);
        }
    }

    fn check_applied(
        &mut self,
        replica: ReplicaId,
        effects: &mut TurnEffects,
    ) -> Result<(), Violation> {
        let (machine, checker) = (replica.machine, &mut self.partitions[replica.partition].checker);
        effects.applied.drain(..).try_for_each(|entry| {
            let (index, term) = (entry.index.0, entry.term.0);
            self.trace.add_to_hash([self.now, machine as u64, index, term, entry.chain as u64]);
            checker.positions.add(self.machines[machine].id(), entry.index);
            checker.entry_applied((machine, self.now), entry, &mut self.tenants)
        })
    }

    /// Returns the replica that has just taken a turn.
    pub(crate) fn running_mut(
        &mut self,
        ReplicaId { machine, partition }: ReplicaId,
    ) -> &mut RunningReplica {
        self.machines[machine].running_mut(partition).expect("only a running replica takes turns")
    }

    fn draw_disk_delay(&mut self, machine: usize, (least, random): (u64, u64)) -> u64 {
        let machine = &mut self.machines[machine];
        let delay = least + machine.random.below(random + 1);
        if machine.disk_slow_until > self.now { delay * 20 + 5_000 } else { delay }
    }

    /// Writes the pending log frame of a replica. The operating system does so even while the
    /// process is paused.
    pub(crate) fn persist(&mut self, replica: ReplicaId, incarnation: u64) {
        let machine = replica.machine;
        if !self.is_running(machine, incarnation) {
            return;
        }
        if self.machines[machine].disk_hangs_until > self.now {
            return self.at(self.now + DISK_HANG_INTERVAL, Event::Persist(replica, incarnation));
        }
        let persisted = self.machines[machine].persist(replica.partition);
        if self.machines[machine].has_lost_power() {
            return self.power_loss(machine);
        }
        if let Some(input) = persisted {
            self.give(replica, input);
        }
    }

    pub(crate) fn run_job(&mut self, replica: ReplicaId, incarnation: u64, number: u64) {
        let machine = replica.machine;
        if !self.is_running(machine, incarnation) {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::RunJob(replica, incarnation, number));
        }
        if self.machines[machine].disk_hangs_until > self.now {
            let when = self.now + DISK_HANG_INTERVAL;
            return self.at(when, Event::RunJob(replica, incarnation, number));
        }
        let now = self.now;
        let trim = match self.running_mut(replica).jobs[&number] {
            Job::TrimHistory(trim) => Some(trim),
            _ => None,
        };
        let done = catch(|| self.machines[machine].run_job(now, replica.partition, number));
        // Prefetch has a thread of its own, and no replica waits for it.
        drop(take_endless_call());
        if self.machines[machine].has_lost_power() {
            return self.power_loss(machine);
        }
        let checked = done.map_err(|message| ("nothing panics", message)).and_then(|done| {
            match (&done, trim) {
                (JobDone::Archive(_), _) => {
                    self.check_uploads(replica.partition)?;
                    self.prune_sometimes(replica.partition)?;
                }
                (JobDone::TrimHistory(Ok(())), Some(trim)) => self.check_trim(replica, trim)?,
                _ => {}
            }
            Ok(done)
        });
        match checked {
            Err((invariant, message)) => self.violated(invariant, message),
            Ok(done) => self.give(replica, Input::JobDone(done)),
        }
    }

    fn execute_query(&mut self, machine: usize, query: Query) -> Reply {
        let Query { tenant, method, caller, body, view, now, .. } = query;
        let tenant = match onebox_replica::tenant(&view, &tenant) {
            Ok(Some(tenant)) => tenant,
            Ok(None) => {
                let absent = onebox_replica::absent_tenant(&view, &tenant);
                return absent.map_or(Reply::Retry("a row could not be read"), Reply::Refused);
            }
            Err(fault) => return Reply::refused(Code::Unavailable, fault.to_string()),
        };
        let context = Context {
            tenant,
            now,
            seed: 0,
            budget: self.plan.limits.query_budget,
            caller: &caller,
            trigger: onebox_service::Trigger::None,
        };
        match execute::query_and_count(
            &**self.reading_build(machine),
            method,
            &body,
            &view,
            &context,
        )
        .0
        {
            Ok(response) => Reply::Done { response, repeated: false },
            Err(Failure::Refused(refusal)) => Reply::Refused(refusal),
            Err(Failure::Fault(_)) => Reply::Retry("a row could not be read"),
            Err(Failure::Bug(what)) => Reply::refused(Code::Internal, what),
        }
    }
}
