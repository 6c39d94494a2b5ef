//! The port for clients: the node's own, or one that several services of the process share.

use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;

use onebox_gateway::{
    Backend, GatewaySettings, HttpRouter, Metrics, Pending, SharedPort, Tls, erased,
};
use onebox_service::{Schema, Service};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::StartError;
use crate::access::authentication::Authentication;
use crate::access::open_methods;
use crate::directory::identity;
use crate::machine::memory_limit::usable_memory;
use crate::settings::Settings;

/// A quarter of the open files is reserved for data, other nodes and outside calls: at least this
/// number, but at most half of all.
const FILES_OF_DATA: usize = 512;

/// The port for the requests of clients.
pub enum ClientPort {
    /// At a port of this node.
    Own(TcpListener),
    /// At a port of several services.
    Shared(Arc<SharedPort>, &'static Schema),
}

impl ClientPort {
    /// Starts a task that serves clients until the returned sender is dropped.
    ///
    /// # Errors
    /// The listening socket cannot be duplicated.
    pub fn serve_backend(
        &self,
        backend: Arc<dyn Backend>,
        mut settings: GatewaySettings,
        tls: Option<Tls>,
    ) -> Result<(oneshot::Sender<()>, JoinHandle<()>), String> {
        settings.fit_connections(usable_memory(), connections_that_fit());
        let metrics = Metrics::default();
        let router = onebox_gateway::router(backend, settings.clone(), &metrics);
        let (close, closing) = oneshot::channel();
        let closed = Box::pin(async move { _ = closing.await });
        let serving = self
            .serve(router, settings, tls, metrics, closed)
            .map_err(|error| format!("cannot duplicate a listening socket: {error}"))?;
        Ok((close, erased::spawn(serving)))
    }

    /// Returns the future that serves clients until `closed` completes.
    ///
    /// # Errors
    /// The listening socket cannot be duplicated.
    fn serve(
        &self,
        router: HttpRouter,
        settings: GatewaySettings,
        tls: Option<Tls>,
        metrics: Metrics,
        closed: Pending<()>,
    ) -> std::io::Result<Pending<()>> {
        Ok(match self {
            ClientPort::Own(listener) => {
                serve_port(try_clone(listener)?, router, settings, tls, metrics, closed)
            }
            ClientPort::Shared(port, schema) => {
                let (port, schema) = (Arc::clone(port), *schema);
                Box::pin(async move { port.attach(schema, router, closed).await })
            }
        })
    }
}

/// Serves a port, with no more connections than the machine allows.
fn serve_port(
    listener: TcpListener,
    router: HttpRouter,
    mut settings: GatewaySettings,
    tls: Option<Tls>,
    metrics: Metrics,
    closed: Pending<()>,
) -> Pending<()> {
    settings.fit_connections(usable_memory(), connections_that_fit());
    onebox_gateway::serve(listener, router, settings, tls, metrics, closed)
}

/// Raises the limit of open files as far as the system allows. Returns the number of connections
/// that leave enough files for the data.
fn connections_that_fit() -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    // macOS reports no maximum, and has this one.
    let current = limit.maximum.or(Some(10_240)).max(limit.current);
    if setrlimit(Resource::Nofile, Rlimit { current, ..limit }).is_ok() {
        limit.current = current;
    }
    let files = limit.current.map_or(usize::MAX, |files| files as usize);
    files - FILES_OF_DATA.max(files / 4).min(files / 2)
}

/// Opens the port for clients. Returns the listener and its address.
pub async fn listen(at: SocketAddr) -> Result<(TcpListener, String), StartError> {
    let listener = TcpListener::bind(at)
        .await
        .map_err(|error| format!("cannot listen on {at}: {error}; use another --listen"))?;
    // With the default backlog, a surge of connections would wait for retransmissions. The system
    // lowers this number to its own limit, and keeps the default after an error.
    let _ = rustix::net::listen(&listener, i32::from(u16::MAX));
    let address =
        listener.local_addr().map_or_else(|_| at.to_string(), |address| address.to_string());
    Ok((listener, address))
}

/// Returns a second handle to a listening socket.
pub(crate) fn try_clone(listener: &TcpListener) -> std::io::Result<TcpListener> {
    TcpListener::from_std(listener.as_fd().try_clone_to_owned()?.into())
}

/// Opens the port for clients of several services. Returns its address, and the future that serves
/// them until `closed` completes.
///
/// # Errors
/// The address is in use, or the TLS files are invalid.
pub async fn serve_shared_port(
    port: &Arc<SharedPort>,
    settings: &Settings,
    closed: Pending<()>,
) -> Result<(SocketAddr, Pending<()>), StartError> {
    let tls = Tls::read(&settings.gateway)?;
    let (listener, _) = listen(settings.listen).await?;
    let address = listener.local_addr().unwrap_or(settings.listen);
    let (gateway, metrics) = (settings.gateway.clone(), Metrics::default());
    let serving = serve_port(listener, port.router(), gateway, tls, metrics, closed);
    Ok((address, serving))
}

/// Returns the effective settings of the gateway, and the check of tokens.
pub fn client_access(
    settings: &Settings,
    service: &dyn Service,
) -> Result<(GatewaySettings, Authentication), String> {
    let mut gateway = settings.gateway.clone();
    onebox_gateway::load_webhooks(&mut gateway, service)?;
    if gateway.cors_origins.is_empty() && settings.listen.ip().is_loopback() {
        "local".clone_into(&mut gateway.cors_origins);
    }
    // If a node on loopback allows other origins, it is probably behind a proxy. Its callers can
    // then be on other machines, and need a token.
    let is_local = settings.listen.ip().is_loopback() && gateway.cors_origins == "local";
    if gateway.authentication == "local" && !is_local {
        tracing::warn!(
            "requests need a token, because `listen` or gateway.cors_origins admits other machines"
        );
        "required".clone_into(&mut gateway.authentication);
    }
    let authentication = Authentication::new(&gateway)?;
    // A cluster may have stored a bundle already, which must still load.
    let is_new_code = service.pushed().is_none()
        || (settings.peers.is_empty() && identity::is_initialized(&settings.data) == Ok(false));
    if is_new_code && !gateway.all_issuers().is_empty() {
        open_methods::check(service).map_err(|refusal| refusal.message)?;
    }
    Ok((gateway, authentication))
}
