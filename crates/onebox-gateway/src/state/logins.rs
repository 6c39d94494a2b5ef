//! The gateway's part in logins: limits guesses, and replaces a ticket by its token.
//!
//! Invariant: a stored response yields a token only for a caller with the same secrets. The
//! idempotency key in the log is therefore a MAC over the caller's key and those secrets.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onebox_contract::logins::secrets_of;
use onebox_service::attempt::ImportRow;
use onebox_service::login::token::Claims;
use onebox_service::{Code, MethodId, Outcome, Reason, Refusal, Signer, login};
use tokio::time::Instant;

use super::gateway::Gateway;
use crate::backend::{Answer, Call, Consistency};
use crate::bounds::guesses::{Guess, Guesses};
use crate::request::conventions::Conventions;
use crate::request::headers::RequestHeaders;
use crate::request::problem::Problem;
use crate::state::metrics::Metrics;

/// A call of a method with the token or the account of a login.
pub(crate) struct LoginCall {
    conventions: Arc<Conventions>,
    method: MethodId,
    tenant: String,
    signer: Option<Signer>,
    /// The token that a response without a new login repeats.
    current: Option<String>,
    guess: Option<(Arc<Guesses>, Guess)>,
    metrics: Metrics,
}

/// A new token.
pub(crate) struct Issued {
    pub(crate) token: String,
    /// Seconds since 1970.
    pub(crate) expires_at: u64,
}

impl LoginCall {
    /// Prepares a call. Returns `None` for any other method.
    ///
    /// # Errors
    /// The account has too many failed logins.
    pub(crate) fn begin(
        gateway: &Gateway,
        call: &mut Call,
        current: Option<String>,
    ) -> Result<Option<Box<LoginCall>>, Box<Problem>> {
        let conventions = &gateway.conventions;
        let Some(own) =
            conventions.of(call.method).filter(|_| conventions.concerns_logins(call.method))
        else {
            return Ok(None);
        };
        let guess = own.account.as_ref().map(|account| {
            let account = account.read(&call.body).trim().to_lowercase();
            let key = (&call.tenant, call.method, account);
            gateway.guesses.begin(key, gateway.client, Instant::now()).map_err(|wait| {
                gateway.metrics.count_login("limited");
                let message = "this account has too many failed attempts; this one had no effect; retry later";
                Problem::from_refusal(Reason::RateExceeded.refusal(message), Some(wait))
            })
        });
        let signer = gateway.backend.login_signer();
        // The marks of an import have their own form, and its responses are not stored.
        let key = call.key.as_mut().filter(|key| ImportRow::decode(key).is_none());
        if let Some((key, signer)) = key.zip(signer).filter(|_| own.token.is_some()) {
            // No claims begin with a zero.
            let signed =
                [b"\0", key.as_bytes(), b"\0", &secrets_of(&own.request, &call.body)].concat();
            *key = format!("login\u{b7}{}", URL_SAFE_NO_PAD.encode(&signer.sign(&signed)[..24]));
        }
        Ok(Some(Box::new(LoginCall {
            conventions: Arc::clone(conventions),
            method: call.method,
            tenant: call.tenant.clone(),
            signer,
            current,
            guess: guess.transpose()?.map(|guess| (Arc::clone(&gateway.guesses), guess)),
            metrics: gateway.metrics.clone(),
        })))
    }

    /// Puts the token into the response.
    pub(crate) fn finish(self, outcome: &mut Outcome<Vec<u8>>) -> Option<Issued> {
        let field = self.conventions.of(self.method).and_then(|it| it.token.as_ref());
        let mut issued = None;
        if let (Ok(response), Some(field)) = (&mut *outcome, field) {
            let value = field.read(response);
            issued = Claims::of_ticket(&value).zip(self.signer).map(|(claims, signer)| Issued {
                expires_at: claims.expires_at,
                token: Claims { tenant: self.tenant, ..claims }.sign(&signer),
            });
            let current = self.current.as_ref().filter(|_| value.is_empty());
            if let Some(token) = issued.as_ref().map(|it| &it.token).or(current) {
                *response = field.replace(response, token);
            }
        }
        let has_failed = match outcome {
            Ok(_) => field.is_some() && issued.is_none(),
            Err(refusal) => may_reveal(refusal),
        };
        match self.guess {
            Some(_) if has_failed => self.metrics.count_login("failed"),
            Some((guesses, guess)) => guesses.forgive(guess),
            None => {}
        }
        issued.inspect(|_| self.metrics.count_login("issued"))
    }
}

/// Returns true if a caller can learn that the guess was wrong, possibly from a later request.
fn may_reveal(refusal: &Refusal) -> bool {
    let is_unexecuted = refusal.kind.is_empty()
        && (refusal.code == Code::Unavailable || Reason::of(refusal).is_some_and(Reason::is_load));
    !is_unexecuted && refusal.code != Code::AlreadyExists
}

/// Refuses a request of a platform route if its caller's login has ended.
pub(crate) async fn check_login(
    gateway: &Gateway,
    headers: &RequestHeaders,
) -> Result<(), Box<Problem>> {
    let any_read = gateway.schema().methods.iter().position(|method| method.read_only);
    let Some(method) = any_read.filter(|_| login::number_of(&headers.caller).is_some()) else {
        return Ok(());
    };
    let call = Call {
        method: MethodId(method as u16),
        tenant: headers.tenant.clone(),
        key: None,
        caller: login::probe(&headers.caller),
        consistency: Consistency::Linearizable,
        deadline: headers.timeout,
        body: Vec::new(),
        trace: None,
    };
    let Answer { outcome, retry_after, .. } = gateway.backend.call(call).await;
    outcome.map(drop).map_err(|refusal| Problem::from_refusal(refusal, retry_after))
}
