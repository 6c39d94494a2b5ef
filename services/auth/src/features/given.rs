//! The user and the session that the specs share.

use onebox::EncodedEvent;
use onebox::prelude::*;

use crate::*;

pub(super) const PASSWORD: &str = "correct horse";

/// Returns a time relative to the start of a spec.
pub(super) fn time(seconds: i64) -> Timestamp {
    Timestamp::of("2020-01-01T00:00:00Z") + Duration::from_secs(seconds)
}

pub(super) fn policy() -> PolicySet {
    PolicySet { policy: Some(policy::CHEAP) }
}

pub(super) fn hash(password: &str) -> Option<PasswordHash> {
    Some(PasswordHash::new(password, policy::CHEAP, &mut Entropy::of_specs()))
}

pub(super) fn created() -> UserCreated {
    UserCreated { user: 1, name: "ann".into(), password: hash(PASSWORD) }
}

pub(super) fn user() -> [EncodedEvent; 2] {
    events![policy(), created()]
}

pub(super) fn session() -> [EncodedEvent; 4] {
    events![policy(), created(), logged_in(), issued(0)]
}

pub(super) fn failed(name: &str) -> LoginFailed {
    LoginFailed { name: name.into(), count: 1, until: Some(time(2)) }
}

pub(super) fn grant(generation: u32) -> Grant {
    let signer = Signer::of_specs();
    Grant::new(&Grant::first(&mut Entropy::of_specs(), &signer).session, generation, &signer)
}

pub(super) fn logged_in() -> LoggedIn {
    LoggedIn { session: grant(0).session, name: "ann".into(), expires_at: Some(time(10)) }
}

pub(super) fn issued(generation: u32) -> TokensIssued {
    TokensIssued { grant: Some(grant(generation)), access_expires_at: Some(time(3)) }
}

pub(super) fn tokens(generation: u32) -> Tokens {
    let (session, access_expires_at) = (grant(0).session, Some(time(3)));
    let tokens = Tokens { session, generation, access_expires_at, ..Tokens::default() };
    grant(generation).sign(tokens, &Signer::of_specs()).expect("the grant is that of the tokens")
}

pub(super) fn expire() -> ExpireSessionRequest {
    ExpireSessionRequest { session: grant(0).session }
}

pub(super) fn ended() -> SessionEnded {
    SessionEnded { session: grant(0).session, is_token_reused: false }
}
