//! Lets the leader of a tenant open the stored messages that a verb prints.
//!
//! Invariant: a verb uses no key of a person. Its copy of the keyring may lack an erasure.

use onebox_service::personal::is_envelope;
use onebox_service::{EventId, TenantId};
use prost::Message;

use super::Operator;
use super::client::block_on;
use super::tenant_commands::send;
use crate::peers::placement_wire::{
    HolderRead, HolderRequest, NamedResidence, StoredMessage, StoredMessages,
};
use crate::peers::wire::RequestBody;

/// The size at which a request ends. Its last message may exceed it.
const BATCH_BYTES: usize = 256 << 10;

/// An encoded message, with its id if it is an event.
pub type Slot<'m> = (Option<EventId>, &'m mut Vec<u8>);

impl Operator<'_> {
    /// Opens the personal values in requests, responses and the data of journals.
    ///
    /// # Errors
    /// The tenant has no leader, or the leader lacks the keyring.
    pub fn open_bodies(&self, bodies: Vec<&mut Vec<u8>>) -> Result<(), String> {
        let sealed = bodies.into_iter().filter(|body| is_envelope(body));
        block_on(self.open_slots(sealed.map(|body| (None, body)).collect()))
    }

    /// Opens messages from the log of a partition, in which their tenant had this id.
    pub async fn open_logged(
        &self,
        partition: u32,
        tenant: TenantId,
        slots: Vec<Slot<'_>>,
    ) -> Result<(), String> {
        let body = request(HolderRead::Residence(tenant.0));
        let response = self.client_of(partition).response_of_leader(&self.at, &body).await?;
        let NamedResidence { name, .. } = decode(&response)?;
        Operator { at: self.at.clone(), tenant: &name, ..*self }.open_slots(slots).await
    }

    async fn open_slots(&self, mut slots: Vec<Slot<'_>>) -> Result<(), String> {
        while !slots.is_empty() {
            let mut batch = StoredMessages { tenant: self.tenant.to_owned(), messages: Vec::new() };
            let mut targets = Vec::new();
            let mut bytes = 0;
            while bytes < BATCH_BYTES
                && let Some((event, data)) = slots.pop()
            {
                bytes += data.len();
                batch.messages.push(StoredMessage {
                    event: event.map(|id| id.0),
                    data: std::mem::take(data),
                });
                targets.push(data);
            }
            let opened: StoredMessages =
                decode(&send(self, request(HolderRead::Open(batch))).await?)?;
            for (target, clear) in targets.into_iter().zip(opened.messages) {
                *target = clear.data;
            }
        }
        Ok(())
    }
}

fn request(read: HolderRead) -> RequestBody {
    RequestBody::Holder(HolderRequest { read: Some(read) })
}

fn decode<M: Message + Default>(response: &[u8]) -> Result<M, String> {
    M::decode(response).map_err(|error| format!("invalid response of the leader: {error}"))
}
