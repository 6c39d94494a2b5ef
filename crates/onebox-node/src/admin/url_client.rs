//! Calls the operations of the admin API at a URL, and gives each failure its kind.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use http::{Request, StatusCode, Uri, header};
use http_body_util::{BodyExt, Full, Limited};
use onebox_admin::{Declaration, Operation, RunsOn};
use onebox_service::{Code, Refusal};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use prost::bytes::Bytes;
use serde_json::{Value, json};

use super::OperationError::{self, Refused, Unavailable, Unconfirmed};
use super::UrlAccess;
use super::address::{Address, Route};
use crate::outgoing_http::{Connector, HttpClient, client_with, new_connector, root_cause};
use crate::partitions::node_report::name;

/// The largest response: the largest packet that a node sends, in base64.
const RESPONSE_BYTES_MAX: usize = 384 << 20;
/// The time limit of an exchange with one node. The node at the URL ends its own wait earlier.
const EXCHANGE_TIME_MAX: Duration = Duration::from_secs(60);
/// The time limit of an operation that may command each partition.
const OPERATION_TIME_MAX: Duration = Duration::from_secs(600);
/// The pause after a node has rejected a request as overload.
const OVERLOAD_PAUSE: Duration = Duration::from_millis(250);
/// The advice after a response that no node of this release sends.
pub(super) const NOT_A_NODE: &str = "check that the URL belongs to a data node or a gateway node of \
                                     this service";

/// Each command creates many clients, because a client belongs to one async runtime.
static CONNECTOR: LazyLock<Connector> = LazyLock::new(new_connector);

/// A client of one URL.
pub(super) struct UrlClient {
    http: HttpClient,
    url: Arc<str>,
    access: Arc<UrlAccess>,
    /// The node that an operation of one replica concerns.
    pub(super) node: Option<u64>,
}

impl UrlClient {
    /// Returns `None` for a peer address and for a data directory.
    pub(super) fn of(address: &Address) -> Option<UrlClient> {
        let Route::Url { url, access, node } = address.0.clone() else { return None };
        Some(UrlClient { http: client_with(CONNECTOR.clone()), url, access, node })
    }

    /// Calls an operation. Returns `None` after status 404, which had no effect: the node may run
    /// a release without the route.
    pub(super) async fn call<O: Operation>(
        &self,
        _: O,
        tenant: &str,
        request: &O::Request,
    ) -> Result<Option<O::Response>, OperationError> {
        let response = self.exchange(O::DECLARATION, tenant, json!(request)).await;
        let decode = |body: Bytes| {
            let invalid = |_| Unconfirmed(format!("the response is invalid; {NOT_A_NODE}"));
            serde_json::from_slice(&body).map_err(invalid)
        };
        let result = response.and_then(|body| body.map(decode).transpose());
        result.map_err(|error| if O::DECLARATION.is_command() { error } else { error.of_read() })
    }

    async fn exchange(
        &self,
        operation: &Declaration,
        tenant: &str,
        request: Value,
    ) -> Result<Option<Bytes>, OperationError> {
        let is_single = matches!(operation.runs_on, RunsOn::NamedReplica | RunsOn::ThisNode);
        let time_max = if is_single { EXCHANGE_TIME_MAX } else { OPERATION_TIME_MAX };
        let attempts = tokio::time::timeout(time_max, async {
            loop {
                let (status, body) = self.send(self.encode(operation, tenant, &request)?).await?;
                if status == StatusCode::OK || status == StatusCode::NOT_FOUND {
                    return Ok((status == StatusCode::OK).then_some(body));
                }
                let problem: Value = serde_json::from_slice(&body).unwrap_or_default();
                let is_of_proxy = problem["code"].is_null();
                if status != StatusCode::TOO_MANY_REQUESTS
                    || !(is_of_proxy || problem["reason"] == "OVERLOADED")
                {
                    return Err(failure(status, &problem));
                }
                tokio::time::sleep(OVERLOAD_PAUSE).await;
            }
        });
        attempts.await.map_err(|_| Unconfirmed("no response before the timeout".to_owned()))?
    }

