//! The HTTP/JSON client of `demo` and `call`. It retries requests on any node, as a client of the
//! service would.

#![allow(missing_docs, reason = "some items are public only for onebox-verbs")]

mod codec;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method as HttpMethod, Request, StatusCode, header};
use http_body_util::{BodyExt, Full};
use onebox_node::outgoing_http;
use onebox_service::{Method, MethodId};
use prost::Message;
use tokio::runtime::Handle;

pub use self::codec::Codec;

/// The route that takes a stream of calls.
pub const STREAM_PATH: &str = "/onebox/v1/calls";
/// The time limit of an attempt. A node without a leader responds within this time.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(5);
/// The time limit of an attempt that can carry a large bundle.
const BUNDLE_TIME_MAX: Duration = Duration::from_secs(150);
/// The wait for a run, which must end before its attempt does.
const PREFERRED_WAIT: &str = "wait=3";
/// The time limit of a request, including all retries.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);
/// The pause after a failed attempt.
const BACKOFF: Duration = Duration::from_millis(10);
/// The pause after an overload, unless `Retry-After` has a number of seconds.
pub const OVERLOAD_BACKOFF: Duration = Duration::from_secs(1);

/// An HTTP request to the service.
#[derive(Debug, Clone)]
pub struct HttpRequest {
    pub method: HttpMethod,
    pub path: String,
    pub body: Bytes,
    /// The tenant, or `None` for the default one.
    pub tenant: Option<String>,
    /// The API key or JWT, if there is one.
    pub token: Option<String>,
}

impl HttpRequest {
    fn attempt_time_max(&self) -> Duration {
        match self.path.strip_prefix("/onebox/v1/admin/versions") {
            Some(query) if !query.is_empty() || self.body.len() > 256 << 10 => BUNDLE_TIME_MAX,
            Some(_) | None => ATTEMPT_TIME_MAX,
        }
    }

    fn media_type(&self) -> &'static str {
        let is_stream = self.path == STREAM_PATH;
        if is_stream { "application/x-ndjson" } else { "application/json" }
    }

    pub fn get(path: String) -> HttpRequest {
        let (method, body) = (HttpMethod::GET, Bytes::new());
        HttpRequest { method, path, body, tenant: None, token: None }
    }
}

/// A successful response.
#[derive(Debug)]
pub struct HttpResponse {
    pub body: Bytes,
    /// The service returned the response of an earlier attempt (`Onebox-Repeated`).
    pub is_repeated: bool,
}

/// The failure of a request.
#[derive(Debug)]
pub struct HttpError {
    pub message: String,
    /// The service returned the refusal of an earlier request with the same key.
    pub is_stored_refusal: bool,
    /// The HTTP status of a refusal.
    pub status: Option<u16>,
}

impl From<HttpError> for String {
    fn from(error: HttpError) -> String {
        error.message
    }
}

/// Sends requests to the nodes of a cluster.
#[derive(Debug, Clone)]
pub struct HttpClient {
    client: outgoing_http::HttpClient,
    /// The URLs of the nodes, without a path.
    nodes: Arc<[String]>,
    /// Selects one of several services behind the same port.
    service: Option<Arc<str>>,
    /// The headers of a webhook.
    signature: http::HeaderMap,
    /// Each request waits a few seconds for the end of its run.
    pub awaits_runs: bool,
}

/// The reason why an attempt failed.
enum Failure {
    /// The request may succeed on another node or later.
    Retry { why: String, may_have_effect: bool },
    /// The node has shed the request.
    Overloaded { why: String, retry_after: Duration },
    /// A node or a proxy has applied a limit, possibly before the key was looked up.
    Limited(String),
    /// The service refused the request.
    Refused { why: String, is_repeated: bool, status: StatusCode },
    /// Another protocol is served at the address, or HTTP has no form for the request.
    NotHttp(String),
}

impl HttpClient {
    pub fn new(nodes: Arc<[SocketAddr]>) -> HttpClient {
        HttpClient::of_urls(nodes.iter().map(|address| format!("http://{address}")).collect())
    }

    pub fn of_urls(nodes: Arc<[String]>) -> HttpClient {
        HttpClient {
            client: outgoing_http::new_client(),
            nodes,
            service: None,
            signature: http::HeaderMap::new(),
            awaits_runs: false,
        }
    }

    /// Returns a client whose first node is this one.
    pub fn beginning_at(&self, node: usize) -> HttpClient {
        let nodes = [&self.nodes[node..], &self.nodes[..node]].concat().into();
        HttpClient { nodes, ..self.clone() }
    }

    /// Returns a client for one of several services behind the same port.
    pub fn of_service(&self, name: &str) -> HttpClient {
        HttpClient { service: Some(name.into()), ..self.clone() }
    }

