//! Accepts connections, serves HTTP/1.1 and HTTP/2 on them, and shuts them down.
//!
//! Invariants: the memory for connections is bounded, however many clients connect and however slow
//! they are. A shutdown completes the requests in flight. This module must not depend on the
//! routes.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io::{self, Cursor};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody};
use http::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
#[cfg(target_os = "linux")]
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio_rustls::TlsAcceptor;

use tower::Service;

use crate::backend::Pending;
use crate::bounds::client_address::ClientAddress;
use crate::bounds::connections::{ConnectionLimit, ConnectionPermit};
use crate::bounds::delivery::UnsentResponses;
use crate::bounds::limits::{
    ACCEPT_PAUSE, ADDRESSES_MAX, GatewaySettings, H2_CONNECTION_WINDOW_BYTES, H2_PING_INTERVAL,
    H2_WINDOW_BYTES, HEAD_BYTES_MAX,
};
use crate::connections::closing::{self, Closing};
use crate::connections::tls::Tls;
use crate::dispatch::http_router::{HttpRouter, PendingResponse};
use crate::protocols::streams;
use crate::state::metrics::Metrics;

/// The first bytes of every HTTP/2 connection (RFC 9113, section 3.4).
const H2_PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The response to a connection above `connections_max`. HTTP/1.1 clients understand it, and it can
/// be sent without reading the request.
const TOO_MANY_CONNECTIONS: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\n\
    retry-after: 1\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

/// Serves `router` on `listener` until `shutdown` completes. Then stops accepting connections,
/// waits at most `drain_ms_max` for the requests in flight, and closes the remaining connections.
///
/// The future is boxed so that this crate compiles the HTTP server, and not each crate that polls
/// the future.
pub fn serve(
    listener: TcpListener,
    router: HttpRouter,
    settings: GatewaySettings,
    tls: Option<Tls>,
    metrics: Metrics,
    shutdown: Pending<()>,
) -> Pending<()> {
    Box::pin(serve_until(listener, router, settings, tls, metrics, shutdown))
}

async fn serve_until(
    listener: TcpListener,
    router: HttpRouter,
    settings: GatewaySettings,
    tls: Option<Tls>,
    metrics: Metrics,
    mut shutdown: Pending<()>,
) {
    let (stopping, stop) = watch::channel(());
    let builder = builder(&settings);
    let idle_max = Duration::from_millis(settings.connection_idle_ms_max);
    let mut connections = JoinSet::new();
    let all = ConnectionLimit::new(settings.connections());
    let mut by_address = Addresses::default();
    loop {
        metrics.connections.set(connections.len() as i64);
        tokio::select! {
            biased;
            () = &mut shutdown => break,
            Some(ended) = connections.join_next() => log_panic(ended),
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    let address = ClientAddress::new(from.ip());
                    let limit = by_address.limit(address, settings.connections_per_address());
                    let Some(permit) = all.admit(limit).map(Arc::new) else {
                        metrics.connections_refused.inc();
                        reject_connection(&stream);
                        continue;
                    };
                    let (router, builder, stop) = (router.clone(), builder.clone(), stop.clone());
                    let parts = ConnectionParts { router, builder, idle_max, stop, permit, address };
                    let tls = tls.as_ref().map(Tls::acceptor);
                    connections.spawn(serve_connection(stream, tls, parts));
                }
                Err(error) => handle_accept_error(&error).await,
            },
        }
    }
    drop(listener);
    drop(stopping);
    let finished = async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    };
    if tokio::time::timeout(Duration::from_millis(settings.drain_ms_max), finished).await.is_err() {
        tracing::warn!(
            connections = connections.len(),
            "shutdown timeout: closing connections with requests in flight"
        );
        connections.shutdown().await;
    }
}

fn builder(settings: &GatewaySettings) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(Duration::from_millis(settings.connection_idle_ms_max))
        .max_buf_size(HEAD_BYTES_MAX)
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(u32::try_from(HEAD_BYTES_MAX).expect("HEAD_BYTES_MAX fits into u32"))
        .initial_stream_window_size(H2_WINDOW_BYTES)
        .initial_connection_window_size(H2_CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(settings.streams_per_connection_max)
        .keep_alive_interval(H2_PING_INTERVAL)
        .keep_alive_timeout(H2_PING_INTERVAL);
    builder
}

/// Everything that a connection needs besides its stream.
struct ConnectionParts {
    router: HttpRouter,
    builder: Builder<TokioExecutor>,
    idle_max: Duration,
    stop: watch::Receiver<()>,
    permit: Arc<ConnectionPermit>,
    address: ClientAddress,
}

async fn serve_connection(stream: TcpStream, tls: Option<TlsAcceptor>, mut parts: ConnectionParts) {
    // Responses are single small writes, which Nagle's algorithm would delay.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "cannot set TCP_NODELAY");
    }
    // The system closes the connection if the client stops reading for this time.
    #[cfg(target_os = "linux")]
    if let Err(error) =
        sockopt::set_tcp_user_timeout(&stream, parts.idle_max.as_millis().try_into().unwrap_or(0))
    {
        tracing::debug!(%error, "cannot set TCP_USER_TIMEOUT");
    }
    let Some(tls) = tls else {
        let (reader, writer) = stream.into_split();
        return serve_stream(reader, writer, parts).await;
    };
    let accepted = tokio::select! {
        accepted = tokio::time::timeout(parts.idle_max, tls.accept(stream)) => accepted,
        _ = parts.stop.changed() => return,
    };
    match accepted {
        Ok(Ok(stream)) => {
            let (reader, writer) = tokio::io::split(stream);
            serve_stream(reader, writer, parts).await
        }
        Ok(Err(error)) => tracing::debug!(%error, "connection closed: the TLS handshake failed"),
        Err(_) => tracing::debug!("closed a connection: no TLS handshake before the timeout"),
    }
}

