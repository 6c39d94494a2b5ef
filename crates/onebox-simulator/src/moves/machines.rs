//! Runs the processes of the machines, and performs the effects of their replicas.

use onebox_replica::tenant_move::MoveCommand;
use onebox_replica::{Input, Notice, Query, StopReason, Token, absent_tenant};
use onebox_service::attempt::Reply;
use onebox_service::execute::{self, Context};
use onebox_service::{ANONYMOUS, TenantId};
use onebox_store::state::View;

use super::{MACHINES, World};
use crate::invariants::Violation;
use crate::machine::{Build, Machine, ReplicaId};
use crate::turn_effects::TurnEffects;
use crate::workload::Workload;

pub(super) const READABLE: &str = "no fault of this simulation damages a disk";

impl World {
    pub(super) fn start(&mut self, machine: usize) {
        let old = self.workload.previous_build();
        let old = old.filter(|_| self.machines[machine].build == Build::Old);
        let service = old.unwrap_or_else(|| self.workload.service());
        self.machines[machine].start(self.now, &service, &self.plan).expect(READABLE);
        self.in_process(machine, (0, self.plan.tick), move |world| world.tick(machine));
    }

    /// Ends a process. The next process runs the new build.
    pub(super) fn crash(&mut self, machine: usize, end: fn(&mut Machine), downtime: u64) {
        if self.machines[machine].process.is_some() {
            self.count("crashes");
            end(&mut self.machines[machine]);
            self.machines[machine].build = Build::New;
            self.after(downtime, move |world| world.start(machine));
        }
    }

    /// Schedules an event that ends with the current process of a machine.
    fn in_process(
        &mut self,
        machine: usize,
        (least, spread): (u64, u64),
        event: impl FnOnce(&mut World) + 'static,
    ) {
        let delay = self.random.between(least, least + spread);
        let incarnation = self.machines[machine].incarnation;
        self.after(delay, move |world| {
            if world.machines[machine].incarnation == incarnation {
                event(world);
            }
        });
    }

    /// Returns a replica in the role of the leader. It may have been replaced.
    pub(super) fn leader(&mut self, partition: usize) -> Option<ReplicaId> {
        let first = self.random.index(MACHINES);
        (first..first + MACHINES).map(|number| number % MACHINES).find_map(|machine| {
            let status = self.machines[machine].running(partition)?.replica.status();
            status.is_leader.then_some(ReplicaId { machine, partition })
        })
    }

    fn tick(&mut self, machine: usize) {
        self.in_process(machine, (self.plan.tick, 0), move |world| world.tick(machine));
        for partition in 0..self.plan.partitions {
            let (id, mut actions) = (ReplicaId { machine, partition }, Vec::new());
            self.give(id, Input::Tick);
            let running = self.machines[machine].running_mut(partition);
            let Some(running) = running.filter(|it| it.replica.status().is_leader) else {
                continue;
            };
            let (view, mut add) = (running.replica.view(), |task, it| actions.push((task, it)));
            running.dispatcher.poll(self.now, view, &mut add).expect(READABLE);
            if self.movers.get(&(machine, partition)).is_none_or(|due| *due <= self.now)
                && let Some(command) = MoveCommand::first(view).expect(READABLE)
            {
                self.relay(id, command);
            }
            actions.into_iter().for_each(|(task, action)| self.dispatch(id, task, action));
        }
    }

    /// Sends an input from an endpoint of the network, and passes the reply to `then`.
    pub(super) fn request(
        &mut self,
        from: usize,
        to: ReplicaId,
        input: impl FnOnce(Token) -> Input,
        then: impl FnOnce(&mut World, Reply) + 'static,
    ) {
        let token = Token(self.next_number());
        let respond = move |world: &mut World, reply| {
            world.transmit(to.machine, from, |world| then(world, reply));
        };
        self.callers.insert(token, Box::new(respond));
        let input = input(token);
        self.transmit(from, to.machine, move |world| world.give(to, input));
    }