    /// Returns a client that sends the headers of one webhook.
    pub fn with_signature(self, signature: http::HeaderMap) -> HttpClient {
        HttpClient { signature, ..self }
    }

    /// Sends a request, starting with `node`, until a node responds. Sets `node` to the number of
    /// that node. All attempts have the same idempotency key, so the request takes effect once.
    ///
    /// # Errors
    /// Returns a description if the service refuses the request or does not respond in time.
    pub async fn send(
        &self,
        request: &HttpRequest,
        key: Option<&str>,
        node: &mut usize,
    ) -> Result<HttpResponse, String> {
        Ok(self.try_send(request, key, node).await?)
    }

    /// Like [`Self::send`], with the details of a failure.
    pub async fn try_send(
        &self,
        request: &HttpRequest,
        key: Option<&str>,
        node: &mut usize,
    ) -> Result<HttpResponse, HttpError> {
        let failed = |message| HttpError { message, is_stored_refusal: false, status: None };
        let started = Instant::now();
        let mut is_in_doubt = false;
        loop {
            let address = &self.nodes[*node % self.nodes.len()];
            let attempt = self.attempt(address, request, key);
            let outcome = tokio::time::timeout(request.attempt_time_max(), attempt).await;
            let what = format!("{} {}", request.method, request.path);
            let late =
                || format!("timeout at {address}; `cluster status` shows whether it has a leader");
            let outcome = outcome
                .unwrap_or_else(|_| Err(Failure::Retry { why: late(), may_have_effect: true }));
            let (why, pause) = match outcome {
                Ok(response) => return Ok(response),
                Err(Failure::Limited(why)) if is_in_doubt => {
                    return Err(failed(format!(
                        "{what} may have taken effect, and its retry was rejected: {why}"
                    )));
                }
                Err(Failure::Limited(why)) => {
                    return Err(failed(format!("the service refused {what}: {why}")));
                }
                Err(Failure::Refused { why, is_repeated, status }) => {
                    let message = format!("the service refused {what}: {why}");
                    return Err(HttpError {
                        message,
                        is_stored_refusal: is_repeated,
                        status: Some(status.as_u16()),
                    });
                }
                Err(Failure::NotHttp(why)) => return Err(failed(why)),
                Err(Failure::Overloaded { why, retry_after }) => (why, retry_after),
                Err(Failure::Retry { why, may_have_effect }) => {
                    is_in_doubt |= may_have_effect && request.method != HttpMethod::GET;
                    (why, BACKOFF)
                }
            };
            if pause > REQUEST_TIME_MAX.saturating_sub(started.elapsed()) {
                let seconds = REQUEST_TIME_MAX.as_secs();
                let doubt = if is_in_doubt { ", but it may have taken effect" } else { "" };
                return Err(failed(format!(
                    "no node responded to {what} within {seconds} s{doubt}; the last attempt: {why}"
                )));
            }
            *node += 1;
            tokio::time::sleep(with_jitter(pause)).await;
        }
    }

    /// Sends a request to the first node, without retries and without a time limit.
    pub async fn send_once(&self, request: &HttpRequest) -> Result<HttpResponse, String> {
        self.attempt(&self.nodes[0], request, None).await.map_err(|failure| match failure {
            Failure::Retry { why, .. }
            | Failure::Overloaded { why, .. }
            | Failure::Limited(why)
            | Failure::Refused { why, .. }
            | Failure::NotHttp(why) => why,
        })
    }

