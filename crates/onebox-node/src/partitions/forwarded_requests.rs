//! Executes on a data node the reads of events and the admin operations that other nodes forward.
//! The forwarding node has checked the caller.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use onebox_admin::{Declaration, RunsOn};
use onebox_gateway::{AdminRequest, Backend, EventsQuery};
use onebox_service::attempt::{Reply, WatchId};
use onebox_service::{Outcome, TenantId};
use onebox_store::LogIndex;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::partition::event_feed::stopping;
use crate::partition::handle::PartitionHandle;
use crate::partition::{residences, tenant_view};
use crate::peers::Responder;
use crate::peers::gateway_wire::{AdminOperation, EventRequest, EventRequestKind, done};
use crate::peers::placement_wire::{HolderRead, HolderRequest, NamedResidence};
use crate::peers::wire::unsupported;

/// Requests in progress, of all nodes. Most of them wait for an event.
const REQUESTS_MAX: usize = 262_144;
pub(super) const NOT_READY: &str = "this node is not ready";

pub(crate) struct ForwardedRequests {
    /// Weak, because the backend owns the partitions, which own this value.
    backend: OnceLock<Weak<dyn Backend>>,
    /// The threads for clients.
    runtime: OnceLock<Handle>,
    requests: Arc<Semaphore>,
}

impl ForwardedRequests {
    pub(crate) fn new() -> ForwardedRequests {
        ForwardedRequests {
            backend: OnceLock::new(),
            runtime: OnceLock::new(),
            requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
        }
    }

    pub(crate) fn set_backend(&self, backend: &Arc<dyn Backend>, runtime: Handle) {
        self.runtime.get_or_init(|| runtime);
        assert!(self.backend.set(Arc::downgrade(backend)).is_ok(), "the backend is set once");
    }

    pub(crate) fn read_events(&self, responder: Responder, request: EventRequest) {
        self.serve(responder, |backend| async move { execute(&*backend, request).await });
    }

    pub(crate) fn read_for_peer(
        &self,
        responder: Responder,
        handle: Arc<PartitionHandle>,
        request: HolderRequest,
    ) {
        self.serve(responder, |_| async move {
            read(&handle, request).await.unwrap_or_else(Reply::Refused)
        });
    }

    pub(crate) fn execute_operation(&self, responder: Responder, operation: AdminOperation) {
        self.serve(responder, |backend| async move {
            let AdminOperation { name, is_command, caller, tenant, parameters } = operation;
            let declaration = Declaration::find(is_command, &name, &parameters);
            if declaration.is_none_or(|it| it.runs_on == RunsOn::ThisNode) {
                return unsupported();
            }
            let request =
                AdminRequest { name, is_command, is_forwarded: true, caller, tenant, parameters };
            let done = |response| Reply::Done { response, repeated: false };
            backend.admin(request).await.map_or_else(Reply::Refused, done)
        });
    }

    fn serve<F: Future<Output = Reply> + Send + 'static>(
        &self,
        responder: Responder,
        execute: impl FnOnce(Arc<dyn Backend>) -> F,
    ) {
        let respond = move |reply| {
            // A full outbox would end the connection, which also carries responses to writes.
            let reply = if responder.is_congested() { Reply::Overloaded } else { reply };
            responder.reply(reply);
        };
        let Ok(permit) = Arc::clone(&self.requests).try_acquire_owned() else {
            return respond(Reply::Overloaded);
        };
        let Some(backend) = self.backend.get().and_then(Weak::upgrade) else {
            return respond(Reply::Retry(NOT_READY));
        };
        let reply = execute(backend);
        self.runtime.get().expect("the runtime is set before the backend").spawn(async move {
            respond(reply.await);
            drop(permit);
        });
    }
}

async fn execute(backend: &dyn Backend, request: EventRequest) -> Reply {
    let kind = request.kind();
    let EventRequest { tenant, read, bytes, query, .. } = request;
    let wait = Duration::from_millis(read.wait_ms.into());
    let response = match kind {
        EventRequestKind::Page => {
            backend.events(tenant, EventsQuery::of(read, bytes as usize)).await.map(done)
        }
        EventRequestKind::FindPosition => {
            backend.find_position(tenant, read.after, wait).await.map(done)
        }
        EventRequestKind::Changed => {
            let changed = match query.try_into().map(u128::from_le_bytes) {
                Ok(id) => backend.query_changed(tenant, read.after, WatchId(id), wait),
                Err(_) => backend.changed(tenant, read.after, wait),
            };
            changed.await.map(done).ok_or_else(stopping)
        }
        EventRequestKind::Unspecified => Ok(unsupported()),
    };
    response.unwrap_or_else(Reply::Refused)
}

async fn read(handle: &PartitionHandle, request: HolderRequest) -> Outcome<Reply> {
    Ok(match request.read {
        Some(HolderRead::Tenant(name)) => {
            handle.check_not_erased(&name)?;
            done(handle.events.tenant(handle, &name).await?.0)
        }
        Some(HolderRead::Residence(id)) => {
            let (name, residence) = residences::find(handle, TenantId(id)).await?;
            done(NamedResidence { name, residence })
        }
        Some(HolderRead::Entries(it)) => {
            done(handle.events.chunk(handle, LogIndex(it.from), LogIndex(it.last)).await?)
        }
        Some(HolderRead::Open(it)) => done(tenant_view::open_messages(handle, it).await?),
        Some(HolderRead::NextRange(it)) => {
            done(crate::partition::event_feed::next_range(handle, it).await?.ok_or_else(stopping)?)
        }
        None => unsupported(),
    })
}