    fn transmit(&mut self, from: usize, to: usize, arrive: impl FnOnce(&mut World) + 'static) {
        if let [Some(at), _] = self.network.arrivals(self.now, from, to) {
            self.after(at - self.now, arrive);
        }
    }

    fn give(&mut self, id: ReplicaId, input: impl Into<Option<Input>>) {
        let Some(running) = self.machines[id.machine].running_mut(id.partition) else { return };
        running.inbox.extend(input.into());
        if !std::mem::replace(&mut running.turn_scheduled, true) {
            self.in_process(id.machine, (1, self.plan.turn_delay), move |world| {
                world.violation = world.turn(id).err();
            });
        }
    }

    fn turn(&mut self, id: ReplicaId) -> Result<(), Violation> {
        let (ReplicaId { machine, partition }, mut effects) = (id, TurnEffects::default());
        if self.machines[machine].turn(partition, self.now, &mut effects)? {
            self.give(id, None);
        }
        self.history.observe(id, &effects)?;
        self.use_disk(id, &mut effects);
        for message in effects.messages {
            let to = ReplicaId { machine: message.to as usize - 1, partition };
            self.transmit(machine, to.machine, move |world| world.give(to, Input::Peer(message)));
        }
        let mut replies: Vec<_> =
            effects.queries.iter().map(|it| (it.token, self.query(it))).collect();
        replies.extend(effects.replies.into_iter().map(|(token, reply, _)| (token, reply)));
        for (token, reply) in replies {
            self.callers.remove(&token).expect("a caller gets one reply")(self, reply);
        }
        let is_wrong =
            |it: &&Notice| matches!(it, Notice::Diverged { .. } | Notice::EntryDisputed { .. });
        if let Some(notice) = effects.notices.iter().find(is_wrong) {
            return Err(("replicas agree", format!("{notice:?}")));
        }
        match effects.stop {
            None => {}
            Some(StopReason::SnapshotReceived) => self.crash(machine, Machine::kill, 1),
            Some(stop) => return Err(("no replica stops", stop.to_string())),
        }
        Ok(())
    }

    /// Schedules the log frame and the jobs of a turn.
    fn use_disk(&mut self, id: ReplicaId, effects: &mut TurnEffects) {
        let ReplicaId { machine, partition } = id;
        let running = self.machines[machine].running_mut(partition).expect("it took a turn");
        let jobs = running.jobs_started..running.jobs_started + effects.jobs.len() as u64;
        running.jobs_started = jobs.end;
        running.jobs.extend(jobs.clone().zip(effects.jobs.drain(..)));
        if let Some(frame) = effects.frame.take() {
            running.begin_frame(frame);
            self.in_process(machine, self.plan.sync_delay, move |world| {
                let persisted = world.machines[machine].persist(partition);
                world.give(id, persisted);
            });
        }
        for number in jobs {
            self.in_process(machine, self.plan.job_delay, move |world| {
                let done = world.machines[machine].run_job(world.now, partition, number);
                world.give(id, Input::JobDone(done));
            });
        }
    }

    fn query(&self, Query { tenant, method, body, view, .. }: &Query) -> Reply {
        let Some(id) = onebox_replica::tenant(view, tenant).expect(READABLE) else {
            return Reply::Refused(absent_tenant(view, tenant).expect(READABLE));
        };
        let (service, context) = (self.workload.service(), self.context(view, id));
        let response = execute::query(&*service, *method, body, view, &context);
        Reply::Done { response: response.expect("a register can be read"), repeated: false }
    }

    pub(super) fn context(&self, view: &View, tenant: TenantId) -> Context<'static> {
        let (now, budget) = (view.position().time, self.plan.limits.query_budget);
        Context { tenant, now, seed: 0, budget, caller: &ANONYMOUS }
    }
}
