//! Tokens have the form `KIND.SESSION.GENERATION.MAC`. The MAC covers the text before it.
//!
//! A session stores the hash of its access token, so a query verifies the token without the key.

use constant_time_eq::constant_time_eq;
use onebox::{Entropy, Signer};

use crate::{Grant, Tokens};

const ACCESS: &str = "access";
const REFRESH: &str = "refresh";

impl Grant {
    /// Returns the first grant of a new session.
    pub(crate) fn first(entropy: &mut Entropy, signer: &Signer) -> Grant {
        Grant::new(&format!("{:032x}", u128::from_le_bytes(entropy.bytes())), 0, signer)
    }

    /// Returns the grant that follows a refresh token, if the token's MAC is valid.
    pub(crate) fn after(token: &str, signer: &Signer) -> Option<Grant> {
        let (session, generation) = parse(token)?;
        let expected = sign(REFRESH, session, generation, signer);
        constant_time_eq(expected.as_bytes(), token.as_bytes())
            .then(|| Grant::new(session, generation + 1, signer))
    }

    pub(crate) fn new(session: &str, generation: u32, signer: &Signer) -> Grant {
        let hash = blake3::hash(sign(ACCESS, session, generation, signer).as_bytes());
        Grant { session: session.to_owned(), generation, access_hash: hash.as_bytes().to_vec() }
    }

    /// Signs the tokens of a response, unless the response belongs to another grant.
    pub(crate) fn sign(&self, tokens: Tokens, signer: &Signer) -> Option<Tokens> {
        (tokens.session == self.session && tokens.generation == self.generation).then(|| Tokens {
            access_token: sign(ACCESS, &tokens.session, tokens.generation, signer),
            refresh_token: sign(REFRESH, &tokens.session, tokens.generation, signer),
            ..tokens
        })
    }
}

/// Returns the session and the generation that a token claims.
pub(crate) fn parse(token: &str) -> Option<(&str, u32)> {
    let mut parts = token.split('.').skip(1);
    Some((parts.next()?, parts.next()?.parse().ok()?))
}

pub(crate) fn has_hash(token: &str, hash: &[u8]) -> bool {
    constant_time_eq(blake3::hash(token.as_bytes()).as_bytes(), hash)
}

fn sign(kind: &str, session: &str, generation: u32, signer: &Signer) -> String {
    let claims = format!("{kind}.{session}.{generation}");
    format!("{claims}.{}", blake3::Hash::from(signer.sign(claims.as_bytes())))
}
