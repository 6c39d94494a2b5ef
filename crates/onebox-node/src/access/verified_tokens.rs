//! The valid JWTs of one issuer. A signature takes longer to verify than most requests take to execute.
//!
//! Invariant: a token counts only before its expiry, and while its issuer has the same keys.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use jsonwebtoken::jwk::JwkSet;
use onebox_gateway::Access;

const TOKENS_MAX: usize = 65_536;

#[derive(Default)]
pub(super) struct VerifiedTokens {
    keys: Arc<JwkSet>,
    /// By the hash of the token, with the seconds in which it is valid.
    tokens: HashMap<blake3::Hash, (Access, Range<u64>)>,
}

impl VerifiedTokens {
    /// `keys` are the issuer's current keys.
    pub(super) fn get(
        &mut self,
        keys: Arc<JwkSet>,
        token: &blake3::Hash,
        second: u64,
    ) -> Option<Access> {
        if self.keys != keys {
            self.tokens.clear();
        }
        self.keys = keys;
        let (access, seconds) = self.tokens.get(token)?;
        seconds.contains(&second).then(|| access.clone())
    }

    /// Adds a token that `keys` have verified, unless other keys have replaced them meanwhile.
    pub(super) fn insert(
        &mut self,
        keys: &Arc<JwkSet>,
        token: blake3::Hash,
        access: Access,
        seconds: Range<u64>,
    ) {
        if self.tokens.len() >= TOKENS_MAX {
            self.tokens.clear();
        }
        if self.keys == *keys {
            self.tokens.insert(token, (access, seconds));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::oidc::parse_keys;

    #[test]
    fn tokens_are_bounded_and_expire() {
        let mut verified = VerifiedTokens::default();
        let hash = |number: usize| blake3::hash(&number.to_le_bytes());
        for number in 0..=TOKENS_MAX {
            verified.insert(&Arc::default(), hash(number), Access::of_operator(), 7..10);
        }
        assert_eq!(verified.tokens.len(), 1);
        let is_valid = |it: &u64| verified.get(Arc::default(), &hash(TOKENS_MAX), *it).is_some();
        assert_eq!(Vec::from_iter((0..99).filter(is_valid)), [7, 8, 9]);
    }

    #[test]
    fn a_verification_with_replaced_keys_does_not_count() {
        let (mut verified, token) = (VerifiedTokens::default(), blake3::hash(b"token"));
        let former = Arc::new(parse_keys(br#"{"keys":[{"kty":"oct","k":"AA"}]}"#).unwrap());
        verified.insert(&former, token, Access::of_operator(), 0..10);
        assert!(verified.get(Arc::default(), &token, 1).is_none());
    }
}
