//! Feeds a rebuild from a compacted stream, in place of the entries that the stream stands for.
//!
//! Compacted events have no numbers. A tenant's position therefore counts them, until the last one
//! moves the position to the end of the original range.

use std::collections::VecDeque;

use onebox_replica::archive::stream::{CompactedStream, StreamBatch, StreamTenant};
use onebox_service::migration::progress::EventPosition;
use onebox_service::migration::step::PastEvent;
use onebox_service::{Fault, FaultKind, TenantId};

use super::{Added, Feeder, Waiting};

/// A position in the compacted stream of a partition.
#[derive(Debug)]
pub struct CompactedEvents {
    stream: CompactedStream,
    /// The tenants whose events are not completely read, in the order of the stream.
    tenants: VecDeque<StreamTenant>,
    /// The events of the first of these tenants that were read.
    read: u64,
    /// A batch that belongs to a later tenant.
    next: Option<StreamBatch>,
}

impl CompactedEvents {
    /// Begins with the first tenant.
    pub fn new(stream: CompactedStream) -> CompactedEvents {
        let tenants = stream.tenants().values().cloned().collect();
        CompactedEvents { stream, tenants, read: 0, next: None }
    }

    /// Returns true if all events were added.
    pub fn is_complete(&self) -> bool {
        self.tenants.is_empty()
    }

    /// Returns the next batch, if it belongs to this tenant.
    fn next_batch(&mut self, tenant: TenantId) -> Result<Option<StreamBatch>, Fault> {
        if self.next.is_none() {
            self.next = self.stream.next_batch()?;
        }
        Ok(self.next.take_if(|batch| batch.tenant() == tenant))
    }
}

/// The part of a stream that stands for the first events of a tenant. After a move, other streams
/// and logs have these events, too. The greatest value is the best source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Beginning {
    pub(super) last_event: u64,
    is_compacted: bool,
    /// The partition and the id.
    place: (u32, u64),
}

impl Feeder {
    /// Announces the stream of a partition. Call it for all streams before adding any event.
    pub fn expect_compacted(&mut self, partition: u32, events: &CompactedEvents) {
        for tenant in events.tenants.iter().filter(|tenant| tenant.first_event == 1) {
            let place = (partition, tenant.id);
            let found =
                Beginning { last_event: tenant.last_event, is_compacted: !tenant.has_moved, place };
            if let Some(at) = self.ids.get(&place) {
                self.tenants[*at].beginning = self.tenants[*at].beginning.max(found);
            }
        }
    }

    /// Adds the next batch of a partition's compacted stream, or the end of a tenant.
    ///
    /// # Errors
    /// The store failed, or a tenant has begun with other events than those of this stream.
    pub fn add_compacted(
        &mut self,
        partition: u32,
        events: &mut CompactedEvents,
    ) -> Result<Added, Fault> {
        let Some(&StreamTenant { id, first_event, last_event, .. }) = events.tenants.front() else {
            return Ok(Added::All);
        };
        let stream = events.stream.index().0;
        let known = self.ids.get(&(partition, id)).copied();
        let tenant = known.filter(|at| {
            let Waiting { position, beginning, .. } = self.tenants[*at];
            let is_replaced =
                last_event <= beginning.last_event && beginning.place != (partition, id);
            position.last_event < last_event && first_event <= last_event && !is_replaced
        });
        if let Some(waiting) = tenant.map(|at| &self.tenants[at]) {
            let position = waiting.position;
            if position.last_event + 1 < first_event {
                return Ok(Added::Blocked(waiting.name.clone()));
            }
            if position.last_event >= first_event || ![0, stream].contains(&position.stream) {
                let detail = format!(
                    "tenant {:?} has begun with other events; run `migrate cancel`, and start again",
                    waiting.name
                );
                return Err(Fault::new(
                    FaultKind::Archive,
                    "replay",
                    "the compacted stream",
                    detail,
                ));
            }
        }
        let Some(batch) = events.next_batch(TenantId(id))? else {
            if let Some(tenant) = tenant {
                self.push(tenant, None, EventPosition { last_event, ..EventPosition::default() });
            }
            events.tenants.pop_front();
            events.read = 0;
            return Ok(Added::All);
        };
        for event in batch.events {
            events.read += 1;
            if let Some(tenant) =
                tenant.filter(|at| self.tenants[*at].position.compacted < events.read)
            {
                let to =
                    EventPosition { last_event: first_event - 1, stream, compacted: events.read };
                let (time, id, data) = (event.time().0, event.id().0, event.data().to_vec());
                self.push(tenant, Some(PastEvent { time, id, data }), to);
            }
        }
        Ok(Added::All)
    }
}
