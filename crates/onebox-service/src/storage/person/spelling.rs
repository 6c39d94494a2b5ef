//! Distinguishes the stored forms of one value: clear from before its mark, a token with a public
//! key, and a token with a key of the keyring.

use super::Persons;
use super::token::{self, Header};
use super::tree::Secret;

impl Persons {
    /// Returns true if a new value would have another form than this stored one.
    #[must_use]
    pub fn is_outdated(&self, stored: &[u8]) -> bool {
        let body = token::body(stored);
        let Some((header, value)) = body.as_deref().and_then(Header::split) else { return true };
        self.is_protected() && !header.is_protected && !token::is_erased(value)
    }

    /// Returns the persons of a token that anybody can decrypt, and of such tokens inside it.
    #[must_use]
    pub fn public_owners(&self, stored: &[u8]) -> Vec<String> {
        let mut owners = Vec::new();
        let mut body = token::body(stored);
        while let Some((header, encrypted)) = body.as_deref().and_then(Header::split)
            && !header.is_protected
            && let Some(inner) = token::open(&Secret::default(), &self.name, header, encrypted)
        {
            owners.push(header.person.to_owned());
            body = token::body(&inner);
        }
        owners
    }

    /// Returns the token that a value has without a keyring, even if its person is erased.
    pub(crate) fn public_token(&self, person: &str, clear: &[u8]) -> String {
        let header = Header { is_protected: false, generation: self.sealing.generation, person };
        token::seal(&Secret::default(), &self.name, header, clear)
    }
}
