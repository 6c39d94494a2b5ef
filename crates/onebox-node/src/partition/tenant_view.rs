//! The rows with which a node opens the personal values of a tenant.

use std::sync::Arc;

use onebox_gateway::erased;
use onebox_service::personal::{Opener, Stored};
use onebox_service::{Code, EventId, Fault, Outcome, Refusal, Sealed, Service, TenantId};
use onebox_store::state::View;

use super::event_feed::{stopping, unreadable};
use super::handle::PartitionHandle;
use super::handle::published::view_of;
use super::residences;
use crate::peers::placement_wire::{StoredMessage, StoredMessages};

/// A view of the partition that serves a tenant.
#[derive(Clone)]
pub(crate) struct TenantView {
    service: Arc<dyn Service>,
    view: View,
    tenant: TenantId,
}

impl TenantView {
    pub(crate) fn of(handle: &PartitionHandle, tenant: TenantId) -> Outcome<TenantView> {
        Ok(TenantView { service: Arc::clone(handle.service()), view: view_of(handle)?, tenant })
    }

    /// This reads the disk.
    pub(crate) fn opener(&self) -> Outcome<Opener<'_>> {
        opener(&*self.service, &self.view, self.tenant)
    }
}

/// Fails for a tenant that has left, because the partition deletes its erasures with its rows.
pub(crate) fn opener<'v>(
    service: &dyn Service,
    view: &'v View,
    tenant: TenantId,
) -> Outcome<Opener<'v>> {
    let opener = Opener::new(service, view, tenant).map_err(unreadable)?;
    if opener.fields().is_some() && onebox_replica::is_removed(view, tenant).map_err(unreadable)? {
        return Err(residences::lagging());
    }
    Ok(opener)
}

/// Opens messages for an admin client. All values of an erased tenant are empty.
pub(crate) async fn open_messages(
    handle: &PartitionHandle,
    mut sent: StoredMessages,
) -> Outcome<StoredMessages> {
    let tenant = match handle.check_not_erased(&sent.tenant) {
        Err(Refusal { code: Code::NotFound, .. }) => None,
        Err(refusal) => return Err(refusal),
        Ok(()) => Some(handle.events.tenant(handle, &sent.tenant).await?),
    };
    let view = TenantView::of(handle, tenant.unwrap_or(TenantId::DEFAULT))?;
    let task = erased::spawn_blocking(move || -> Outcome<StoredMessages> {
        let opener = view.opener()?;
        let open = |StoredMessage { event, data, name }: &mut StoredMessage| -> Result<(), Fault> {
            let kind = event.map_or(Stored::Body(name), |id| Stored::Event(EventId(id)));
            let sealed = Sealed::from_stored(&data[..]);
            let clear = if tenant.is_some() {
                opener.open(kind, sealed)
            } else {
                opener.blank(kind, sealed)
            };
            *data = clear?.into_owned();
            Ok(())
        };
        sent.messages.iter_mut().try_for_each(open).map_err(unreadable)?;
        Ok(sent)
    });
    task.await.map_err(|_| stopping())?
}
