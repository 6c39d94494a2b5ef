//! The newest events of the tenants that a rebuild has not caught up with, in the leader's memory.
//!
//! A [`Feeder`](super::Feeder) reads only committed entries, so it never reaches the last event of a
//! busy tenant. The leader applies the rest from here, and the last of these steps is in the same
//! turn as the check that no event is missing.
//!
//! Invariant: the events of a tenant are consecutive, and none of them was undone.

use std::collections::BTreeMap;

use onebox_service::execute::RecordedEvents;
use onebox_service::migration::progress::EventPosition;
use onebox_service::migration::step::{PastEvent, Quantum, Replay};
use onebox_service::{TenantId, Time};

use crate::limits::RECENT_EVENTS_BYTES_MAX;

#[derive(Debug, Default)]
pub(crate) struct RecentEvents {
    is_active: bool,
    /// The number of the first event, and the events.
    tenants: BTreeMap<TenantId, (u64, Vec<PastEvent>)>,
    bytes: usize,
}

impl RecentEvents {
    pub(crate) fn is_active(&self) -> bool {
        self.is_active
    }

    pub(crate) fn set_active(&mut self, is_active: bool) {
        if is_active != self.is_active {
            *self = RecentEvents { is_active, ..RecentEvents::default() };
        }
    }

    /// Adds the events of a request. At the limit, starts over: the feeder then reads further.
    pub(crate) fn add(&mut self, tenant: TenantId, first: u64, time: Time, new: &RecordedEvents) {
        if self.bytes > RECENT_EVENTS_BYTES_MAX {
            *self = RecentEvents { is_active: true, ..RecentEvents::default() };
        }
        let (start, events) = self.tenants.entry(tenant).or_default();
        if *start + events.len() as u64 != first {
            (*start, *events) = (first, Vec::new());
        }
        for (id, data) in new.iter() {
            self.bytes += size_of::<PastEvent>() + data.len();
            events.push(PastEvent { time: time.0, id: id.0, data: data.to_vec() });
        }
    }

    /// Returns the step that continues a position, if this memory has its events. `last` is the
    /// number of the tenant's last event.
    pub(crate) fn replay(
        &self,
        tenant: TenantId,
        from: EventPosition,
        last: u64,
        quantum: Quantum,
    ) -> Option<Replay> {
        let mut events = Vec::new();
        if from.last_event < last {
            let (start, kept) = self.tenants.get(&tenant).filter(|_| from.stream == 0)?;
            let mut bytes = 0;
            let fits = |event: &&PastEvent| {
                let is_full = bytes >= quantum.bytes_max as usize;
                bytes += event.data.len();
                !is_full
            };
            let rest = kept.get((from.last_event + 1).checked_sub(*start)? as usize..)?;
            events.extend(rest.iter().take(quantum.rows_max as usize).take_while(fits).cloned());
        }
        let to = EventPosition { last_event: from.last_event + events.len() as u64, ..from };
        let is_last = to.last_event == last;
        (is_last || !events.is_empty()).then_some(Replay { from, to, events, is_last })
    }
}

#[cfg(test)]
mod tests {
    use onebox_service::EventId;

    use super::*;

    #[test]
    fn only_consecutive_events_within_the_limit_are_kept() {
        let (mut recent, mut one) = (RecentEvents::default(), RecordedEvents::default());
        one.push_encoded(EventId(1), &vec![0; RECENT_EVENTS_BYTES_MAX / 4]);
        let mut check = |number, after, expected: Option<usize>| {
            recent.add(TenantId::DEFAULT, number, Time(0), &one);
            let from = EventPosition { last_event: after, ..EventPosition::default() };
            let quantum = Quantum { rows_max: 9, bytes_max: u32::MAX };
            let replay = recent.replay(TenantId::DEFAULT, from, number, quantum);
            assert_eq!(replay.map(|replay| replay.events.len()), expected, "event {number}");
        };
        check(5, 3, None);
        check(6, 4, Some(2));
        check(8, 5, None);
        check(9, 7, Some(2));
        check(10, 8, None);
        check(11, 9, Some(2));
    }
}
