//! Sends one call: to its route, or on a stream if the method has no route.

use std::collections::BTreeMap;

use onebox_api::http_client::{HttpError, HttpRequest, HttpResponse};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::admin_api::AdminApi;
use crate::develop::row_calls::{self, Success};

pub(super) enum Request {
    Route(HttpRequest),
    Stream { method: String, json: String },
}

impl Request {
    /// `json` must be valid, so that its line breaks are outside of strings.
    pub(super) fn without_route(method: &str, json: &str) -> Request {
        Request::Stream { method: method.to_owned(), json: json.replace(['\n', '\r'], " ") }
    }

    /// A write needs a key, because it is repeated after a temporary failure.
    pub(super) fn send(
        &self,
        api: &AdminApi,
        key: Option<&str>,
    ) -> Result<HttpResponse, HttpError> {
        let (method, json) = match self {
            Request::Route(request) => return api.try_exchange(request.clone(), key),
            Request::Stream { method, json } => (method, json),
        };
        let key =
            key.map(|it| format!(",\"idempotencyKey\":{}", Value::from(it))).unwrap_or_default();
        let line = format!("{{\"method\":\"{method}\",\"request\":{json}{key}}}\n");
        let failed = |message| HttpError { message, is_stored_refusal: false, status: None };
        match row_calls::send(api, &[&line]).map_err(failed)?.remove(0) {
            Ok(success) => response_of(&success).map_err(failed),
            Err(failure) if failure.is_temporary() => Err(failed(format!(
                "{method} may have taken effect; the last attempt: {}",
                failure.reason()
            ))),
            Err(failure) => Err(HttpError {
                is_stored_refusal: failure.repeated,
                ..failed(format!("the service refused {method}: {}", failure.reason()))
            }),
        }
    }
}

pub(super) fn response_of(success: &Success) -> Result<HttpResponse, String> {
    let line: BTreeMap<&str, &RawValue> = serde_json::from_slice(&success.0)
        .map_err(|error| format!("the response of the node is not JSON: {error}"))?;
    let body = success.0.slice_ref(line["response"].get().as_bytes());
    Ok(HttpResponse { body, is_repeated: success.is_repeated() })
}
