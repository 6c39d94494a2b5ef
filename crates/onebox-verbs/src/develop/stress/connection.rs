//! The HTTP/2 client of `stress`. Calls use gRPC, because a workload creates encoded requests, and
//! because not every method has an HTTP route.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode, header, request};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use onebox_node::outgoing_http::{Connector, HttpClient, connector_offering, root_cause};
use onebox_service::{Code, MethodId, Outcome, Refusal, Schema};
use prost::Message;

/// The time limit of a request. It exceeds the default deadline of a node.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(15);
/// The compression byte and the length before a gRPC message.
const PREFIX_BYTES: usize = 5;

/// The decision of the service, or the error that prevented a decision.
pub(super) type CallResult = Result<Outcome<Vec<u8>>, Refusal>;

/// One socket to each node. Clones share the sockets.
#[derive(Clone)]
pub(super) struct Connection {
    schema: &'static Schema,
    token: Option<String>,
    connector: Connector,
    client: HttpClient,
}

fn client(connector: &Connector) -> HttpClient {
    Client::builder(TokioExecutor::new()).http2_only(true).build(connector.clone())
}

impl Connection {
    pub(super) fn new(schema: &'static Schema, token: Option<String>) -> Connection {
        let connector = connector_offering(vec![b"h2".to_vec()]);
        Connection { schema, token, client: client(&connector), connector }
    }

    pub(super) fn with_own_sockets(self) -> Connection {
        Connection { client: client(&self.connector), ..self }
    }

    /// Creates a tenant. Fails if the tenant exists.
    pub(super) async fn create_tenant(&self, url: &str, name: &str) -> Result<(), String> {
        let request = Request::post(format!("{url}/onebox/v1/tenants"))
            .header(header::CONTENT_TYPE, "application/json");
        let body = serde_json::json!({ "name": name }).to_string();
        let why = match self.send(request, body.into()).await {
            Ok(response) if response.status() == StatusCode::CREATED => return Ok(()),
            Ok(response) => String::from_utf8_lossy(response.body()).into_owned(),
            Err(why) => why,
        };
        Err(format!("cannot create the tenant {name} at {url}: {why}; check --at and --token"))
    }

    /// Returns the size of a node's data. A gateway node has no data.
    pub(super) async fn disk_bytes(&self, url: &str) -> Option<u64> {
        let response = self.send(Request::get(format!("{url}/metrics")), Vec::new()).await.ok()?;
        let lines = str::from_utf8(response.body()).ok()?.lines();
        lines
            .filter_map(|line| line.strip_prefix("onebox_disk_bytes{")?.rsplit(' ').next())
            .filter_map(|bytes| bytes.parse().ok())
            .reduce(u64::saturating_add)
    }

    pub(super) async fn call(
        &self,
        url: &str,
        tenant: &str,
        method: MethodId,
        body: &[u8],
    ) -> CallResult {
        let (service, method) = (self.schema.service, self.schema.info(method).name);
        let request = Request::post(format!("{url}/{service}/{method}"))
            .header(header::CONTENT_TYPE, "application/grpc")
            .header(header::TE, "trailers")
            .header("onebox-tenant", tenant);
        let frame = [&[0][..], &(body.len() as u32).to_be_bytes(), body].concat();
        let failed = |why: String| Refusal::platform(Code::Unknown, format!("{url}: {why}"));
        let response = self.send(request, frame).await.map_err(failed)?;
        let message = response.body().get(PREFIX_BYTES..);
        match (tonic::Status::from_header_map(response.headers()), message) {
            (Some(status), _) if status.code() != tonic::Code::Ok => self.classify(&status),
            (Some(_), Some(message)) => Ok(Ok(message.to_vec())),
            _ => Err(failed(format!("{} without a gRPC response", response.status()))),
        }
    }

    /// Distinguishes the refusals that a workload provokes from errors.
    fn classify(&self, status: &tonic::Status) -> CallResult {
        let code = Code::ALL.into_iter().find(|code| *code as i32 == status.code() as i32);
        let refusal = Refusal::platform(code.unwrap_or(Code::Unknown), status.message());
        for detail in tonic_types::Status::decode(status.details()).unwrap_or_default().details {
            let name = detail.type_url.rsplit('/').next().unwrap_or_default();
            if let Some(known) = self.schema.refusals.iter().find(|known| known.name == name) {
                return Ok(Err(Refusal { kind: known.name, detail: detail.value, ..refusal }));
            }
            if name == "google.rpc.RetryInfo" {
                return Err(refusal);
            }
        }
        match refusal.code {
            Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::ResourceExhausted
            | Code::FailedPrecondition
            | Code::Aborted
            | Code::OutOfRange => Ok(Err(refusal)),
            Code::Unknown
            | Code::DeadlineExceeded
            | Code::PermissionDenied
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
            | Code::Unauthenticated => Err(refusal),
        }
    }

    /// Returns the whole response, with its trailers among its headers.
    async fn send(
        &self,
        mut request: request::Builder,
        body: Vec<u8>,
    ) -> Result<Response<Bytes>, String> {
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        let exchange = async {
            let response = self.client.request(request.body(Full::from(body))?).await?;
            let (mut parts, body) = response.into_parts();
            let body = body.collect().await?;
            parts.headers.extend(body.trailers().cloned().unwrap_or_default());
            Ok::<_, Box<dyn Error>>(Response::from_parts(parts, body.to_bytes()))
        };
        let response = tokio::time::timeout(REQUEST_TIME_MAX, exchange).await;
        let response = response.map_err(|_| "no response before the timeout")?;
        response.map_err(|error| root_cause(&*error))
    }
}
