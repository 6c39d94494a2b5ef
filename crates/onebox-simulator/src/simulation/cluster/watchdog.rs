//! Runs the watchdog of a replica whose turn takes time or never ends, and delivers its reports and
//! heartbeats to the peers.

use onebox_replica::watchdog::{Action, Watchdog};
use onebox_replica::{Input, SlowRequest};
use onebox_service::Time;
use onebox_service::attempt::{RequestId, Sequence, SessionId};

use crate::simulation::Simulation;
use crate::simulation::event::{Event, Packet};
use crate::workload::endless::EndlessCall;
use crate::world::machine::ReplicaId;
use crate::world::slow_requests::LongTurn;

impl Simulation {
    /// Stops the turns of a replica that runs a call which never returns.
    pub(crate) fn begin_endless_turn(&mut self, replica: ReplicaId, call: EndlessCall) {
        let (method, body, is_timer) = call;
        let id = RequestId { session: SessionId(1), sequence: Sequence(1), not_after: Time(0) };
        let method = self.service.schema().info(method).name;
        let running = self.running_mut(replica).replica.running_request();
        let tenant = &self.tenants.all[self.tenants.residents[replica.partition]];
        match is_timer {
            true => running.begin(&tenant.history.ids[0].1.to_string(), method, &body, None),
            false => running.begin(&tenant.name, method, &body, Some(id)),
        }
        self.note(self.location(replica), format!("a call of {method} never returns"));
        let machine = &mut self.machines[replica.machine];
        let request = running.describe();
        if machine.received_reports.has(self.now, &request) {
            let message = format!(
                "machine {} runs a call of {method} although another node reported it",
                replica.machine
            );
            return self.violated("slow requests are refused", message);
        }
        self.begin_long_turn(replica, None);
    }

    /// Keeps a replica from its next turn until a time, or for ever.
    pub(crate) fn begin_long_turn(&mut self, replica: ReplicaId, ends_at: Option<u64>) {
        let watchdog = Watchdog::new(self.plan.tick);
        let incarnation = self.machines[replica.machine].incarnation;
        // The ticks of a real watchdog do not coincide with the beginning of a turn.
        let first_tick = self.now.next_multiple_of(watchdog.tick_interval());
        let running = self.running_mut(replica);
        running.replica.running_request().begin_turn();
        running.long_turn = Some(Box::new(LongTurn { ends_at, watchdog }));
        running.turn_scheduled = true;
        if ends_at.is_none_or(|end| first_tick < end) {
            self.at(first_tick, Event::Watchdog(replica, incarnation));
        }
        if let Some(end) = ends_at {
            self.at(end, Event::Turn(replica, incarnation));
        }
    }

    pub(crate) fn tick_watchdog(&mut self, replica: ReplicaId, incarnation: u64) {
        let ReplicaId { machine, partition } = replica;
        if self.machines[machine].incarnation != incarnation {
            return;
        }
        if let Some(until) = self.paused_until(machine) {
            return self.at(until, Event::Watchdog(replica, incarnation));
        }
        let uptime = self.machines[machine].uptime(self.now);
        let wall = Time(self.machines[machine].wall_time(self.now));
        let Some(running) = self.machines[machine].running_mut(partition) else { return };
        let Some(turn) = &mut running.long_turn else { return };
        let request = running.replica.running_request();
        let next_tick = Some(self.now + turn.watchdog.tick_interval())
            .filter(|next| turn.ends_at.is_none_or(|end| *next < end));
        if turn.ends_at.is_some() {
            // Each piece of its work is within the limit.
            request.advance();
        }
        let action = turn.watchdog.tick(uptime, &request, || None);
        for heartbeat in turn.watchdog.heartbeats(wall, &request) {
            self.send_to_peer(replica, heartbeat);
        }
        match action {
            Some(Action::Report(report)) => self.send_report(replica, &report),
            Some(Action::Refuse(report)) => {
                self.machines[machine].received_reports.add(self.now, &report);
                self.send_report(replica, &report);
            }
            Some(Action::Restart(_)) => {
                self.machines[machine].kill();
                return self.at(self.now + 1_000, Event::Start(machine));
            }
            None => {}
        }
        if let Some(when) = next_tick {
            self.at(when, Event::Watchdog(replica, incarnation));
        }
    }

    fn send_report(&mut self, ReplicaId { machine, partition }: ReplicaId, report: &SlowRequest) {
        for to in (0..self.machines.len()).filter(|to| *to != machine) {
            self.send(machine, to, Packet::SlowRequest(partition, Box::new(report.clone())));
        }
    }

    pub(crate) fn receive_report(&mut self, replica: ReplicaId, report: SlowRequest) {
        let machine = &mut self.machines[replica.machine];
        if machine.process.is_some() {
            machine.received_reports.add(self.now, &report);
            self.give(replica, Input::SlowRequest(report));
        }
    }

    /// Passes the stored reports to the replicas of a new process.
    pub(crate) fn restore_reports(&mut self, machine: usize) {
        for report in self.machines[machine].received_reports.restart(self.now) {
            for replica in self.replicas_of(machine) {
                self.give(replica, Input::SlowRequest(report.clone()));
            }
        }
    }
}
