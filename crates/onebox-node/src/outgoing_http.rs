//! The HTTP requests that a node sends: to webhooks, outside endpoints and other services.
//!
//! Each request has a time limit, and each response a size limit. Redirects are not followed.

mod call;
mod call_response;
mod endpoints;
pub(crate) mod known_fields;
mod oauth;
mod proxy;
mod reason;
mod webhook;

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use http::request::Builder;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{ConfigBuilderExt, HttpsConnector};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use onebox_client::NodeChoice;
pub use onebox_gateway::keep_declared;
use onebox_gateway::{PROTOBUF, READ_EVENTS_PATH, RECEIVE_PATH};
use onebox_service::delivery::{
    COMMAND_BYTES_MAX, DeliveryResponse, EventsPage, MessageBatch, ReadEvents,
};
use onebox_service::{Address, Code, Reason, Refusal};
use prost::Message;
use prost::bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};

pub use self::proxy::{ProxyConnector, ProxyUse};
pub use self::webhook::new_secret;
use crate::PerSchema;
use crate::settings::Settings;

/// The time limit of a request to another service. It includes the wait for events.
const SERVICE_TIME_MAX: Duration = Duration::from_secs(6);

/// Opens the connections of an [`HttpClient`].
pub type Connector = HttpsConnector<ProxyConnector>;
/// A client for `http` and `https` URLs.
pub type HttpClient = Client<Connector, Full<Bytes>>;

/// The HTTP client of a node.
pub(crate) struct OutgoingHttp {
    /// Created at the first request, because reading the system's certificates takes a while.
    client: OnceLock<HttpClient>,
    /// Keeps no connections, for calls that are sent at most once. A server can close an idle
    /// connection just as a request begins, and the outcome of that request is unknown.
    single_use_client: OnceLock<HttpClient>,
    services: BTreeMap<String, RemoteService>,
    endpoints: BTreeMap<String, endpoints::Endpoint>,
    /// The types of the responses to outside calls.
    descriptors: PerSchema<prost_reflect::DescriptorPool>,
    webhook_timeout: Duration,
    /// Limits the bodies of webhooks that are read in the background.
    unread_bodies: Arc<Semaphore>,
}

struct RemoteService {
    urls: Vec<String>,
    token: Option<String>,
    choice: NodeChoice,
}

impl OutgoingHttp {
    /// # Errors
    /// A setting of the services or the endpoints is invalid.
    pub(crate) fn new(settings: &Settings) -> Result<OutgoingHttp, String> {
        let mut nodes: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, url) in pairs(&settings.services) {
            let is_http = |uri: Uri| matches!(uri.scheme_str(), Some("http" | "https"));
            if !url.parse().is_ok_and(is_http) {
                return Err(format!(
                    "the setting services has no valid URL for {name:?}; write each node like \
                     ledger=https://10.0.0.7:8080"
                ));
            }
            nodes.entry(name.to_owned()).or_default().push(url.trim_end_matches('/').to_owned());
        }
        let mut services = BTreeMap::from_iter(nodes.into_iter().map(|(name, urls)| {
            (name, RemoteService { choice: NodeChoice::among(urls.len()), urls, token: None })
        }));
        for (name, token) in pairs(&settings.service_tokens) {
            let service = services.get_mut(name).ok_or(
                "the setting service_tokens must contain NAME=TOKEN, with names from the setting \
                 services",
            )?;
            service.token = Some(token.to_owned());
        }
        let webhook_timeout = Duration::from_millis(settings.webhook_timeout_ms);
        let unread_bodies = Arc::new(Semaphore::new(webhook::UNREAD_BODIES_MAX));
        Ok(OutgoingHttp {
            client: OnceLock::new(),
            single_use_client: OnceLock::new(),
            endpoints: endpoints::read(settings)?,
            descriptors: PerSchema::default(),
            services,
            webhook_timeout,
            unread_bodies,
        })
    }

    pub(crate) async fn send_messages(
        &self,
        to: &Address,
        batch: &MessageBatch,
    ) -> Result<DeliveryResponse, Refusal> {
        let body = self.call(to, RECEIVE_PATH, batch.encode_to_vec()).await?;
        let response = DeliveryResponse::decode(body).ok();
        let fits = |it: &DeliveryResponse| it.receipts.is_empty() == batch.messages.is_empty();
        response.filter(fits).ok_or_else(|| not_a_service(to))
    }

    pub(crate) async fn read_events(
        &self,
        from: &Address,
        read: &ReadEvents,
    ) -> Result<EventsPage, Refusal> {
        let body = self.call(from, READ_EVENTS_PATH, read.encode_to_vec()).await?;
        // An empty body, for example of a proxy, would otherwise reset the position.
        let page = EventsPage::decode(body).ok().filter(|page| !page.next.is_empty());
        page.ok_or_else(|| not_a_service(from))
    }

    /// Sends a request to one node of a service. If that node fails, the next request uses another.
    async fn call(&self, to: &Address, path: &str, body: Vec<u8>) -> Result<Bytes, Refusal> {
        let Address { service: name, tenant } = to;
        let Some(service) = self.services.get(name) else {
            let message = format!(
                "{name} does not run in this process, and the setting services has no URL for it"
            );
            return Err(Refusal::platform(Code::Unavailable, message));
        };
        let current = service.choice.current();
        let mut request = Request::post(format!("{}{path}", service.urls[current]))
            .header(header::CONTENT_TYPE, PROTOBUF)
            .header("onebox-tenant", tenant);
        if let Some(token) = &service.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let unavailable = |error| Refusal::platform(Code::Unavailable, format!("{name}: {error}"));
        let result = match self.send(request, body.into(), SERVICE_TIME_MAX).await {
            Ok((StatusCode::OK, Ok(body))) => Ok(body),
            Ok((status, Ok(body))) if is_temporary(status) => {
                Err(unavailable(refusal_of(status, &body).message))
            }
            Ok((status, Ok(body))) => Err(refusal_of(status, &body)),
            Ok((_, Err(error))) | Err(error) => Err(unavailable(error)),
        };
        service.choice.complete(current, &result);
        result
    }

    /// Returns the status of the response, and its body if that is complete.
    pub(crate) async fn send(
        &self,
        request: Builder,
        body: Bytes,
        timeout: Duration,
    ) -> Result<(StatusCode, Result<Bytes, String>), String> {
        let deadline = Instant::now() + timeout;
        let late = |_| no_response(timeout);
        let response = timeout_at(deadline, self.request(request, body)).await.map_err(late)??;
        let status = response.status();
        let body = Limited::new(response.into_body(), COMMAND_BYTES_MAX).collect();
        let body = timeout_at(deadline, body).await.map_err(late);
        let body = body.and_then(|body| body.map_err(|error| root_cause(&*error)));
        Ok((status, body.map(|body| body.to_bytes())))
    }

    /// Returns the response as soon as its headers have arrived.
    async fn request(&self, request: Builder, body: Bytes) -> Result<Response<Body>, String> {
        let response = self.client.get_or_init(new_client).request(with_body(request, body)?).await;
        Ok(response.map_err(|error| root_cause(&error))?.map(Body::new))
    }
}

