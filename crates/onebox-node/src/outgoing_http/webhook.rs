//! Sends an event to a webhook, as the Standard Webhooks specification describes.
//!
//! Invariant: only the status and the headers of the response decide about the delivery.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use base64::Engine;
use http::{HeaderMap, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use onebox_gateway::erased;
use onebox_replica::capabilities::deliveries::dispatcher::{
    Completion, Failure, FailureKind, Post,
};
use standardwebhooks::Webhook;
use tokio::time::timeout;

use super::{OutgoingHttp, is_temporary, no_response};
use crate::directory::identity::entropy;
use crate::machine::clocks::micros;

/// The bodies that a node reads in the background. It closes the connections of further ones.
pub(super) const UNREAD_BODIES_MAX: usize = 256;
const BODY_BYTES_MAX: usize = 1 << 20;
/// The time for which the next event waits for the end of a body, to use the same connection.
const BODY_WAIT: Duration = Duration::from_millis(2);

/// Returns a new key for the signatures of a webhook.
///
/// # Errors
/// The system has no random numbers.
pub fn new_secret() -> Result<String, String> {
    Ok(format!("whsec_{}", base64::engine::general_purpose::STANDARD.encode(entropy::<32>()?)))
}

impl OutgoingHttp {
    /// Sends an event. `old_secret` adds a second signature until its time.
    pub(crate) async fn post_event(&self, post: Post) -> Completion {
        let Post { url, secret, old_secret: (old_secret, until), event } = post;
        let (id, now) = (event.position(), SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
        let secrets = [&*secret].into_iter().chain((micros(now) < until.0).then_some(&*old_secret));
        let sign = |secret| Webhook::new(secret)?.sign(&id, now.as_secs() as i64, &event.json);
        let signatures = match secrets.map(sign).collect::<Result<Vec<_>, _>>() {
            Ok(signatures) => signatures.join(" "),
            Err(error) => return Completion::failed(format!("cannot sign the event: {error}")),
        };
        let request = Request::post(url)
            .header(header::CONTENT_TYPE, "application/cloudevents+json")
            .header("webhook-id", id)
            .header("webhook-timestamp", now.as_secs())
            .header("webhook-signature", signatures);
        let response = timeout(self.webhook_timeout, self.request(request, event.json)).await;
        let (head, body) = match response.unwrap_or_else(|_| Err(no_response(self.webhook_timeout)))
        {
            Ok(response) => response.into_parts(),
            Err(error) => return Completion::failed(error),
        };
        self.discard(body).await;
        let kind = match head.status {
            status if status.is_success() => return Completion::Posted,
            StatusCode::GONE => FailureKind::Gone,
            status if is_temporary(status) => FailureKind::Temporary,
            _ => FailureKind::Rejected,
        };
        let error = format!("the receiver returned {} for event {}", head.status, event.sequence);
        let pause = retry_after(&head.headers, SystemTime::now());
        let retry_after = pause.filter(|_| kind != FailureKind::Gone).map_or(0, micros);
        Completion::Failed(Failure { retry_after, ..Failure::new(kind, error) })
    }

    async fn discard(&self, body: Body) {
        let Ok(permit) = Arc::clone(&self.unread_bodies).try_acquire_owned() else { return };
        let (mut body, time_max) = (Limited::new(body, BODY_BYTES_MAX), self.webhook_timeout);
        let reading = erased::spawn(timeout(time_max, async move {
            while let Some(Ok(_)) = body.frame().await {}
            drop(permit);
        }));
        // After the wait, the task continues.
        let _ = timeout(BODY_WAIT, reading).await;
    }
}

/// Reads `Retry-After`, which has seconds or a date (RFC 9110, section 10.2.3).
pub(super) fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?;
    let seconds = text.parse().ok().and_then(|it| Duration::try_from_secs_f64(it).ok());
    seconds.or_else(|| httpdate::parse_http_date(text).ok()?.duration_since(now).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_has_seconds_or_a_date() {
        let seconds = |text: &str| {
            let headers = HeaderMap::from_iter([(header::RETRY_AFTER, text.parse().unwrap())]);
            retry_after(&headers, SystemTime::UNIX_EPOCH).map(|delay| delay.as_secs())
        };
        let texts = ["30", "Thu, 01 Jan 1970 00:01:00 GMT", "-1", "soon"];
        assert_eq!(texts.map(seconds), [Some(30), Some(60), None, None]);
    }
}
