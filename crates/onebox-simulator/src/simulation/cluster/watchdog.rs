//! Runs the watchdog of a replica whose turn never ends, and delivers its reports to the peers.

use onebox_replica::watchdog::{Action, RunningRequest, Watchdog};
use onebox_replica::{Input, SlowRequest};
use onebox_service::attempt::{RequestId, Sequence, SessionId};

use crate::report::trace::TraceEventKind;
use crate::simulation::Simulation;
use crate::simulation::event::{Event, Packet};
use crate::workload::endless::EndlessCall;
use crate::world::machine::ReplicaId;
use crate::world::slow_requests::EndlessTurn;

impl Simulation {
    /// Stops the turns of a replica that runs a call which never returns.
    pub(crate) fn begin_endless_turn(&mut self, replica: ReplicaId, call: EndlessCall) {
        let (method, body, is_timer) = call;
        let id = RequestId {
            session: SessionId(1),
            sequence: Sequence(1),
            not_after: onebox_service::Time(0),
        };
        let method = self.service.schema().info(method).name;
        let turn = EndlessTurn {
            running: RunningRequest::default(),
            watchdog: Watchdog::new(self.plan.tick),
        };
        let tenant = &self.tenants.all[self.tenants.residents[replica.partition]];
        match is_timer {
            true => turn.running.begin(&tenant.history.ids[0].1.to_string(), method, &body, None),
            false => turn.running.begin(&tenant.name, method, &body, Some(id)),
        }
        let note = TraceEventKind::Note(format!("a call of {method} never returns"));
        self.trace.add(self.now, self.location(replica), note);
        let machine = &mut self.machines[replica.machine];
        let request = turn.running.describe();
        if machine.received_reports.has(self.now, &request) {
            let message = format!(
                "machine {} runs a call of {method} although another node reported it",
                replica.machine
            );
            return self.violated("slow requests are refused", message);
        }
        let running = machine.running_mut(replica.partition).expect("only a process takes turns");
        running.endless_turn = Some(Box::new(turn));
        self.tick_watchdog(replica, self.machines[replica.machine].incarnation);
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
        let Some(turn) = self.machines[machine]
            .running_mut(partition)
            .and_then(|running| running.endless_turn.as_mut())
        else {
            return;
        };
        let interval = turn.watchdog.tick_interval();
        match turn.watchdog.tick(uptime, &turn.running, || None) {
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
        self.at(self.now + interval, Event::Watchdog(replica, incarnation));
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
