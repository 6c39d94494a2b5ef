//! The facts from which a leader recognizes the retry of a request with an idempotency key.
//!
//! Only the gateway has them. It passes them as a role of the caller, which a leader of release 0.4.0
//! ignores.
//!
//! Invariant: the keys of strangers, of each person, and of all other callers are stored apart. No
//! header has a character outside of ASCII, so no caller can spell the key of another one.

use std::borrow::Cow;
use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use crate::Caller;

const ROLE_PREFIX: &str = "onebox-login-retry:";
const FORMER_PREFIX: &str = "onebox-login-former:";
const STRANGER_PREFIX: &str = "public\u{b7}";

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Retry {
    /// The caller has a login or a JWT, and therefore its own keys.
    #[prost(bool, tag = "1")]
    pub is_of_person: bool,
    /// The numbers of the request's fields that can differ between attempts, such as a tracing header.
    #[prost(uint32, repeated, tag = "2")]
    pub attempt_fields: Vec<u32>,
    /// A MAC that covers the secret fields. Its key is in no log, so it confirms no guess.
    #[prost(bytes = "vec", tag = "3")]
    pub secrets: Vec<u8>,
}

impl Retry {
    /// Adds the facts to a caller, unless they are the default.
    pub fn attach(&self, caller: &mut Caller) {
        if *self != Retry::default() {
            let encoded = URL_SAFE_NO_PAD.encode(self.encode_to_vec());
            caller.roles.insert(0, format!("{ROLE_PREFIX}{encoded}"));
        }
    }

    /// Reverses [`Retry::attach`].
    pub fn detach(caller: &Caller) -> (Retry, Cow<'_, Caller>) {
        let retry = caller.roles.first().and_then(|role| {
            Retry::decode(&URL_SAFE_NO_PAD.decode(role.strip_prefix(ROLE_PREFIX)?).ok()?[..]).ok()
        });
        let Some(retry) = retry else { return (Retry::default(), Cow::Borrowed(caller)) };
        let mut caller = caller.clone();
        caller.roles.remove(0);
        (retry, Cow::Owned(caller))
    }
}

/// Returns the stored form of a stranger's key.
pub fn key_of_stranger(key: &str) -> String {
    format!("{STRANGER_PREFIX}{key}")
}

/// Adds or removes the quotes of a key, which may be that of a stranger. The IETF draft of the header
/// has them, and most clients omit them.
pub fn with_other_quotes(key: &str) -> String {
    if let Some(sent) = sent_by_stranger(key) {
        return key_of_stranger(&with_other_quotes(sent));
    }
    match key.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(bare) => bare.to_owned(),
        None => ["\"", key, "\""].concat(),
    }
}

/// Reverses [`key_of_stranger`].
pub fn sent_by_stranger(stored: &str) -> Option<&str> {
    stored.strip_prefix(STRANGER_PREFIX)
}

/// Returns the stored form of a person's key, from format 7 on.
pub fn key_of_person(key: &str, name: &str) -> String {
    keys_of_persons(key).start + &hash_of_person(name)
}

/// Returns the end of a person's keys.
pub fn hash_of_person(name: &str) -> String {
    blake3::hash(name.as_bytes()).to_hex()[..32].to_owned()
}

/// Returns the role of a login that has replaced the person with this hash, such as a guest.
pub(super) fn role_of_former(hash: &str) -> String {
    format!("{FORMER_PREFIX}{hash}")
}

/// Returns the hash of the person whom a caller's login has replaced.
pub fn former_person(caller: &Caller) -> Option<&str> {
    caller.roles.iter().find_map(|role| role.strip_prefix(FORMER_PREFIX))
}

/// Returns the range of the stored forms that a key has for all persons. A key in quotes is the same key.
pub fn keys_of_persons(key: &str) -> Range<String> {
    let bare = key.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(key);
    format!("person\u{b7}{bare}\u{b7}")..format!("person\u{b7}{bare}\u{b8}")
}

/// Returns an encoded message without some of its fields. Invalid bytes stay.
pub fn without_fields<'m>(message: &'m [u8], numbers: &[u32]) -> Cow<'m, [u8]> {
    if numbers.is_empty() {
        return Cow::Borrowed(message);
    }
    let (mut kept, mut rest) = (Vec::new(), message);
    while !rest.is_empty() {
        let field = rest;
        let skipped = decode_key(&mut rest).and_then(|(number, wire_type)| {
            skip_field(wire_type, number, &mut rest, DecodeContext::default()).map(|()| number)
        });
        match skipped {
            Ok(number) if numbers.contains(&number) => {}
            Ok(_) => kept.extend_from_slice(&field[..field.len() - rest.len()]),
            Err(_) => return Cow::Borrowed(message),
        }
    }
    Cow::Owned(kept)
}
