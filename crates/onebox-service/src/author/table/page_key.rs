//! Encrypts the position in a page token, because it contains fields that a caller may not see.
//!
//! Equal positions give equal tokens, so that a follower and a replay compute the same response.
//!
//! Invariant: the key of a tenant never changes. It follows from rows that a restore keeps, and a
//! move passes it on as a row of its own.

use aes_gcm_siv::aead::Aead;
use aes_gcm_siv::{Aes256GcmSiv, KeyInit};

use crate::author::unguessable;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::PAGE_KEY;
use crate::{Fault, Format, Keyspace, TenantId, format};

/// A position is padded to a multiple of this length, which hides the size of a number.
const BLOCK_BYTES: usize = 32;
/// The first byte of the padding. Zeros follow it.
const PADDING_MARK: u8 = 0x80;
/// With AES-GCM-SIV, a repeated nonce reveals only that two messages are equal (RFC 8452).
const NONCE: [u8; 12] = [0; 12];

/// Two hashes of a list. A token is valid for a list with one of them.
pub(super) type ListMarks = [[u8; 8]; 2];

/// The key of the page tokens of one tenant.
pub struct PageKey([u8; 32]);

impl PageKey {
    /// Returns `None` before format 7, in a spec, and during the first entry of a tenant.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn of(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<PageKey>, Fault> {
        if format::active(space)? < Format::V7 {
            return Ok(None);
        }
        if let Some(row) = space.get(&PageKey::row_key(tenant))? {
            return Ok(row[..].try_into().ok().map(PageKey));
        }
        let [of_partition, of_tenant] = unguessable::keys(space, tenant)?;
        let derive = || {
            blake3::derive_key(
                "onebox key of page tokens",
                &[&of_partition[..], &of_tenant].concat(),
            )
        };
        Ok((!of_tenant.is_empty()).then(|| PageKey(derive())))
    }

    /// Returns the key of the row that a move writes.
    pub fn row_key(tenant: TenantId) -> Vec<u8> {
        keyspace::key(tenant, PLATFORM_TABLE, PAGE_KEY, &())
    }

    /// Returns the value of that row.
    pub fn to_row(&self) -> Vec<u8> {
        self.0.to_vec()
    }

    pub(super) fn encrypt(&self, list: ListMarks, position: &[u8]) -> Vec<u8> {
        let mut padded = [list.as_flattened(), position, &[PADDING_MARK]].concat();
        padded.resize(padded.len().next_multiple_of(BLOCK_BYTES), 0);
        self.cipher().encrypt(&NONCE.into(), &padded[..]).expect("keys are below 64 GiB")
    }

    pub(super) fn decrypt(&self, list: ListMarks, token: &[u8]) -> Option<Vec<u8>> {
        let padded = self.cipher().decrypt(&NONCE.into(), token).ok()?;
        let (marks, rest) = padded.split_at_checked(size_of::<ListMarks>())?;
        let position = &rest[..rest.iter().rposition(|byte| *byte == PADDING_MARK)?];
        let mut pairs = marks.as_chunks().0.iter().zip(&list);
        pairs.any(|(found, expected)| found == expected).then(|| position.to_vec())
    }

    fn cipher(&self) -> Aes256GcmSiv {
        Aes256GcmSiv::new((&self.0).into())
    }
}

/// The rules for the tokens of one kind of code.
#[doc(hidden)]
#[derive(Default)]
pub struct PageRules {
    pub(crate) key: Option<PageKey>,
    /// A clear token can be forged, so a caller could search for a hidden value with it. Only queries
    /// refuse it, because runs and timers have stored such tokens.
    pub(crate) refuses_clear: bool,
    /// The rows that `apply` writes must follow from the events alone.
    pub(crate) issues_clear: bool,
}
