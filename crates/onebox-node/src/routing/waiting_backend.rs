//! The backend of a node that has not found its cluster yet. It reports the reason in the health
//! check, and rejects all requests.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use onebox_gateway::{
    Answer, Backend, Call, EventsQuery, GatewaySettings, Health, Pending, RequestOutcome, Tls,
};
use onebox_service::delivery::EventsPage;
use onebox_service::{Caller, Code, Refusal, Service};
use tokio::sync::oneshot;

use crate::machine::mutex::lock;
use crate::partition::handle::READ_ID_PREFIX;
use crate::routing::clients::ClientPort;

/// The interval at which clients should retry.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The position token of a node without a state.
const NO_POSITION: &str = "00000000-0-0";

pub(crate) struct WaitingBackend {
    service: Arc<dyn Service>,
    /// Why the node is not ready.
    reason: Mutex<String>,
}

impl WaitingBackend {
    pub(crate) fn new(service: &Arc<dyn Service>) -> Arc<WaitingBackend> {
        let reason = Mutex::new("starting".to_owned());
        Arc::new(WaitingBackend { service: Arc::clone(service), reason })
    }

    /// Serves clients until the returned sender is dropped.
    pub(crate) fn serve(
        self: &Arc<Self>,
        clients: &ClientPort,
        settings: GatewaySettings,
    ) -> Result<oneshot::Sender<()>, String> {
        let tls = Tls::read(&settings)?;
        Ok(clients.serve_backend(Arc::clone(self) as Arc<dyn Backend>, settings, tls)?.0)
    }

    /// Sets the reason, and logs it if it has changed. `cluster local` reads the field `awaits`.
    pub(crate) fn set_reason(&self, awaits: &str, reason: String) {
        let mut last = lock(&self.reason);
        if *last != reason {
            tracing::warn!(awaits, "not ready: {reason}");
            *last = reason;
        }
    }

    fn refusal() -> Refusal {
        let message = "this node belongs to no cluster yet; GET /health/ready returns the reason";
        Refusal::platform(Code::Unavailable, message)
    }

    fn refused_answer() -> Pending<Answer> {
        let answer = Answer {
            request_id: format!("{READ_ID_PREFIX}0"),
            position: NO_POSITION.to_owned(),
            outcome: Err(WaitingBackend::refusal()),
            repeated: false,
            retry_after: Some(RETRY_AFTER),
        };
        Box::pin(std::future::ready(answer))
    }
}

impl Backend for WaitingBackend {
    fn service(&self) -> &Arc<dyn Service> {
        &self.service
    }

    fn call(&self, _: Call) -> Pending<Answer> {
        WaitingBackend::refused_answer()
    }

    fn create_tenant(&self, _: Caller, _: String, _: Option<u32>, _: Duration) -> Pending<Answer> {
        WaitingBackend::refused_answer()
    }

    fn outcome(
        &self,
        _: String,
        _: Caller,
        _: String,
        _: Duration,
    ) -> Pending<Result<RequestOutcome, Refusal>> {
        Box::pin(std::future::ready(Err(WaitingBackend::refusal())))
    }

    fn events(&self, _: String, _: EventsQuery) -> Pending<Result<EventsPage, Refusal>> {
        Box::pin(std::future::ready(Err(WaitingBackend::refusal())))
    }

    fn changed(&self, _: String, _: String, _: Duration) -> Pending<Option<bool>> {
        Box::pin(std::future::ready(None))
    }

    fn health(&self) -> Health {
        Health { ready: false, reason: lock(&self.reason).clone() }
    }

    fn position(&self) -> String {
        NO_POSITION.to_owned()
    }

    fn position_of(&self, _: &str) -> String {
        NO_POSITION.to_owned()
    }
}
