//! The workload of `auth simulate`: logins, guesses and new passwords race for a few names.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox::{Call, CallResult, Operation, Random, Refusal, Service, Time, Workload};

use crate::*;

const NAMES: [&str; 3] = ["ann", "bob", "cem"];
const PASSWORD: &str = "planted password";
const GUESS: &str = "planted guess";

/// Random logins, with a model of the committed requests.
#[derive(Debug, Clone, Default)]
pub struct AuthWorkload {
    has_policy: bool,
    received: Vec<Tokens>,
    salts: BTreeMap<String, Vec<u8>>,
    /// The failed logins of each name, and the time of the last one.
    failures: BTreeMap<String, (u32, Time)>,
    now: Time,
    /// The name and the generation of each session that is not revoked.
    sessions: BTreeMap<String, (String, u32)>,
}

impl Workload for AuthWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Auth)
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        if !self.has_policy {
            return Call::write::<SetPolicy>(&SetPolicyRequest { policy: Some(policy::CHEAP) });
        }
        let (name, password) = (random.choose(&NAMES).to_owned(), PASSWORD.to_owned());
        let Tokens { session, access_token, refresh_token, .. } =
            self.received.iter().rev().nth(random.index(4)).cloned().unwrap_or_default();
        match random.below(100) {
            0..8 => {
                Call::write::<CreateUser>(&CreateUserRequest { name, password, prepared: None })
            }
            8..16 => {
                Call::write::<SetPassword>(&SetPasswordRequest { name, password, prepared: None })
            }
            16..18 => Call::write::<RevokeSessions>(&RevokeSessionsRequest { name }),
            18..20 => Call::write::<DeleteUser>(&DeleteUserRequest { name }),
            20..50 => Call::write::<LogIn>(&LogInRequest { name, password, prepared: None }),
            50..65 => {
                // The attacker also supplies the output that the right password would have.
                let matched_salt = self.salts.get(&name).cloned().unwrap_or_default();
                let prepared = Some(PasswordCheck { matched_salt, grant: Some(Grant::default()) });
                Call::write::<LogIn>(&LogInRequest { name, password: GUESS.into(), prepared })
            }
            65..80 => Call::write::<Refresh>(&RefreshRequest { refresh_token, prepared: None }),
            80..85 => Call::maybe_write::<LogOut>(&LogOutRequest { session }),
            _ => Call::read::<VerifyToken>(&VerifyTokenRequest { access_token }),
        }
    }

    fn completed(&mut self, call: &Call, result: Result<&[u8], &Refusal>) {
        self.has_policy |= result.is_ok();
        self.received.extend(result.ok().and_then(|response| tokens_in(call, response)));
    }

    fn set_time(&mut self, now: Time) {
        self.now = now;
    }

    fn committed(&mut self, call: &Call, response: &[u8]) -> Result<(), String> {
        let logged = String::from_utf8_lossy(&call.body) + String::from_utf8_lossy(response);
        let has_secret =
            ["planted", "access.", "refresh."].iter().any(|text| logged.contains(text));
        require(!has_secret, "the log contains a secret")?;
        if let Some(request) = call.request::<LogIn>() {
            return self.log_in(request, tokens_in(call, response));
        } else if let Some(request) = call.request::<Refresh>() {
            return self.refresh(request.prepared.unwrap_or_default(), tokens_in(call, response));
        } else if let Some(request) = call.request::<CreateUser>() {
            self.set_password(request.name, request.prepared);
        } else if let Some(request) = call.request::<SetPassword>() {
            self.set_password(request.name, request.prepared);
        } else if let Some(request) = call.request::<RevokeSessions>() {
            self.revoke(&request.name);
        } else if let Some(request) = call.request::<DeleteUser>() {
            self.revoke(&request.name);
            self.salts.remove(&request.name);
        } else if let Some(request) = call.request::<LogOut>() {
            self.sessions.remove(&request.session);
        } else if let Some(request) = call.request::<ExpireFailures>() {
            self.failures.remove(&request.name);
        }
        Ok(())
    }

    fn check_history(&self, operations: &[Operation]) -> Result<u64, String> {
        for Operation { call, result, .. } in operations {
            if let Some((_, CallResult::Done(response))) = result
                && call.request::<LogIn>().is_some_and(|request| request.password == GUESS)
            {
                require(tokens_in(call, response).is_none(), "a wrong password received tokens")?;
            }
        }
        Ok(0)
    }
}

impl AuthWorkload {
    fn log_in(&mut self, request: LogInRequest, tokens: Option<Tokens>) -> Result<(), String> {
        let (failures, last) = self.failures.entry(request.name.clone()).or_default();
        // A lockout ends at its time, even if its timer has not fired yet.
        if self.now.0 >= last.0 + u64::from(policy::CHEAP.lockout_seconds) * 1_000_000 {
            *failures = 0;
        }
        *last = self.now;
        require(*failures < policy::CHEAP.failures_max, "a guess passed the lockout")?;
        let salt = request.prepared.unwrap_or_default().matched_salt;
        let is_right = self.salts.get(&request.name) == Some(&salt);
        require(is_right == tokens.is_some(), "a login ignored the current password")?;
        *failures = if is_right { 0 } else { *failures + 1 };
        self.sessions.extend(tokens.map(|tokens| (tokens.session, (request.name, 0))));
        Ok(())
    }

    fn refresh(&mut self, grant: Grant, tokens: Option<Tokens>) -> Result<(), String> {
        let (name, last) =
            self.sessions.remove(&grant.session).ok_or("a revoked session was refreshed")?;
        require(
            tokens.is_some() == (grant.generation == last + 1),
            "a refresh token did not work exactly once",
        )?;
        self.sessions.extend(tokens.map(|tokens| (tokens.session, (name, tokens.generation))));
        Ok(())
    }

    fn set_password(&mut self, name: String, hash: Option<PasswordHash>) {
        self.revoke(&name);
        self.failures.remove(&name);
        self.salts.insert(name, hash.unwrap_or_default().salt);
    }

    fn revoke(&mut self, name: &str) {
        self.sessions.retain(|_, (owner, _)| owner != name);
    }
}

fn tokens_in(call: &Call, response: &[u8]) -> Option<Tokens> {
    let of_login = call.response::<LogIn>(response).and_then(|response| response.tokens);
    of_login.or_else(|| call.response::<Refresh>(response)?.tokens)
}

fn require(holds: bool, violation: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(violation.to_owned()) }
}
