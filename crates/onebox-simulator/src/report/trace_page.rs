//! Draws the trace of a run as a timeline view.

use std::collections::BTreeMap;

use crate::plan::faults::Fault;
use crate::report::Report;
use crate::report::timeline_view::{Arrow, Lane, Mark, MarkKind, Span, SpanKind, TimelineView};
use crate::report::trace::{Location, TraceEvent, TraceEventKind};

/// Returns the HTML page of a run that was made with [`Options::trace`](crate::Options::trace).
/// `replay` is the command that repeats the run.
pub fn page(title: &str, replay: &str, report: &Report) -> String {
    let events = &report.trace.events;
    let gateways = events
        .iter()
        .filter_map(|event| match event.location {
            Location::Gateway(gateway) => Some(gateway + 1),
            Location::Machine(_) | Location::Replica(..) | Location::Cluster => None,
        })
        .max();
    let lane = |name: String| Lane { name, ..Lane::default() };
    let machines = (0..report.machines).map(|number| lane(format!("machine {number}")));
    let gateways = (0..gateways.unwrap_or(0)).map(|number| lane(format!("gateway {number}")));
    let mut drawing = Drawing {
        view: TimelineView {
            title: title.to_owned(),
            about: format!("{}\n`{replay}`", report.verdict),
            micros: report.micros,
            lanes: machines.chain(gateways).chain([lane("cluster".to_owned())]).collect(),
            arrows: Vec::new(),
        },
        machines: report.machines,
        leaders: BTreeMap::new(),
        down: vec![None; report.machines],
    };
    for event in events {
        drawing.add(event);
    }
    for machine in 0..report.machines {
        drawing.end_leadership_of(machine, report.micros);
        drawing.end_downtime(machine, report.micros);
    }
    drawing.view.page()
}

struct Drawing {
    view: TimelineView,
    machines: usize,
    /// Which machine leads which partition: since when, and the label of that span.
    leaders: BTreeMap<(usize, usize), (u64, String)>,
    /// For each machine that is down: since when, and why.
    down: Vec<Option<(u64, String)>>,
}

impl Drawing {
    fn lane_of(&self, location: Location) -> usize {
        match location {
            Location::Machine(machine) | Location::Replica(machine, _) => machine,
            Location::Gateway(gateway) => self.machines + gateway,
            Location::Cluster => self.view.lanes.len() - 1,
        }
    }

    fn add(&mut self, event: &TraceEvent) {
        let (at, lane) = (event.at, self.lane_of(event.location));
        match &event.kind {
            TraceEventKind::Started => {
                self.end_downtime(lane, at);
                self.mark(lane, at, MarkKind::Start, "started");
            }
            TraceEventKind::PowerLost => self.begin_downtime(lane, at, "power lost"),
            TraceEventKind::Stopped(reason) => self.begin_downtime(lane, at, reason),
            TraceEventKind::DiskReplaced => {
                self.begin_downtime(lane, at, "disk replaced");
                self.mark(lane, at, MarkKind::Crash, "disk replaced by an empty one");
            }
            TraceEventKind::BecameLeader(..) => {
                let (partition, label) = match event.location {
                    Location::Replica(_, partition) => {
                        (partition, format!("partition {partition}: {}", event.kind))
                    }
                    Location::Machine(_) | Location::Gateway(_) | Location::Cluster => {
                        (0, event.kind.to_string())
                    }
                };
                for machine in 0..self.machines {
                    self.end_leadership((machine, partition), at);
                }
                self.leaders.insert((lane, partition), (at, label));
            }
            TraceEventKind::Sent { to, arrives, message } => {
                self.view.arrows.push(Arrow {
                    from: lane,
                    sent: at,
                    to: *to,
                    arrived: *arrives,
                    label: message.clone(),
                });
            }
            TraceEventKind::FaultInjected { fault, lasts, .. } => {
                let label = event.kind.to_string();
                self.mark(lane, at, MarkKind::Fault, &label);
                if let Some(kind) = span_of(*fault) {
                    self.span(lane, at, at + lasts, kind, label);
                }
            }
            TraceEventKind::FaultEnded(_) => {}
            TraceEventKind::Operation { invoked, result, method, .. } => {
                let kind = match *result {
                    "done" => SpanKind::Operation,
                    "refused" => SpanKind::Refused,
                    _ => SpanKind::Unknown,
                };
                self.span(lane, *invoked, at, kind, format!("{method}: {result}"));
            }
            TraceEventKind::InvariantViolated(message) => {
                self.mark(lane, at, MarkKind::Violated, message);
            }
            TraceEventKind::Note(text) => self.mark(lane, at, MarkKind::Other, text),
        }
    }

