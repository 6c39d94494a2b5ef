//! Gives each row of an import its identity: a key, or its content and occurrence.
//!
//! Invariant: clusters store these identities, so their computation never changes.

use xxhash_rust::xxh3::{xxh3_64, xxh3_128, xxh3_128_with_seed};

use super::occurrences::Occurrences;
use super::{shown, temporary_file_error};

/// A longer key is replaced by its hash.
const KEY_BYTES_MAX: usize = 64;

/// The identities of the rows of one input, in their order. All are plain strings of JSON.
#[derive(Default)]
pub struct Identities(Occurrences);

impl Identities {
    /// Returns the identity of the next row. `request` is its canonical encoding.
    ///
    /// # Errors
    /// A temporary file has failed.
    pub fn of_content(&mut self, method: &str, request: &[u8]) -> Result<String, String> {
        self.next_occurrence(content_hash(method, request))
    }

    /// A rejected row keeps its `former` identity unless its content has changed. The third of
    /// three equal rows would otherwise be the first in the file of rejected rows. If a mended row
    /// equals another row of that file, the later of the two gets the first free occurrence.
    pub(super) fn of_rejected(
        &mut self,
        method: &str,
        request: &[u8],
        former: &str,
    ) -> Result<String, String> {
        let hash = content_hash(method, request);
        let kept =
            former.split_once('-').filter(|(it, _)| u128::from_str_radix(it, 16) == Ok(hash));
        if let Some(occurrence) = kept.and_then(|(_, occurrence)| occurrence.parse().ok()) {
            let identity = content_identity(hash, occurrence);
            // The joined files of two runs have the same row twice.
            if !self.is_first("was kept", &identity)? || self.is_first("is taken", &identity)? {
                return Ok(identity);
            }
        }
        loop {
            let identity = self.next_occurrence(hash)?;
            if self.is_first("is taken", &identity)? {
                return Ok(identity);
            }
        }
    }

    fn next_occurrence(&mut self, hash: u128) -> Result<String, String> {
        Ok(content_identity(hash, self.0.count(hash).map_err(temporary_file_error)?))
    }

    /// Records a fact about an identity, and returns true if it is new. No method is named `fact`.
    fn is_first(&mut self, fact: &str, identity: &str) -> Result<bool, String> {
        let count = self.0.count(content_hash(fact, identity.as_bytes()));
        Ok(count.map_err(temporary_file_error)? == 1)
    }

    /// The inner error rejects the row.
    pub(super) fn of_key(
        &mut self,
        column: &str,
        key: &str,
    ) -> Result<Result<String, String>, String> {
        if key.is_empty() {
            return Ok(Err(format!("the key {column} is empty")));
        }
        if is_rounded(key) {
            return Ok(Err(format!(
                "the key {} has lost digits in a spreadsheet; load its column as text",
                shown(key)
            )));
        }
        let key = without_leading_zeros(key);
        if self.0.count(xxh3_128(key.as_bytes()) >> 32).map_err(temporary_file_error)? > 1 {
            return Ok(Err(format!("an earlier row of this file has the key {}", shown(key))));
        }
        Ok(Ok([&plain(column), ":", &plain(key)].concat()))
    }
}

/// A spreadsheet saves `001` as `1`, so both are one key.
pub(super) fn without_leading_zeros(key: &str) -> &str {
    if !key.starts_with('0') || !key.bytes().all(|byte| byte.is_ascii_digit()) {
        return key;
    }
    match key.trim_start_matches('0') {
        "" => "0",
        digits => digits,
    }
}

/// Recognizes a long number as a spreadsheet saves it, like `1.23457E+15`.
fn is_rounded(key: &str) -> bool {
    key.contains("E+") && key.replace(',', ".").parse::<f64>().is_ok()
}

fn content_hash(method: &str, request: &[u8]) -> u128 {
    xxh3_128_with_seed(request, xxh3_64(method.as_bytes())) >> 32
}

fn content_identity(hash: u128, occurrence: u32) -> String {
    format!("{hash:024x}-{occurrence}")
}

/// Keeps a short text, because ascending keys are cheaper to store than their hashes.
fn plain(text: &str) -> std::borrow::Cow<'_, str> {
    let is_special = |byte: u8| byte.is_ascii_control() || b"\"\\~".contains(&byte);
    match text.len() > KEY_BYTES_MAX || text.bytes().any(is_special) {
        true => format!("~{:032x}", xxh3_128(text.as_bytes())).into(),
        false => text.into(),
    }
}
