//! Moves failing steps of workflows and results of outside calls from a tenant's own outbox to
//! [another one](Address::parked), so that they delay no other run or result.
//!
//! Invariant: all other messages keep their order, and so do the steps of one run.

use std::collections::BTreeSet;

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::message::{MessageSent, Origin, Outbox};
use onebox_service::workflow::Wake;
use onebox_service::{Address, Fault, Keyspace, KeyspaceMut, Sealed, TenantId, Time};

use crate::limits::PARKED_MESSAGES_MAX;

/// The messages that one batch sets aside.
#[derive(Default)]
pub(super) struct Parking {
    room: u64,
    /// The runs that have a parked step.
    runs: BTreeSet<u64>,
    /// By their numbers in the own outbox.
    added: Vec<(u64, MessageSent<Sealed>)>,
}

impl Parking {
    pub(super) fn open(
        space: &dyn Keyspace,
        tenant: TenantId,
        service: &str,
    ) -> Result<Parking, Fault> {
        let name = Address::parked(service).to_string();
        let outbox = Outbox::get(space, tenant, &name)?.unwrap_or_default();
        let mut runs = BTreeSet::new();
        for number in outbox.delivered + 1..=outbox.sent {
            runs.extend(
                MessageSent::get(space, tenant, &(&name, number))?.as_ref().and_then(run_of),
            );
        }
        Ok(Parking {
            room: PARKED_MESSAGES_MAX.saturating_sub(outbox.waiting()),
            runs,
            added: Vec::new(),
        })
    }

    /// Returns true if an earlier step of the message's run is parked.
    pub(super) fn precedes(&self, message: &MessageSent<Sealed>) -> bool {
        !self.runs.is_empty() && run_of(message).is_some_and(|run| self.runs.contains(&run))
    }

    /// Returns false if the message must keep its place.
    pub(super) fn try_add(&mut self, number: u64, message: &MessageSent<Sealed>) -> bool {
        let run = run_of(message);
        let has_order = match message.origin() {
            Origin::Sent | Origin::Reply => run.is_none(),
            Origin::CallResult | Origin::DoubtfulResult => false,
        };
        if self.room == 0 || has_order {
            return false;
        }
        self.room -= 1;
        self.runs.extend(run);
        self.added.push((number, message.clone()));
        true
    }

    /// Moves the messages. Their receipts in the own outbox then cause no replies.
    pub(super) fn close(
        self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        now: Time,
    ) -> Result<(), Fault> {
        for (number, message) in self.added {
            let service = &message.to.service;
            MessageSent { reply: None, ..message.clone() }.put(
                space,
                tenant,
                &(service, number),
            )?;
            MessageSent { to: Address::parked(service), ..message }.enqueue(space, tenant, now)?;
        }
        Ok(())
    }
}

fn run_of(message: &MessageSent<Sealed>) -> Option<u64> {
    Some(Wake::in_request(&message.reply.as_ref()?.request)?.run)
}