    async fn attempt(
        &self,
        address: &str,
        request: &HttpRequest,
        key: Option<&str>,
    ) -> Result<HttpResponse, Failure> {
        let failed = |error: &dyn std::error::Error, may_have_effect: bool| Failure::Retry {
            why: format!("{address}: {}", outgoing_http::root_cause(error)),
            may_have_effect,
        };
        let mut builder = Request::builder()
            .method(&request.method)
            .uri(format!("{address}{}", request.path))
            .header(header::ACCEPT, onebox_contract::dialect::STANDARD_MEDIA_TYPE)
            .header(header::CONTENT_TYPE, request.media_type());
        if let Some(service) = &self.service {
            builder = builder.header(header::HOST, format!("{service}.localhost"));
        }
        if self.awaits_runs {
            builder = builder.header("Prefer", PREFERRED_WAIT);
        }
        if let Some(headers) = builder.headers_mut() {
            headers.extend(self.signature.clone());
        }
        if let Some(key) = key {
            builder = builder.header("Idempotency-Key", key);
        }
        if let Some(tenant) = &request.tenant {
            builder = builder.header("Onebox-Tenant", tenant);
        }
        if let Some(token) = &request.token {
            builder = builder.header("Authorization", format!("Bearer {token}"));
        }
        let request = builder.body(Full::from(request.body.clone())).map_err(|error| {
            Failure::NotHttp(format!(
                "cannot send the request: {error}; the URL, the tenant and the key must be \
                 printable ASCII"
            ))
        })?;
        let response = self.client.request(request).await.map_err(|error| {
            if !is_other_protocol(&error) {
                return failed(&error, !error.is_connect());
            }
            Failure::NotHttp(format!(
                "{address}: {}; check http or https, and use the port for clients (the setting \
                 listen)",
                outgoing_http::root_cause(&error)
            ))
        })?;
        let status = response.status();
        let is_repeated = response.headers().contains_key("onebox-repeated");
        let retry_after = response.headers().get(header::RETRY_AFTER).map(|value| {
            let seconds = value.to_str().ok().and_then(|text| text.parse::<u64>().ok());
            seconds.map_or(OVERLOAD_BACKOFF, Duration::from_secs).max(BACKOFF)
        });
        let body = response.into_body().collect().await.map_err(|e| failed(&e, true))?.to_bytes();
        if status.is_success() {
            return Ok(HttpResponse { body, is_repeated });
        }
        let problem: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let foreign = || format!("{status} from {address}, which is a proxy or no node of onebox");
        let detail = problem["detail"].as_str().map_or_else(foreign, str::to_owned);
        if status == StatusCode::UNAUTHORIZED && self.signature.is_empty() {
            let why = format!("{detail}; commands read ONEBOX_TOKEN or --token");
            return Err(Failure::Refused { why, is_repeated, status });
        }
        // A bug and an exceeded limit would end each retry in the same way.
        Err(match (status.as_u16(), retry_after) {
            (429, Some(retry_after)) => Failure::Overloaded { why: detail, retry_after },
            (429, None) if !is_repeated && problem["refusal"].is_null() => Failure::Limited(detail),
            (502..=599, _) => {
                Failure::Retry { why: detail, may_have_effect: problem["code"] != "UNAVAILABLE" }
            }
            _ => Failure::Refused { why: detail, is_repeated, status },
        })
    }
}

/// Returns one to two times the pause, so that clients that fail together retry apart.
pub fn with_jitter(pause: Duration) -> Duration {
    pause * fastrand::u32(1000..2000) / 1000
}

/// Returns true if the response is not HTTP, or if the TLS handshake has failed.
fn is_other_protocol(error: &(dyn std::error::Error + 'static)) -> bool {
    // The source of an I/O error is the source of its content, and not that content.
    let content = error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref);
    error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_parse)
        || error.is::<tokio_rustls::rustls::Error>()
        || content.is_some_and(|content| is_other_protocol(content))
        || error.source().is_some_and(is_other_protocol)
}

/// A typed client of the service, for the code of a [`Load`](crate::load::Load).
#[derive(Debug)]
pub struct ServiceClient {
    #[doc(hidden)]
    pub codec: Codec,
    #[doc(hidden)]
    pub client: HttpClient,
    /// Runs the blocking calls.
    #[doc(hidden)]
    pub runtime: Handle,
}

impl ServiceClient {
    /// Sends a request over HTTP and waits for the response. Retries while no node responds.
    ///
    /// # Errors
    /// Returns a description if the service refuses the request or does not respond in time.
    pub fn call<M: Method>(&self, request: &M::Request) -> Result<M::Response, String> {
        let response = self.call_encoded(M::ID, M::NAME, &request.encode_to_vec())?;
        M::Response::decode(&response[..])
            .map_err(|error| format!("the response of {} does not decode: {error}", M::NAME))
    }

    /// The part of [`call`](Self::call) that does not depend on the types of the method. Otherwise
    /// each service would compile the HTTP client again.
    fn call_encoded(&self, id: MethodId, name: &str, request: &[u8]) -> Result<Vec<u8>, String> {
        /// Distinguishes the keys of threads that read the same time.
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let call = CALLS.fetch_add(1, Ordering::Relaxed);
        let request = self.codec.request(id, request)?;
        // Without a key, a retry after a lost response would execute the request again.
        let key = format!("{name}-{call}-{:?}", std::time::SystemTime::now());
        let key = (!self.codec.0.schema.info(id).read_only).then_some(&*key);
        let response = self.runtime.block_on(self.client.send(&request, key, &mut 0))?;
        self.codec.response(id, &response.body)
    }
}

/// Encodes a value for a URL.
pub fn percent_encoded(value: &str) -> String {
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let encode = |byte| match is_safe(byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    value.bytes().map(encode).collect()
}
