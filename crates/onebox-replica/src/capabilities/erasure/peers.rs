//! Removes the empty outboxes and the inboxes that other tenants have for an erased one.
//!
//! These rows prove that each message executes once, also in a
//! consistent cut. Invariant: they go only after all partitions have
//! erased the name, and after this partition has logged that fact. All refuse late messages of
//! the erased tenant, and a cut with that entry contains the whole erasure.

use std::ops::ControlFlow;

use onebox_service::delivery::Inbox;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{Outbox, Receipt};
use onebox_service::{
    Address, Code, Fault, Keyspace, KeyspaceMut, TenantId, keyspace, row_numbers,
};
use prost::Message;

use super::{ErasureStatus, PLATFORM, stored};
use crate::capabilities::moves::Residence;
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, refuse,
};
use crate::is_removed;
use crate::log::entry::RecordKind;
use crate::log::rows;
use crate::tenants::directory;

/// The tenants that one command visits.
const VISITED_MAX: usize = 64;

/// Removes the rows in some tenants. The response is the next `first` as a `u64`, or 0 at the end.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ForgetErased {
    /// The name of the erased tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The number of partitions. Each of them must have committed the erasure.
    #[prost(uint32, tag = "2")]
    pub partitions: u32,
    /// The first id to visit.
    #[prost(uint64, tag = "3")]
    pub first: u64,
}

impl ForgetErased {
    /// Returns the empty outbox of a tenant, and the keys of its inboxes and their receipts.
    fn find(
        &self,
        entry: &EntryContext<'_>,
        of: TenantId,
    ) -> Result<(Option<Outbox>, Vec<Vec<u8>>), Fault> {
        let (space, mut keys) = (&entry.writer.state, Vec::new());
        let address = Address::new(entry.writer.service.schema().name, &self.tenant).to_string();
        for head in [Inbox::INDEX, Receipt::INDEX].map(|index| rows::key(of, index, &address)) {
            space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |key, _| {
                keys.push(key.to_vec());
                ControlFlow::Continue(())
            })?;
        }
        Ok((Outbox::get(space, of, &address)?.filter(|outbox| outbox.waiting() == 0), keys))
    }
}

impl Command for ForgetErased {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let row = stored(&leader.entry().writer.state, &self.tenant)?;
        let Some(row) = row.filter(|_| self.partitions > 0) else {
            let message = format!("tenant {:?} is not erased; run `tenant erase`", self.tenant);
            return refuse(Code::FailedPrecondition, message);
        };
        let entry = &mut leader.begin_entry()?;
        if row.partitions == 0 {
            entry.log(PLATFORM, &self)?;
        }
        let visited = TenantId(self.first.saturating_sub(1));
        let mut ids = directory::ids(&entry.writer.state)?.after(visited);
        for tenant in ids.by_ref().take(VISITED_MAX) {
            if !is_removed(&entry.writer.state, tenant)?
                && !Residence::of(&entry.writer.state, tenant)?.is_suspended
                && self.find(entry, tenant)? != (None, Vec::new())
            {
                entry.log(tenant, &self)?;
            }
        }
        Ok(Response::done(&ids.next().map_or(0, |next| next.0)))
    }
}

impl MessageRecord for ForgetErased {
    const KIND: RecordKind = RecordKind::ForgetErased;
    const DESCRIPTION: &'static str = "the name of an erased tenant";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        if place.tenant == PLATFORM {
            let (space, name) = (&mut entry.writer.state, &self.tenant);
            let row = ErasureStatus {
                partitions: self.partitions,
                ..stored(space, name)?.unwrap_or_default()
            };
            return rows::put(
                space,
                PLATFORM,
                row_numbers::ERASED_NAME,
                name,
                &row.encode_to_vec(),
            );
        }
        let ((outbox, keys), space) = (self.find(entry, place.tenant)?, &mut entry.writer.state);
        outbox.map_or(Ok(()), |outbox| outbox.remove(space, place.tenant))?;
        keys.iter().try_for_each(|key| space.delete(key))
    }
}