fn with_body(request: Builder, body: Bytes) -> Result<Request<Full<Bytes>>, String> {
    let mut request = request.body(Full::new(body)).map_err(|error| root_cause(&error))?;
    let agent = HeaderValue::from_static("onebox");
    request.headers_mut().entry(header::USER_AGENT).or_insert(agent);
    Ok(request)
}

fn no_response(timeout: Duration) -> String {
    format!("no response within {} ms", timeout.as_millis())
}

/// Returns true for the statuses of a server that is down or overloaded.
pub(crate) fn is_temporary(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 502..=504)
}

/// Splits a setting of the form `NAME=VALUE,NAME=VALUE`.
pub(crate) fn pairs(setting: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = onebox_input::list(setting).map(|item| item.split_once('=').unwrap_or((item, "")));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}

/// Returns a client that trusts the authorities of the system, or those in `SSL_CERT_FILE`.
pub fn new_client() -> HttpClient {
    client_with(new_connector())
}

fn new_single_use_client() -> HttpClient {
    Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(new_connector())
}

pub(crate) fn client_with(connector: Connector) -> HttpClient {
    Client::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector)
}

/// Reads the certificates of the system, which takes a while.
pub(crate) fn new_connector() -> Connector {
    connector_offering(Vec::new())
}

/// Begins the configuration of a client of TLS.
pub fn tls_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(onebox_gateway::crypto_provider().into())
        .with_safe_default_protocol_versions()
        .expect("the provider has algorithms for these versions")
}

/// Returns a connector that offers these protocols in the TLS handshake (ALPN).
pub fn connector_offering(protocols: Vec<Vec<u8>>) -> Connector {
    let tls = tls_builder().with_native_roots().unwrap_or_else(|error| {
        tracing::warn!(%error, "requests to https URLs fail; install the system's certificates");
        tls_builder().with_root_certificates(RootCertStore::empty())
    });
    let mut tls = tls.with_no_client_auth();
    tls.alpn_protocols = protocols;
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    HttpsConnector::from((ProxyConnector(tcp), tls))
}

/// Returns the text of the innermost error. The outer errors of the client omit the reason.
pub fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

fn refusal_of(status: StatusCode, body: &[u8]) -> Refusal {
    let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let code = Code::ALL.into_iter().find(|code| problem["code"] == code.name());
    let detail = problem["detail"].as_str().map_or_else(|| status.to_string(), str::to_owned);
    match problem["reason"].as_str().and_then(Reason::from_name) {
        Some(reason) => reason.refusal(detail),
        None => Refusal::platform(code.unwrap_or(Code::Unavailable), detail),
    }
}

fn not_a_service(address: &Address) -> Refusal {
    let name = &address.service;
    let message = format!("the response of {name} is invalid; check the setting services");
    Refusal::platform(Code::Unavailable, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_service_names_its_reason() {
        let reason = |members: &str| {
            let body = format!(r#"{{"code":"NOT_FOUND",{members}}}"#);
            Reason::of(&refusal_of(StatusCode::NOT_FOUND, body.as_bytes()))
        };
        assert_eq!(reason(r#""reason":"TENANT_MISSING""#), Some(Reason::TenantMissing));
        assert_eq!(reason(r#""detail":"there is no tenant a""#), None);
        assert_eq!(reason(r#""reason":"OF_A_LATER_RELEASE""#), None);
    }
}
