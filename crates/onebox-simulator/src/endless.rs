//! Features that never return, and the watchdog that reports them.
//!
//! The simulator has one thread, so even such a feature must return. [`never_return`] marks its
//! turn instead. The simulation then discards the effects of the turn, and the replica runs no
//! further turn until its process ends.

use std::cell::{Cell, RefCell};

use onebox_replica::watchdog::{Action, RunningRequest, Watchdog};
use onebox_replica::{Input, SlowRequest};
use onebox_service::MethodId;
use onebox_service::attempt::{RequestId, Sequence, SessionId};

use crate::machine::{Machine, ReplicaId};
use crate::simulation::{Event, Packet, Simulation};
use crate::trace::TraceEventKind;

/// The method, the request, and whether a timer has sent it.
type EndlessCall = (MethodId, Vec<u8>, bool);

thread_local! {
    /// The first call of the current turn that never returned.
    static ENDLESS: RefCell<Option<EndlessCall>> = const { RefCell::new(None) };
    static IS_ALLOWED: Cell<bool> = const { Cell::new(true) };
}

/// Decides whether the request of a timer may still run for ever.
pub(crate) fn allow(is_allowed: bool) {
    IS_ALLOWED.set(is_allowed);
}

/// Like [`never_return`], but only while faults are injected. Nobody withdraws the request of a
/// timer.
pub(crate) fn never_return_during_faults(method: MethodId, request: &[u8]) {
    if IS_ALLOWED.get() {
        ENDLESS.with_borrow_mut(|call| _ = call.get_or_insert((method, request.to_owned(), true)));
    }
}

/// Simulates that the calling feature never returns. Its result is ignored.
pub fn never_return(method: MethodId, request: &[u8]) {
    ENDLESS.with_borrow_mut(|call| {
        call.get_or_insert_with(|| (method, request.to_owned(), false));
    });
}

/// Returns the call that never returned since the last call of this function.
pub(crate) fn take_endless_call() -> Option<EndlessCall> {
    ENDLESS.take()
}

/// A replica whose turn never ends.
pub(crate) struct EndlessTurn {
    running: RunningRequest,
    watchdog: Watchdog,
}

/// The reports that a machine received, and the times until which they are valid.
#[derive(Default)]
pub(crate) struct ReceivedReports(Vec<(SlowRequest, u64)>);

impl ReceivedReports {
    fn add(&mut self, now: u64, report: &SlowRequest) {
        let until = now + report.held_micros.max(report.refused_micros);
        self.0.push((report.clone(), until));
    }

    fn has(&self, now: u64, request: &SlowRequest) -> bool {
        self.0.iter().any(|(report, until)| report.is_same_request(request) && *until > now)
    }

    /// Returns the refused requests, which a node stores for its next start. Forgets the others.
    fn restart(&mut self, now: u64) -> Vec<SlowRequest> {
        self.0.retain(|(report, until)| report.refused_micros > 0 && *until > now);
        let stored = self.0.iter().map(|(report, until)| SlowRequest {
            held_micros: 0,
            refused_micros: until - now,
            ..report.clone()
        });
        stored.collect()
    }
}

impl Machine {
    /// Returns true if a feature on this machine never returns.
    pub(crate) fn is_in_endless_turn(&self) -> bool {
        self.process.as_ref().is_some_and(|process| {
            process.replicas.iter().any(|running| running.endless_turn.is_some())
        })
    }
}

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
        match turn.watchdog.tick(uptime, &turn.running) {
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