async fn serve_stream(
    mut reader: impl AsyncRead + Unpin + Send + 'static,
    writer: impl AsyncWrite + Unpin + Send + 'static,
    ConnectionParts { router, builder, idle_max, mut stop, permit, address }: ConnectionParts,
) {
    let (read, builder) = tokio::select! {
        detected = tokio::time::timeout(idle_max, detect_protocol(&mut reader)) => match detected {
            Ok(Ok(Detected { read, http2: true })) => (read, builder.http2_only()),
            Ok(Ok(Detected { read, http2: false })) => (read, builder.http1_only()),
            Ok(Err(error)) => {
                return tracing::debug!(%error, "connection closed before the first request");
            }
            Err(_) => return tracing::debug!("closed a connection: no request before the timeout"),
        },
        _ = stop.changed() => return,
    };
    let stream = TokioIo::new(tokio::io::join(Cursor::new(read).chain(reader), writer));
    let unsent = Arc::new(UnsentResponses::default());
    let service = TowerToHyperService::new(ConnectionService {
        router,
        unsent: unsent.clone(),
        permit,
        address,
    });
    let served = builder.serve_connection(stream, service);
    let mut served = std::pin::pin!(served);
    let closing = closing::watch(unsent, idle_max, stop);
    let ended = tokio::select! {
        biased;
        closing = closing => match closing.unwrap_or(Closing::Shutdown) {
            Closing::Overdue => {
                return tracing::debug!("closed a connection: the client stopped reading");
            }
            Closing::Idle => {
                served.as_mut().graceful_shutdown();
                // An HTTP/2 client can ignore the shutdown.
                tokio::time::timeout(idle_max, served).await.unwrap_or(Ok(()))
            }
            Closing::Shutdown => {
                served.as_mut().graceful_shutdown();
                served.await
            }
        },
        ended = served.as_mut() => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "connection failed");
    }
}

/// The protocol of a connection.
struct Detected {
    /// The bytes that were read to detect the protocol.
    read: Vec<u8>,
    http2: bool,
}

/// Reads until the protocol is known: the bytes are the whole HTTP/2 preface, or differ from it.
/// The caller must set a timeout, because the timers of the HTTP connection have not started yet.
async fn detect_protocol(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Detected> {
    let mut read = [0; H2_PREFACE.len()];
    let mut length = 0;
    while length < read.len() && H2_PREFACE.starts_with(&read[..length]) {
        match stream.read(&mut read[length..]).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            more => length += more,
        }
    }
    Ok(Detected { read: read[..length].to_vec(), http2: read == *H2_PREFACE })
}

/// The router for one connection. Attaches the connection's [`UnsentResponses`] to each request, so
/// that the gateway can record the response there.
#[derive(Clone)]
struct ConnectionService {
    router: HttpRouter,
    unsent: Arc<UnsentResponses>,
    permit: Arc<ConnectionPermit>,
    address: ClientAddress,
}

impl<B> Service<Request<B>> for ConnectionService
where
    B: HttpBody<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = PendingResponse;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        request.extensions_mut().insert(self.unsent.clone());
        request.extensions_mut().insert(self.address);
        if streams::is_accepted(request.headers()) {
            request.extensions_mut().insert(self.permit.clone());
        }
        self.router.respond(request.map(Body::new))
    }
}

/// The connections of each client address.
#[derive(Default)]
struct Addresses {
    limits: HashMap<ClientAddress, ConnectionLimit>,
    /// The number of addresses after the last removal.
    kept: usize,
}

impl Addresses {
    fn limit(&mut self, address: ClientAddress, max: usize) -> &ConnectionLimit {
        if self.limits.len() >= self.kept + ADDRESSES_MAX {
            self.limits.retain(|_, limit| limit.is_used());
            self.kept = self.limits.len();
        }
        self.limits.entry(address).or_insert_with(|| ConnectionLimit::new(max))
    }
}

/// Logs the panic of a connection's task. Other connections continue.
fn log_panic(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "connection closed: a request handler panicked, which is a bug");
    }
}

fn reject_connection(stream: &TcpStream) {
    tracing::debug!(
        "rejected a connection: gateway.connections_max or connections_per_address_max is reached"
    );
    // The connection is closed even if the response cannot be written.
    let _ = stream.try_write(TOO_MANY_CONNECTIONS);
}

/// Ignores errors that concern a single connection. After any other error, such as a lack of file
/// descriptors, waits before the next attempt to accept.
async fn handle_accept_error(error: &io::Error) {
    let connection_errors = [
        io::ErrorKind::ConnectionAborted,
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::ConnectionRefused,
    ];
    if !connection_errors.contains(&error.kind()) {
        tracing::warn!(%error, "cannot accept connections; retrying");
        tokio::time::sleep(ACCEPT_PAUSE).await;
    }
}