    fn encode(
        &self,
        operation: &Declaration,
        tenant: &str,
        fields: &Value,
    ) -> Result<Request<Full<Bytes>>, OperationError> {
        let mut fields = onebox_admin::to_text(fields);
        fields.retain(|_, text| !text.is_empty());
        if let (RunsOn::NamedReplica, Some(node)) = (operation.runs_on, self.node) {
            fields.insert("node".to_owned(), name(node));
        }
        let url = format!("{}{}", self.url, operation.path);
        let (mut request, body) = if operation.is_command() {
            let request = Request::post(url).header(header::CONTENT_TYPE, "application/json");
            (request, json!(fields).to_string())
        } else {
            let pair = |(name, text): (&String, &String)| {
                format!("{name}={}", utf8_percent_encode(text, NON_ALPHANUMERIC))
            };
            let query = Vec::from_iter(fields.iter().map(pair)).join("&");
            (Request::get(format!("{url}?{query}")), String::new())
        };
        if let Some(token) = &self.access.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {token}"));
        }
        if operation.reads_tenant_header() {
            let name = onebox_gateway::check_tenant_name(tenant);
            name.map_err(|why| Refused(Refusal::platform(Code::InvalidArgument, why)))?;
            request = request.header("onebox-tenant", tenant);
        }
        // Any other host may name the service itself, and a proxy may need it.
        if let Some(service) = self.access.service.as_ref().filter(|_| is_anonymous(&self.url)) {
            request = request.header(header::HOST, format!("{service}.localhost"));
        }
        let request = request.body(Full::new(body.into()));
        request.map_err(|_| OperationError::rejected("the token contains invalid characters"))
    }

    async fn send(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<(StatusCode, Bytes), OperationError> {
        let response = self.http.request(request).await.map_err(|error| {
            let message = format!(
                "{}; check that a node runs there, and that --at or ONEBOX_URL has its port for \
                 clients and the right one of http and https. A peer address has no scheme",
                root_cause(&error)
            );
            if error.is_connect() { Unavailable(message) } else { Unconfirmed(message) }
        })?;
        let status = response.status();
        let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
        Ok((status, body.map_err(|error| Unconfirmed(root_cause(&*error)))?.to_bytes()))
    }
}

/// Converts the error of a node or of a proxy, and adds the remedy.
fn failure(status: StatusCode, problem: &Value) -> OperationError {
    let detail = problem["detail"].as_str();
    let advice = match status {
        StatusCode::UNAUTHORIZED => {
            "; set ONEBOX_TOKEN or --token to the token of an administrator; `keys create NAME \
             --role admin --at DIR` creates the first one on the machine of a node"
        }
        StatusCode::FORBIDDEN => "; check ONEBOX_TOKEN or --token, and the host in the URL",
        StatusCode::PAYLOAD_TOO_LARGE => "; raise gateway.body_bytes_max, or name a peer address",
        _ if status.is_redirection() => "; name the URL to which the server redirects",
        _ if detail.is_none() => &format!("; {NOT_A_NODE}"),
        _ => "",
    };
    let message = detail.map_or_else(|| status.to_string(), str::to_owned) + advice;
    match Code::ALL.into_iter().find(|code| problem["code"] == code.name()) {
        Some(Code::Unavailable) => Unavailable(message),
        Some(Code::Unknown | Code::DeadlineExceeded | Code::Internal) => Unconfirmed(message),
        Some(code) => Refused(Refusal::platform(code, message)),
        // A proxy may have passed the request on before it failed.
        None if status.is_server_error() => Unconfirmed(message),
        None => OperationError::rejected(message),
    }
}

/// Returns true if the host of a URL cannot contain the name of a service.
fn is_anonymous(url: &str) -> bool {
    let is_anonymous =
        |host: &str| host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    url.parse().is_ok_and(|uri: Uri| uri.host().is_some_and(is_anonymous))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_that_may_have_had_an_effect_is_unconfirmed() {
        let kind = |status, code: &str| {
            let problem = json!({ "code": Some(code).filter(|it| !it.is_empty()) });
            failure(StatusCode::from_u16(status).unwrap(), &problem).into_refusal().code
        };
        assert_eq!(kind(503, "UNAVAILABLE"), Code::Unavailable);
        assert_eq!(kind(400, "INVALID_ARGUMENT"), Code::InvalidArgument);
        assert_eq!(kind(403, ""), Code::FailedPrecondition);
        for (status, code) in [(500, "INTERNAL"), (504, "UNKNOWN"), (502, ""), (503, "")] {
            assert_eq!(kind(status, code), Code::Unknown, "{status} {code}");
        }
    }
}
