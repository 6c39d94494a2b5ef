//! Records the rows before and after recent requests, while an operator wants them.
//!
//! The writer takes no part. In each step, the recorder applies the events between two views again,
//! on top of the older view. A step that exceeds its budget skips its remaining entries. The next
//! step begins at a true state, so a gap never causes wrong rows.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use onebox_gateway::erased;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA};
use onebox_replica::peer::RaftEntry;
use onebox_service::{Bytes, EventId, Refusal, Sealed, TenantId, Time, canvas, execute};
use onebox_store::LogIndex;
use onebox_store::state::View;

use super::limits::{RECORDED_BYTES_MAX, RECORDING_TIME_MAX, STEP_BYTES_MAX, STEP_INTERVAL};
use super::overlay::{Overlay, RowChange};
use crate::access::client_ids::ClientIds;
use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;
use crate::partition::handle::published::view_of;

/// The recorder of one partition. Contains `None` while it is off.
#[derive(Default)]
pub(super) struct Recorder(Mutex<Option<Recording>>);

#[derive(Clone)]
pub(super) struct Recording {
    renewed: Instant,
    bytes: usize,
    /// No request after this log time is missing.
    pub(super) complete_since: Time,
    /// From the newest to the oldest.
    pub(super) requests: VecDeque<Arc<RecordedRequest>>,
}

pub(super) struct RecordedRequest {
    pub(super) tenant: TenantId,
    pub(super) time: Time,
    /// Like the field `request` of events. Empty for timers and messages.
    pub(super) request: String,
    /// The position token of the log entry.
    pub(super) position: String,
    pub(super) method: String,
    pub(super) caller: String,
    pub(super) events: Vec<(EventId, Sealed)>,
    pub(super) rows: Vec<RowChange>,
}

impl Recorder {
    /// Starts or renews the recording.
    pub(super) fn start(self: &Arc<Self>, handle: &Arc<PartitionHandle>) -> Result<(), Refusal> {
        let view = view_of(handle)?;
        match &mut *lock(&self.0) {
            Some(recording) => recording.renewed = Instant::now(),
            off => {
                *off = Some(Recording::new(view.position().time));
                erased::spawn(Arc::clone(self).run(Arc::clone(handle), view));
            }
        }
        Ok(())
    }

    pub(super) fn recording(&self) -> Option<Recording> {
        lock(&self.0).clone()
    }

    async fn run(self: Arc<Self>, handle: Arc<PartitionHandle>, mut base: View) {
        loop {
            tokio::time::sleep(STEP_INTERVAL).await;
            let Some(view) = handle.published_view() else { return *lock(&self.0) = None };
            let end = view.position();
            let step = self.step(&handle, std::mem::replace(&mut base, view), end.index).await;
            let mut recording = lock(&self.0);
            recording.take_if(|recording| recording.renewed.elapsed() > RECORDING_TIME_MAX);
            let Some(recording) = &mut *recording else { return };
            if step.is_none() {
                recording.complete_since = end.time;
            }
        }
    }

    /// Records the entries after `base` up to `last`. Returns `None` if it skips requests.
    async fn step(
        self: &Arc<Self>,
        handle: &Arc<PartitionHandle>,
        base: View,
        last: LogIndex,
    ) -> Option<()> {
        let mut next = base.position().index.next();
        let mut step = Step {
            recorder: Arc::clone(self),
            handle: Arc::clone(handle),
            state: Overlay::new(base),
            bytes_left: STEP_BYTES_MAX / handle.partitions() as usize,
        };
        while next <= last {
            let mut entries = handle.events.entries(handle, next, last).await.ok()?;
            entries.retain(|entry| entry.index <= last.0);
            entries.first().filter(|first| first.index == next.0)?;
            next = LogIndex(entries.last()?.index).next();
            let apply =
                move || entries.iter().try_for_each(|entry| step.apply(entry)).map(|()| step);
            step = erased::spawn_blocking(apply).await.ok()??;
        }
        Some(())
    }
}

struct Step {
    recorder: Arc<Recorder>,
    handle: Arc<PartitionHandle>,
    state: Overlay<View>,
    bytes_left: usize,
}

impl Step {
    fn apply(&mut self, raw: &RaftEntry) -> Option<()> {
        if raw.kind != u32::from(KIND_DATA) || raw.data.is_empty() {
            return Some(());
        }
        let data = decrypt_entry(self.handle.published_view()?.keys(), &raw.data).ok()?;
        let (service, entry) = (&**self.handle.service(), Entry::decode(&data).ok()?);
        for record in entry.records() {
            let record = record.ok()?;
            if record.kind.properties().changes_tables {
                return None;
            }
            if record.event_count == 0 {
                continue;
            }
            let events = record.private().ok()?.events();
            let events: Vec<_> = events.map(|event| (event.id, event.data.to_vec())).collect();
            // The events of timers and messages write no table of the service.
            let own = events.iter().map(|(id, data)| (*id, data.as_stored()));
            let own = own.filter(|(id, _)| {
                canvas::is_event(*id) || service.schema().events.iter().any(|it| it.id == *id)
            });
            let (tenant, time) = (record.tenant, entry.header.time);
            execute::apply(service, own, &mut self.state, tenant, time).ok()?;
            let request = match record.session {
                0 => String::new(),
                session => {
                    ClientIds::request_prefix(self.handle.partition, session, record.sequence)
                }
            };
            let (method, caller) = (record.method.to_owned(), record.caller.to_owned());
            let position = self.handle.client_ids.write(self.handle.partition, LogIndex(raw.index));
            let rows = self.state.take_changes();
            let recorded =
                RecordedRequest { tenant, time, request, position, method, caller, events, rows };
            self.bytes_left = self.bytes_left.checked_sub(recorded.bytes())?;
            let bytes_max = RECORDED_BYTES_MAX / self.handle.partitions() as usize;
            lock(&self.recorder.0).as_mut()?.add(recorded, bytes_max);
        }
        Some(())
    }
}

impl Recording {
    fn new(complete_since: Time) -> Recording {
        Recording { renewed: Instant::now(), bytes: 0, complete_since, requests: VecDeque::new() }
    }

    fn add(&mut self, request: RecordedRequest, bytes_max: usize) {
        self.bytes += request.bytes();
        self.requests.push_front(Arc::new(request));
        while self.bytes > bytes_max
            && let Some(oldest) = self.requests.pop_back()
        {
            self.bytes -= oldest.bytes();
            self.complete_since = self.complete_since.max(oldest.time);
        }
    }
}

impl RecordedRequest {
    /// Estimates the memory of the request.
    pub(super) fn bytes(&self) -> usize {
        const OVERHEAD: usize = 128;
        let length = |value: &Option<Bytes>| value.as_deref().map_or(0, <[u8]>::len);
        let rows = self.rows.iter().map(|it| it.key.len() + length(&it.before) + length(&it.after));
        let events = self.events.iter().map(|(_, data)| data.len());
        let own = size_of::<Self>() + self.caller.len();
        rows.chain(events).chain([own]).map(|bytes| bytes + OVERHEAD).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_recording_drops_the_oldest_requests() {
        let mut recording = Recording::new(Time(0));
        for time in (1..=5).map(Time) {
            let (request, position, method, caller, events, rows) = Default::default();
            let tenant = TenantId::DEFAULT;
            let recorded =
                RecordedRequest { tenant, time, request, position, method, caller, events, rows };
            let bytes_max = 2 * recorded.bytes();
            recording.add(recorded, bytes_max);
        }
        assert!(recording.requests.iter().map(|request| request.time.0).eq([5, 4]));
        assert_eq!(recording.complete_since, Time(3));
    }
}
