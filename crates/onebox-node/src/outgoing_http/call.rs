//! Makes one attempt of an outside call.
//!
//! Invariant: a failure counts as unsent only if the request has never had a connection.

use std::time::{Duration, SystemTime};

use http::{HeaderMap, HeaderName, HeaderValue, Request, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::connect::{CaptureConnection, capture_connection};
use onebox_replica::capabilities::deliveries::dispatcher::{Completion, Failure, FailureKind};
use onebox_service::Schema;
use onebox_service::outside_call::EndpointCalled;
use prost::bytes::Bytes;
use prost_reflect::DescriptorPool;
use tokio::time::timeout;

use super::call_response::{CALL_RESPONSE_BYTES_MAX, CallResponse};
use super::endpoints::{Endpoint, KEY, TOKEN};
use super::webhook::retry_after;
use super::{
    OutgoingHttp, known_fields, new_client, new_single_use_client, no_response, root_cause,
    with_body,
};
use crate::machine::clocks::micros;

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
        let find = |name: &str| {
            let decode = |it: &Schema| DescriptorPool::decode(it.descriptors).unwrap_or_default();
            let found = self.descriptors.get(schema()?, decode).get_message_by_name(name);
            found.ok_or_else(|| format!("this build lacks {name}"))
        };
        let mut connection = None;
        let attempt = async {
            let endpoint = self.endpoints.get(&call.endpoint).ok_or_else(|| {
                format!(
                    "the endpoint has no URL; add {}=URL to the setting endpoints",
                    call.endpoint
                )
            })?;
            find(&call.http.returns)?;
            let _slot = endpoint.slots.acquire().await;
            let response = self.exchange(endpoint, &call, &mut connection).await?;
            let returns = find(&call.http.returns)?;
            let mut answer = response.answer(&call.http, &returns, || find(&call.http.error).ok());
            if is_pushed && response.status != StatusCode::NO_CONTENT {
                answer.body = answer.body.map(|body| known_fields::marked(body, returns));
            }
            answer.retry_after =
                retry_after(&response.headers, SystemTime::now()).map_or(0, micros);
            Ok(Completion::Answered(answer))
        };
        let result = timeout(left, attempt).await.unwrap_or_else(|_| Err(no_response(left)));
        result.unwrap_or_else(|error| {
            let may_be_sent = connection.is_some_and(|it| it.connection_metadata().is_some());
            let kind = if may_be_sent { FailureKind::Temporary } else { FailureKind::Unsent };
            Completion::Failed(Failure::new(kind, with_advice(error)))
        })
    }

    async fn exchange(
        &self,
        endpoint: &Endpoint,
        call: &EndpointCalled,
        connection: &mut Option<CaptureConnection>,
    ) -> Result<CallResponse, String> {
        let secret = endpoint.token.clone().unwrap_or_default();
        let token = match &endpoint.oauth {
            Some(oauth) => oauth.token(self, &secret, endpoint.timeout).await?,
            None => secret.clone(),
        };
        let mut request = request_of(endpoint, call, &token)?;
        *connection = Some(capture_connection(&mut request));
        let client = match call.http.at_most_once {
            true => self.single_use_client.get_or_init(new_single_use_client),
            false => self.client.get_or_init(new_client),
        };
        let receive = async {
            let response = client.request(request).await.map_err(|error| root_cause(&error))?;
            let (head, mut frames) = response.into_parts();
            if let Some(oauth) = &endpoint.oauth
                && head.status == StatusCode::UNAUTHORIZED
            {
                oauth.discard(&token);
            }
            let mut body = Vec::new();
            while body.len() <= CALL_RESPONSE_BYTES_MAX
                && let Some(frame) = frames.frame().await
            {
                let frame = frame.map_err(|error| root_cause(&error))?;
                body.extend_from_slice(&frame.into_data().unwrap_or_default());
            }
            let secrets = [token, secret];
            Ok(CallResponse { status: head.status, headers: head.headers, body, secrets })
        };
        timeout(endpoint.timeout, receive).await.map_err(|_| no_response(endpoint.timeout))?
    }
}

/// The headers of the call replace those of the settings, except for the token and the key.
fn request_of(
    endpoint: &Endpoint,
    EndpointCalled { http, key, .. }: &EndpointCalled,
    token: &str,
) -> Result<Request<Full<Bytes>>, String> {
    let mut defaults = vec![
        (header::ACCEPT, "application/json".to_owned()),
        // Without this header, HTTP allows the server any compression.
        (header::ACCEPT_ENCODING, "identity".to_owned()),
    ];
    if !http.content_type.is_empty() {
        defaults.push((header::CONTENT_TYPE, http.content_type.clone()));
        // The client omits a length of 0, which some servers require.
        defaults.push((header::CONTENT_LENGTH, http.body.len().to_string()));
    }
    let fill = |value: &str| value.replace(KEY, key).replace(TOKEN, token);
    let settings = endpoint.headers.iter().map(|(name, value)| (name.clone(), fill(value)));
    let own = http.headers.iter().map(|line| own_header(line, endpoint));
    // The slash ends the host, whatever the path is.
    let url = format!("{}/{}", endpoint.url, http.path.trim_start_matches('/'));
    let request = Request::builder().method(&http.verb[..]).uri(url);
    let mut request = with_body(request, http.body.clone().into())?;
    for layer in [defaults, settings.collect(), own.collect::<Result<_, _>>()?] {
        let mut headers = HeaderMap::new();
        for (name, value) in layer {
            let mut value = HeaderValue::try_from(value).map_err(|error| error.to_string())?;
            value.set_sensitive(true);
            headers.append(name, value);
        }
        request.headers_mut().extend(headers);
    }
    Ok(request)
}

fn own_header(line: &str, endpoint: &Endpoint) -> Result<(HeaderName, String), String> {
    let (name, value) = line.split_once(':').unwrap_or_default();
    let name = HeaderName::try_from(name).map_err(|error| error.to_string())?;
    let has_variable = |value: &str| value.contains(TOKEN) || value.contains(KEY);
    if endpoint.headers.iter().any(|(other, value)| *other == name && has_variable(value)) {
        return Err(format!("the header {name} has the token or the key; remove it from the call"));
    }
    Ok((name, value.trim().to_owned()))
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
