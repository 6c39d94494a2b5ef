//! The gateway's part in logins: limits guesses, and replaces a ticket by its token.
//!
//! Invariant: a ticket becomes a token only for the request that has begun its login, or for a
//! repetition with the same key and the same secret fields.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use onebox_service::login::retry;
use onebox_service::login::token::Claims;
use onebox_service::{Caller, Code, MethodId, Outcome, Reason, Refusal, Signer, login};
use ring::digest::{SHA256, digest};
use tokio::time::Instant;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::gateway::Gateway;
use crate::backend::{Answer, Call, Consistency};
use crate::bounds::guesses::{Guess, Guesses};
use crate::request::conventions::{Conventions, MethodConventions};
use crate::request::headers::RequestHeaders;
use crate::request::problem::Problem;
use crate::state::metrics::Metrics;

/// A call of a method with the token or the account of a login.
pub(crate) struct LoginCall {
    conventions: Arc<Conventions>,
    method: MethodId,
    tenant: String,
    signer: Option<Signer>,
    proof: String,
    key_of_stranger: u64,
    /// The caller, unless it is a stranger or an API key.
    person: Option<Caller>,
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
        (is_person, current): (bool, Option<String>),
    ) -> Result<Option<Box<LoginCall>>, Box<Problem>> {
        let conventions = &gateway.conventions;
        let Some(own) =
            conventions.of(call.method).filter(|_| conventions.concerns_logins(call.method))
        else {
            return Ok(None);
        };
        let guess = own.account.as_ref().map(|account| {
            let key = (&call.tenant, call.method, without_spelling(&account.read(&call.body)));
            gateway.guesses.begin(key, gateway.client, Instant::now()).map_err(|wait| {
                gateway.metrics.count_login("limited");
                // With `Retry-After`, a client would wait in silence, as for an overload.
                let message = format!(
                    "this account has too many failed attempts; try again in {} seconds",
                    wait.as_secs() + 1
                );
                Problem::new(Code::ResourceExhausted, message)
            })
        });
        let is_write = !gateway.schema().info(call.method).read_only;
        let signer = gateway.backend.login_signer().filter(|_| is_write && own.token.is_some());
        let proof = signer.map(|signer| proof_of(call, own, &signer)).unwrap_or_default();
        if signer.is_some() {
            login::add_proof(&mut call.caller, &proof);
        }
        let key_of_stranger = call.key.as_ref().filter(|_| call.caller.name.is_empty());
        Ok(Some(Box::new(LoginCall {
            conventions: Arc::clone(conventions),
            method: call.method,
            tenant: call.tenant.clone(),
            signer,
            proof,
            key_of_stranger: key_of_stranger.map_or(0, |key| hash_of_key(key)),
            person: is_person.then(|| call.caller.clone()),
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
            let ticket = Claims::of_ticket(&value);
            let is_ticket = ticket.is_some();
            issued = ticket.filter(|it| it.proof == self.proof).zip(self.signer).map(
                |(ticket, signer)| {
                    let former = self.person.and_then(|it| former_person(&it, &ticket.user));
                    let claims = Claims {
                        tenant: self.tenant,
                        proof: String::new(),
                        key_of_stranger: self.key_of_stranger,
                        former_person: former.unwrap_or_default(),
                        ..ticket
                    };
                    Issued { token: claims.sign(&signer), expires_at: claims.expires_at }
                },
            );
            let current = self.current.as_deref().filter(|_| value.is_empty());
            let token = issued.as_ref().map(|it| &it.token[..]).or(current);
            if let Some(token) = token.or(is_ticket.then_some("")) {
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

/// Returns the hash of the last other person that a caller was, if it logs in as `user`.
fn former_person(caller: &Caller, user: &str) -> Option<String> {
    match caller.name == user {
        true => retry::former_person(caller).map(str::to_owned),
        false => Some(retry::hash_of_person(&caller.name)),
    }
}

/// Keeps only the letters and digits of a name, because a service may ignore anything else when it
/// looks up the account. Equal results only share a limit.
fn without_spelling(name: &str) -> String {
    let folded = name.nfkd().flat_map(char::to_uppercase).flat_map(char::to_lowercase);
    folded.filter(|it| it.is_alphanumeric() && !is_combining_mark(*it)).collect()
}

/// Returns a text that no caller can predict. A retry with the same secret fields has the same one.
fn proof_of(call: &Call, own: &MethodConventions, signer: &Signer) -> String {
    let key = call.key.clone().unwrap_or_else(|| RandomState::new().hash_one(0).to_string());
    // No claims begin with a zero.
    let head = format!("\0{:?}", (&call.tenant, &call.caller.name, key));
    let body = retry::without_fields(&call.body, &own.attempt_fields);
    URL_SAFE_NO_PAD.encode(&signer.sign(&[head.as_bytes(), &body].concat())[..18])
}

fn hash_of_key(key: &str) -> u64 {
    let hash = digest(&SHA256, key.as_bytes());
    u64::from_le_bytes(*hash.as_ref().first_chunk().expect("the hash has 32 bytes"))
}

/// Returns true if a request repeats the call with which a stranger has received this token. Strangers
/// have their own keys, so the user would execute the call again.
pub(crate) fn repeats_sign_up(token: &str, key: &str) -> bool {
    let hash = hash_of_key(&retry::key_of_stranger(key));
    Claims::of_token(token).is_some_and(|claims| claims.key_of_stranger == hash)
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

/// Checks the login of a caller who has waited for a result, in a state that is at least as new.
/// `query` is any read-only method. Like the runs of a live query, the check needs no quota.
pub(crate) async fn confirm_login(
    gateway: &Gateway,
    tenant: &str,
    query: MethodId,
    caller: &Caller,
) -> Result<(), Box<Problem>> {
    if login::number_of(caller).is_none() {
        return Ok(());
    }
    let call = Call {
        method: query,
        tenant: tenant.to_owned(),
        key: None,
        caller: login::probe(caller),
        consistency: Consistency::Rerun,
        deadline: gateway.settings.timeout_default(),
        // With an empty body, this run would replace the one that a watch follows.
        body: vec![0],
        trace: None,
    };
    let slots = gateway.live_queries.slots_of(tenant);
    let _slot = slots.acquire().await;
    let Answer { outcome, retry_after, .. } = gateway.backend.call(call).await;
    outcome.map(drop).map_err(|refusal| Problem::from_refusal(refusal, retry_after))
}