    fn mark(&mut self, lane: usize, at: u64, kind: MarkKind, label: &str) {
        self.view.lanes[lane].marks.push(Mark { at, kind, label: label.to_owned() });
    }

    fn span(&mut self, lane: usize, from: u64, to: u64, kind: SpanKind, label: String) {
        self.view.lanes[lane].spans.push(Span { from, to, kind, label });
    }

    fn begin_downtime(&mut self, machine: usize, at: u64, reason: &str) {
        self.end_leadership_of(machine, at);
        if machine < self.machines && self.down[machine].is_none() {
            self.down[machine] = Some((at, reason.to_owned()));
            self.mark(machine, at, MarkKind::Crash, reason);
        }
    }

    fn end_downtime(&mut self, machine: usize, at: u64) {
        if let Some((from, label)) = self.down.get_mut(machine).and_then(Option::take) {
            self.span(machine, from, at, SpanKind::Down, label);
        }
    }

    fn end_leadership_of(&mut self, machine: usize, at: u64) {
        let led: Vec<_> =
            self.leaders.keys().filter(|(leader, _)| *leader == machine).copied().collect();
        led.into_iter().for_each(|replica| self.end_leadership(replica, at));
    }

    fn end_leadership(&mut self, replica: (usize, usize), at: u64) {
        if let Some((from, label)) = self.leaders.remove(&replica) {
            self.span(replica.0, from, at, SpanKind::Leads, label);
        }
    }
}

/// Returns how a fault that lasts is drawn.
fn span_of(fault: Fault) -> Option<SpanKind> {
    match fault {
        Fault::Pause => Some(SpanKind::Paused),
        Fault::Slow
        | Fault::SlowDisk
        | Fault::DiskHang
        | Fault::Congested
        | Fault::SlowConnection => Some(SpanKind::Slow),
        Fault::Isolate
        | Fault::StaleLeader
        | Fault::CutPair
        | Fault::HalfOpen
        | Fault::HangingDial
        | Fault::CutOneWay => Some(SpanKind::Cut),
        Fault::Kill
        | Fault::PowerLoss
        | Fault::PowerLossAtWork
        | Fault::Lossy
        | Fault::Duplicated
        | Fault::DiskError
        | Fault::SyncError
        | Fault::FullDisk
        | Fault::CorruptLog
        | Fault::CorruptCheckpoint
        | Fault::BadSector
        | Fault::CorruptCluster
        | Fault::OldCopy
        | Fault::MisdirectedWrite
        | Fault::WipedDisk
        | Fault::ClockJump
        | Fault::WrongYear
        | Fault::ClockDrift
        | Fault::FailingLeaders
        | Fault::Transfer
        | Fault::Restart
        | Fault::Upgrade
        | Fault::Removal
        | Fault::PowerLossInRecovery
        | Fault::ConcurrentWrites
        | Fault::SlowRequest
        | Fault::StoreOutage
        | Fault::StoreError
        | Fault::StoreLostReply
        | Fault::StoreLateCreate
        | Fault::StoreSlow
        | Fault::StoreGarbledRead
        | Fault::StoreStaleListing
        | Fault::Regions
        | Fault::SickNode
        | Fault::SickCluster
        | Fault::SmallDisks
        | Fault::BrokenMinority => None,
    }
}
