//! The text that stands for a personal value. FORMAT.md of `onebox-replica` has its layout.
//!
//! The cipher is AES-256-GCM-SIV with a fixed nonce, so sealing needs no entropy. A token reveals
//! the rounded length of its value, and whether another value of the same person is equal.

use aes_gcm_siv::aead::Aead;
use aes_gcm_siv::{Aes256GcmSiv, KeyInit};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::encoding::{decode_varint, encode_varint};
use xxhash_rust::xxh3::xxh3_64;

use super::tree::Secret;

/// The beginning of each token. Unicode reserves this code point for the internal use of programs.
pub const MARK: &str = "\u{fdd0}";

/// Values are padded to a multiple of this length, with [`END`] and zeros.
const PADDED_BYTES: usize = 32;
const END: u8 = 0x80;
const NONCE: [u8; 12] = [0; 12];
/// An erased token has a number of this length in place of its value.
const SALT_BYTES: usize = 8;

/// The clear part of a token.
#[derive(Clone, Copy)]
pub(super) struct Header<'t> {
    /// The key is in the keyring. Otherwise it is public.
    pub(super) is_protected: bool,
    pub(super) generation: u32,
    pub(super) person: &'t str,
}

/// Returns true if a value is a whole, unchanged token. A caller can forge such a value, so only
/// [`Persons::open`](super::Persons::open) proves its origin.
#[must_use]
pub fn is_sealed(stored: &[u8]) -> bool {
    body(stored).is_some_and(|body| Header::split(&body).is_some())
}

/// Returns the id of the person in a token.
#[must_use]
pub fn person_of(stored: &[u8]) -> Option<String> {
    Header::split(&body(stored)?).map(|(header, _)| header.person.to_owned())
}

/// Like [`person_of`], but returns `None` for an [`erased_token`], which has no value.
#[must_use]
pub fn owner_of_value(stored: &[u8]) -> Option<String> {
    let body = body(stored)?;
    let (header, encrypted) = Header::split(&body)?;
    (!is_erased(encrypted)).then(|| header.person.to_owned())
}

/// Returns the token that stands for a value of an erased person. Tokens with different salts
/// differ, so they collide in no unique index.
#[must_use]
pub fn erased_token(person: &str, salt: u64) -> String {
    let mut body = Header { is_protected: false, generation: 0, person }.encode();
    body.extend(salt.to_le_bytes());
    encode(body)
}

pub(super) fn is_erased(encrypted: &[u8]) -> bool {
    encrypted.len() == SALT_BYTES
}

pub(super) fn seal(secret: &Secret, tenant: &str, header: Header<'_>, clear: &[u8]) -> String {
    let mut padded = vec![0; (clear.len() + 1).next_multiple_of(PADDED_BYTES)];
    padded[..clear.len()].copy_from_slice(clear);
    padded[clear.len()] = END;
    let mut body = header.encode();
    let encrypted = cipher(secret, &body, tenant).encrypt(&NONCE.into(), &padded[..]);
    body.extend(encrypted.expect("values are below 64 GiB"));
    encode(body)
}

fn encode(mut body: Vec<u8>) -> String {
    body.extend(checksum(&body));
    let mut token = MARK.to_owned();
    URL_SAFE_NO_PAD.encode_string(body, &mut token);
    token
}

/// Returns `None` if the token was sealed with another key, tenant or header.
pub(super) fn open(
    secret: &Secret,
    tenant: &str,
    header: Header<'_>,
    encrypted: &[u8],
) -> Option<Vec<u8>> {
    let cipher = cipher(secret, &header.encode(), tenant);
    let mut clear = cipher.decrypt(&NONCE.into(), encrypted).ok()?;
    clear.truncate(clear.iter().rposition(|byte| *byte == END)?);
    Some(clear)
}

/// Returns the header and the encrypted value of a token whose checksum is correct.
pub(super) fn body(stored: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = URL_SAFE_NO_PAD.decode(stored.strip_prefix(MARK.as_bytes())?).ok()?;
    let (body, stored_checksum) = bytes.split_last_chunk::<4>()?;
    let length = (checksum(body) == *stored_checksum).then_some(body.len())?;
    bytes.truncate(length);
    Some(bytes)
}

impl Header<'_> {
    /// Splits a body into its header and the encrypted value.
    pub(super) fn split(mut body: &[u8]) -> Option<(Header<'_>, &[u8])> {
        let keys = decode_varint(&mut body).ok()?;
        let length = usize::from(*body.split_off_first()?);
        let person = std::str::from_utf8(body.split_off(..length)?).ok()?;
        let generation = u32::try_from(keys >> 1).ok()?;
        Some((Header { is_protected: keys & 1 == 1, generation, person }, body))
    }

    fn encode(self) -> Vec<u8> {
        let mut out = Vec::with_capacity(128);
        encode_varint(u64::from(self.generation) << 1 | u64::from(self.is_protected), &mut out);
        out.push(u8::try_from(self.person.len()).expect("the length of the id is checked"));
        out.extend_from_slice(self.person.as_bytes());
        out
    }
}

fn cipher(secret: &Secret, header: &[u8], tenant: &str) -> Aes256GcmSiv {
    let key = blake3::hash(&[&secret[..], header, tenant.as_bytes()].concat());
    Aes256GcmSiv::new(key.as_bytes().into())
}

fn checksum(body: &[u8]) -> [u8; 4] {
    (xxh3_64(body) as u32).to_le_bytes()
}
