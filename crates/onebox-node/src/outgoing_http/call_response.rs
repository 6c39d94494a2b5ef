//! Reduces the HTTP response of an outside call to the parts that may reach the log.
//!
//! Invariant: no result contains the token of the endpoint. The dispatcher decides what a status
//! means.

use std::cell::LazyCell;

use http::{HeaderMap, StatusCode};
use onebox_gateway::{parse_foreign_json, read_call_response};
use onebox_replica::capabilities::deliveries::dispatcher::{Advice, Answer};
use onebox_service::outside_call::HttpCall;
use prost_reflect::MessageDescriptor;
use serde_json::Value;

use super::reason;

/// Bytes of the body with which an outside endpoint responds.
pub(super) const CALL_RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// A shorter token could be a part of any response, so it is not removed from responses.
const HIDDEN_TOKEN_BYTES_MIN: usize = 12;
/// The headers whose `true` counts without the option `retry_header`. Otherwise a payment that is
/// still in progress could end as a refusal.
const COMMON_RETRY_HEADERS: [&str; 2] = ["stripe-should-retry", "transient-error"];

pub(super) struct CallResponse {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    /// Incomplete if it exceeds [`CALL_RESPONSE_BYTES_MAX`].
    pub(super) body: Vec<u8>,
    /// The token of the request, and the secret of the endpoint.
    pub(super) secrets: [String; 2],
}

impl CallResponse {
    /// `error` returns the message for errors, unless a later build has removed it.
    pub(super) fn answer(
        &self,
        call: &HttpCall,
        returns: &MessageDescriptor,
        error: impl Fn() -> Option<MessageDescriptor>,
    ) -> Answer {
        let json = LazyCell::new(|| parse_foreign_json(&self.body).unwrap_or_default());
        let condition = call.retry_if.iter().find(|condition| {
            condition.split_once('=').is_some_and(|(path, text)| has_value(&json, path, text))
        });
        let body = match (self.status, condition) {
            (_, Some(condition)) => Err(format!("({condition})")),
            (StatusCode::NO_CONTENT, None) => Ok(Vec::new()),
            (status, None) if status.is_success() => self.success(returns),
            // Such a body often quotes a part of the token.
            (StatusCode::UNAUTHORIZED, None) => Err("(check the setting endpoint_tokens)".into()),
            (status, None) if status.is_redirection() => Err("(redirects are not followed)".into()),
            _ if call.error.is_empty() => Err(reason::of_body(self.error_text())),
            _ => Err(reason::of_fields(&self.error_text(), error())),
        };
        let advice = condition.map(|_| Advice::NotExecuted).or_else(|| self.advice(call));
        Answer { status: self.status.as_u16(), body, retry_after: 0, advice }
    }

    fn advice(&self, HttpCall { retry_header, .. }: &HttpCall) -> Option<Advice> {
        let has = |name: &str, word: &[u8]| {
            self.headers.get(name).is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(word))
        };
        match &retry_header[..] {
            _ if self.status.is_success() => None,
            "" => COMMON_RETRY_HEADERS.iter().any(|it| has(it, b"true")).then_some(Advice::Retry),
            name if has(name, b"true") => Some(Advice::Retry),
            name => has(name, b"false").then_some(Advice::Stop),
        }
    }

    fn success(&self, returns: &MessageDescriptor) -> Result<Vec<u8>, String> {
        if returns.fields().len() == 0 {
            return Ok(Vec::new());
        }
        self.check_size()?;
        let json = parse_foreign_json(&self.body).map_err(Into::into);
        let response = json.and_then(|it| read_call_response(self.without_secrets(it), returns));
        response.map_err(|error| format!("the body is no {}: {error}", returns.name()))
    }

    fn error_text(&self) -> String {
        if let Err(error) = self.check_size() {
            return Value::from(error).to_string();
        }
        // An error page can have any character set, and is still the best reason.
        let text = self.hidden(String::from_utf8_lossy(&self.body).into_owned());
        // JSON can escape any character of a secret.
        let Ok(json) = parse_foreign_json(text.as_bytes()) else { return text };
        let mut clean = self.without_secrets(json.clone());
        onebox_gateway::remove_unreadable(&mut clean);
        let is_intact = clean == json && serde_json::from_str::<Value>(&text).is_ok();
        if is_intact { text } else { clean.to_string() }
    }

    fn check_size(&self) -> Result<(), String> {
        match self.body.len() {
            ..=CALL_RESPONSE_BYTES_MAX => Ok(()),
            _ => Err(format!("the body exceeds {CALL_RESPONSE_BYTES_MAX} bytes")),
        }
    }

    fn without_secrets(&self, json: Value) -> Value {
        match json {
            Value::String(text) => self.hidden(text).into(),
            Value::Array(items) => items.into_iter().map(|it| self.without_secrets(it)).collect(),
            Value::Object(members) => {
                let clean = |(name, value)| (self.hidden(name), self.without_secrets(value));
                members.into_iter().map(clean).collect()
            }
            scalar => scalar,
        }
    }

    fn hidden(&self, mut text: String) -> String {
        for secret in &self.secrets {
            if secret.len() >= HIDDEN_TOKEN_BYTES_MIN && text.contains(secret) {
                text = text.replace(secret, "[token]");
            }
        }
        text
    }
}

/// A list on the path matches if one of its items does.
fn has_value(json: &Value, path: &str, expected: &str) -> bool {
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    match json {
        Value::Array(items) => items.iter().any(|item| has_value(item, path, expected)),
        _ if !path.is_empty() => json.get(name).is_some_and(|it| has_value(it, rest, expected)),
        Value::String(text) => text == expected,
        other => expected.parse().is_ok_and(|expected: Value| expected == *other),
    }
}
