//! The two forms of a login outside of its row: the ticket in a stored response, and the token.
//!
//! A token is `obl_`, its claims, a dot and their MAC, both in base64url.
//!
//! Invariant: only a token has a MAC, and only a gateway computes it. The log, a backup and a trace
//! therefore hold nothing that a node would accept.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message;

use super::{ROLE_PREFIX, ended, retry};
use crate::{Caller, Code, Outcome, Refusal, Signer};

/// The beginning of every token.
pub const PREFIX: &str = "obl_";
/// The beginning of every ticket.
const TICKET_PREFIX: &str = "unsigned-login:";
/// Stands for any ticket in the result of a spec.
pub const TOKEN_OF_SPECS: &str = "token";

/// The content of a token.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Claims {
    /// Empty in a ticket, which belongs to the tenant of its request.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The name of the caller.
    #[prost(string, tag = "2")]
    pub user: String,
    /// The roles of the caller.
    #[prost(string, repeated, tag = "3")]
    pub roles: Vec<String>,
    /// The number of the login.
    #[prost(uint64, tag = "4")]
    pub login: u64,
    /// Seconds since 1970.
    #[prost(uint64, tag = "5")]
    pub expires_at: u64,
    /// Only in a ticket: a MAC of the request that has begun the login. The gateway signs no other
    /// ticket, such as one that a caller has invented and a feature repeats.
    #[prost(string, tag = "6")]
    pub proof: String,
    /// Only in a token: a hash of the idempotency key, if a stranger has begun the login.
    #[prost(fixed64, tag = "7")]
    pub key_of_stranger: u64,
    /// Only in a token: a hash of the caller's name, if another person has begun the login.
    #[prost(string, tag = "8")]
    pub former_person: String,
}

/// Returns the signer of all tokens of a cluster. No tenant has this name, so no service can sign.
pub fn signer(of_tenant: impl FnOnce(&str) -> Signer) -> Signer {
    of_tenant(".logins")
}

/// Returns true for a text that looks like a token or a ticket.
pub fn is_of_login(text: &str) -> bool {
    text.starts_with(PREFIX) || text.starts_with(TICKET_PREFIX)
}

impl Claims {
    pub(super) fn ticket(&self) -> String {
        format!("{TICKET_PREFIX}{}", URL_SAFE_NO_PAD.encode(self.encode_to_vec()))
    }

    /// Returns `None` for any other text.
    pub fn of_ticket(ticket: &str) -> Option<Claims> {
        Claims::decode(&URL_SAFE_NO_PAD.decode(ticket.strip_prefix(TICKET_PREFIX)?).ok()?[..]).ok()
    }

    /// Reads a token without checking it.
    pub fn of_token(token: &str) -> Option<Claims> {
        let (claims, _) = token.strip_prefix(PREFIX)?.split_once('.')?;
        Claims::decode(&URL_SAFE_NO_PAD.decode(claims).ok()?[..]).ok()
    }

    /// Returns the token.
    pub fn sign(&self, signer: &Signer) -> String {
        let claims = self.encode_to_vec();
        let mac = URL_SAFE_NO_PAD.encode(signer.sign(&claims));
        format!("{PREFIX}{}.{mac}", URL_SAFE_NO_PAD.encode(claims))
    }

    /// Checks the MAC and the expiry of a token. `now` is in seconds since 1970.
    ///
    /// # Errors
    /// UNAUTHENTICATED.
    pub fn verify(token: &str, signer: &Signer, now: u64) -> Outcome<Claims> {
        let read = || {
            let (claims, mac) = token.strip_prefix(PREFIX)?.split_once('.')?;
            let claims = URL_SAFE_NO_PAD.decode(claims).ok()?;
            let mac: [u8; 32] = URL_SAFE_NO_PAD.decode(mac).ok()?.try_into().ok()?;
            // Hashes compare in constant time.
            (blake3::Hash::from(signer.sign(&claims)) == mac)
                .then(|| Claims::decode(&claims[..]).ok())?
        };
        let message = match read() {
            Some(claims) if now < claims.expires_at => return Ok(claims),
            Some(_) => return Err(ended()),
            None if token.starts_with(TICKET_PREFIX) => {
                "this is no token; the service must return it in a field with the option login_token"
            }
            None => "the token is damaged, or another cluster has issued it; log in again",
        };
        Err(Refusal::platform(Code::Unauthenticated, message))
    }

    /// Returns the caller of the requests with this token. Its last role names the login.
    pub fn caller(&self) -> Caller {
        let former = Some(&self.former_person[..]).filter(|it| !it.is_empty());
        let roles = self.roles.iter().cloned().chain(former.map(retry::role_of_former));
        let roles = roles.chain([format!("{ROLE_PREFIX}{}", self.login)]);
        Caller { name: self.user.clone(), roles: roles.collect(), has_all_roles: false }
    }
}
