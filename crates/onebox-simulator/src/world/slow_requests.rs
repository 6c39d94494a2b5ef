//! The state of a machine about requests that run too long: its own turn that never ends, and the
//! reports of its peers.

use onebox_replica::SlowRequest;
use onebox_replica::watchdog::Watchdog;

use crate::world::machine::Machine;

/// A turn that takes virtual time.
pub(crate) struct LongTurn {
    /// `None` if a feature never returns.
    pub(crate) ends_at: Option<u64>,
    pub(crate) watchdog: Watchdog,
}

/// The reports that a machine received, and the times until which they are valid.
#[derive(Default)]
pub(crate) struct ReceivedReports(Vec<(SlowRequest, u64)>);

impl ReceivedReports {
    pub(crate) fn add(&mut self, now: u64, report: &SlowRequest) {
        let until = now + report.held_micros.max(report.refused_micros);
        self.0.push((report.clone(), until));
    }

    pub(crate) fn has(&self, now: u64, request: &SlowRequest) -> bool {
        self.0.iter().any(|(report, until)| report.is_same_request(request) && *until > now)
    }

    /// Returns the refused requests, which a node stores for its next start. Forgets the others.
    pub(crate) fn restart(&mut self, now: u64) -> Vec<SlowRequest> {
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
            process.replicas.values().any(|running| {
                running.long_turn.as_ref().is_some_and(|turn| turn.ends_at.is_none())
            })
        })
    }
}
