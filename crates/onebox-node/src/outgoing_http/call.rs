//! Makes one attempt of an outside call, and converts the JSON of its response.
//!
//! Invariant: the token of the endpoint leaves this file only in the request. The dispatcher decides
//! what a status means.

use std::time::{Duration, SystemTime};

use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use onebox_replica::capabilities::deliveries::dispatcher::{Answer, Completion};
use onebox_service::Schema;
use onebox_service::outside_call::EndpointCalled;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use serde_json::Value;
use tokio::time::timeout;

use super::endpoints::{Endpoint, KEY};
use super::webhook::retry_after;
use super::{OutgoingHttp, known_fields, no_response, root_cause};
use crate::machine::clocks::micros;

/// Bytes of the body with which an outside endpoint responds.
const CALL_RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// A shorter token could be a part of any response, so it is not removed from responses.
const HIDDEN_TOKEN_BYTES_MIN: usize = 12;

impl OutgoingHttp {
    /// Returns the name and the concurrency of each endpoint.
    pub(crate) fn call_limits(&self) -> impl Iterator<Item = (&str, usize)> {
        self.endpoints.iter().map(|(name, endpoint)| (&name[..], endpoint.concurrency))
    }

    /// Sends a call once. `left` is the time until its deadline. `schema` returns the schema that
    /// is active in its partition, which a push can change before the response arrives.
    pub(crate) async fn call_endpoint(
        &self,
        schema: impl Fn() -> Result<&'static Schema, String>,
        is_pushed: bool,
        call: EndpointCalled,
        left: Duration,
    ) -> Completion {
        let attempt = async {
            let endpoint = self.endpoints.get(&call.endpoint).ok_or_else(|| {
                format!(
                    "the endpoint has no URL; add {}=URL to the setting endpoints",
                    call.endpoint
                )
            })?;
            let name = call.http.returns.clone();
            let returns = || {
                let decode =
                    |it: &Schema| DescriptorPool::decode(it.descriptors).unwrap_or_default();
                let found = self.descriptors.get(schema()?, decode).get_message_by_name(&name);
                found.ok_or_else(|| format!("this build lacks {name}"))
            };
            returns()?;
            let _slot = endpoint.slots.acquire().await;
            let answer =
                timeout(endpoint.timeout, self.exchange(endpoint, call, returns, is_pushed)).await;
            answer.map_err(|_| no_response(endpoint.timeout))?
        };
        let answer = timeout(left, attempt).await.unwrap_or_else(|_| Err(no_response(left)));
        answer.map_or_else(Completion::failed, Completion::Answered)
    }

    async fn exchange(
        &self,
        endpoint: &Endpoint,
        EndpointCalled { http, key, .. }: EndpointCalled,
        returns: impl Fn() -> Result<MessageDescriptor, String>,
        is_pushed: bool,
    ) -> Result<Answer, String> {
        // The slash ends the host, whatever the path is.
        let url = format!("{}/{}", endpoint.url, http.path.trim_start_matches('/'));
        let mut request = Request::builder().method(&http.verb[..]).uri(url);
        let mut defaults = vec![
            (header::ACCEPT, "application/json".to_owned()),
            // Without this header, HTTP allows the server any compression.
            (header::ACCEPT_ENCODING, "identity".to_owned()),
        ];
        if !http.content_type.is_empty() {
            defaults.push((header::CONTENT_TYPE, http.content_type));
            // The client omits a length of 0, which some servers require.
            defaults.push((header::CONTENT_LENGTH, http.body.len().to_string()));
        }
        defaults.retain(|(name, _)| endpoint.headers.iter().all(|(own, _)| own != name));
        for (name, value) in defaults.iter().chain(&endpoint.headers) {
            let mut value =
                HeaderValue::try_from(value.replace(KEY, &key)).map_err(|it| it.to_string())?;
            value.set_sensitive(true);
            request = request.header(name, value);
        }
        let response = self.request(request, http.body.into()).await;
        let (head, body) = response.map_err(with_advice)?.into_parts();
        let text = match Limited::new(body, CALL_RESPONSE_BYTES_MAX).collect().await {
            // An error page can have any character set, and is still the best reason.
            Ok(body) if !head.status.is_success() => {
                Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned())
            }
            Ok(body) => String::from_utf8(body.to_bytes().into())
                .map_err(|_| "the body is not UTF-8".to_owned()),
            Err(error) if error.is::<LengthLimitError>() => {
                Err(format!("the body exceeds {CALL_RESPONSE_BYTES_MAX} bytes"))
            }
            Err(error) => return Err(root_cause(&*error)),
        };
        let text = text.map(|text| without_token(text, endpoint));
        let body = match head.status {
            StatusCode::NO_CONTENT => Ok(Vec::new()),
            status if status.is_success() => {
                let returns = returns()?;
                let response = match returns.fields().len() {
                    0 => Ok(Vec::new()),
                    _ => text.and_then(|text| response_of(&text, &returns)),
                };
                response.map(|it| if is_pushed { known_fields::marked(it, returns) } else { it })
            }
            // Such a body often quotes a part of the token.
            StatusCode::UNAUTHORIZED => Err("(check the setting endpoint_tokens)".to_owned()),
            status if status.is_redirection() => Err("(redirects are not followed)".to_owned()),
            _ => text.and_then(Err),
        };
        let retry_after = retry_after(&head.headers, SystemTime::now()).map_or(0, micros);
        Ok(Answer { status: head.status.as_u16(), body, retry_after })
    }
}

/// Adds the remedy to those errors of rustls that are only a name.
fn with_advice(error: String) -> String {
    let remedies = [
        ("UnknownIssuer", "; add its authority to the system's certificates, or to SSL_CERT_FILE"),
        ("CaUsedAsEndEntity", "; the server needs a certificate with CA:FALSE"),
        ("InvalidContentType", "; check that the endpoint's port uses TLS"),
    ];
    let found = remedies.into_iter().find(|(name, _)| error.contains(name));
    error + found.map_or("", |(_, remedy)| remedy)
}

fn without_token(text: String, endpoint: &Endpoint) -> String {
    let token = endpoint.token.as_ref().filter(|token| token.len() >= HIDDEN_TOKEN_BYTES_MIN);
    let Some(token) = token else { return text };
    // JSON can escape any character of the token.
    let json = text.contains('\\').then(|| serde_json::from_str::<Value>(&text).ok()).flatten();
    json.map_or(text, |json| json.to_string()).replace(token, "[token]")
}

fn response_of(text: &str, returns: &MessageDescriptor) -> Result<Vec<u8>, String> {
    let invalid = |error: serde_json::Error| format!("the body is no {}: {error}", returns.name());
    let mut json: Value =
        serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(invalid)?;
    // A message cannot be a list, so its only field receives the list. Go writes no items as null.
    if let [field] = &Vec::from_iter(returns.fields())[..]
        && field.is_list()
        && (json.is_array() || json.is_null())
    {
        json = Value::from_iter([(field.name(), json)]);
    }
    onebox_gateway::keep_known(returns, &mut json);
    let mut track = serde_path_to_error::Track::new();
    let json = serde_path_to_error::Deserializer::new(json, &mut track);
    let response = DynamicMessage::deserialize(returns.clone(), json).map_err(invalid);
    response.map(|it| it.encode_to_vec()).map_err(|error| match track.path() {
        path if path.iter().len() == 0 => error,
        path => format!("{error}, in the field {path}"),
    })
}
