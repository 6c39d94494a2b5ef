//! Divides a scan into pages with tokens, as in Google's AIP-158.
//!
//! A token is base64url of the key of the last row, without the prefix of the scan. It is
//! [encrypted](super::page_key) together with table, index, prefix and direction. It omits the id of
//! the tenant, which a move changes. A *clear* token begins with a checksum of all these instead (8
//! bytes, little endian).
//!
//! Invariant: a token only narrows a scan. Even a forged token leads to no row outside of it.

use std::ops::ControlFlow;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use xxhash_rust::xxh3::xxh3_64;

use super::page_key::ListMarks;
use super::{Cursor, Entry, Index, PageRules, Row, Scan, decode, row_of_entry};
use crate::storage::keyspace::{self, Bytes};
use crate::{Code, Outcome, Read, Refusal};

/// The rows of a page whose request has no `page_size`.
pub const PAGE_ROWS_DEFAULT: usize = 50;
/// The rows of the largest page.
pub const PAGE_ROWS_MAX: usize = 1_000;
/// The size at which a page ends early. Its last row may exceed it.
pub const PAGE_BYTES: usize = 1 << 20;

const FOREIGN_TOKEN: &str = "field page_token: it is no token of this list; send the \
    next_page_token of the previous page and change no field but page_size, or begin again without \
    a token";

/// The result of [`Scan::page`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page<R> {
    /// The rows, in the order of the scan.
    pub rows: Vec<R>,
    /// The `page_token` of the next page. Empty on the last page.
    pub next_page_token: String,
}

/// The tokens of a list that is no single scan, such as a tree or two merged tables.
///
/// A position consists of numbers. The checksum detects mistakes, but a caller can forge it.
#[derive(Debug, Clone)]
pub struct PageTokens {
    list: String,
}

impl PageTokens {
    /// `list` names the method and the values that select its items, like `GetStock 7`.
    #[must_use]
    pub fn new(list: impl Into<String>) -> PageTokens {
        PageTokens { list: list.into() }
    }

    /// Returns the token of a position.
    #[must_use]
    pub fn encode(&self, position: &[u64]) -> String {
        let position = foundationdb_tuple::pack(&position.to_vec());
        seal(self.checksum(&position), &position)
    }

    /// Returns the position of a token. An empty token has an empty position.
    ///
    /// # Errors
    /// INVALID_ARGUMENT for a damaged token, and for a token of another list.
    pub fn decode(&self, token: &str) -> Outcome<Vec<u64>> {
        if token.is_empty() {
            return Ok(Vec::new());
        }
        let position = unseal(token, |position| self.checksum(position))?;
        foundationdb_tuple::unpack(&position).map_err(|_| invalid(FOREIGN_TOKEN))
    }

    /// Returns the token of a position that contains values of rows. It is encrypted like that of a
    /// scan.
    #[doc(hidden)]
    #[must_use]
    pub fn encrypt(&self, read: &dyn Read, position: &[u8]) -> String {
        issue(read, self.marks(), position, || self.checksum(position))
    }

    /// Reverses [`PageTokens::encrypt`].
    ///
    /// # Errors
    /// As for [`PageTokens::decode`].
    #[doc(hidden)]
    pub fn decrypt(&self, read: &dyn Read, token: &str) -> Outcome<Vec<u8>> {
        accept(read, self.marks(), token, |position| self.checksum(position))
    }

    fn marks(&self) -> ListMarks {
        [mark(self.list.as_bytes()); 2]
    }

    fn checksum(&self, position: &[u8]) -> [u8; 8] {
        xxh3_64(&foundationdb_tuple::pack(&(self.list.as_str(), position))).to_le_bytes()
    }
}

impl<R: Row> Scan<'_, R> {
    /// Returns the rows after `page_token`, or the first rows if the token is empty. A `page_size`
    /// of 0 means 50. A page ends after 1,000 rows or 1 MiB. All pages cost the same.
    ///
    /// # Errors
    /// INVALID_ARGUMENT for a negative size, and for a token of another scan.
    ///
    /// # Panics
    /// If the scan has begun.
    pub fn page(mut self, page_size: impl Into<i64>, page_token: &str) -> Outcome<Page<R>> {
        let request = (page_size.into(), page_token);
        self.cursor.page(self.read, self.prefix_bytes, request, decode)
    }

    /// Skips all rows up to and including the position of `row`, which need not exist.
    ///
    /// # Panics
    /// If the scan has begun.
    #[must_use]
    pub fn after(mut self, row: &R) -> Self {
        self.cursor.assert_unused();
        self.cursor.skip_past(self.key_of(row));
        self
    }

    /// Returns the token of the page that follows a row of this scan.
    #[must_use]
    pub fn token_after(&self, row: &R) -> String {
        self.cursor.token_after(self.read, &self.key_of(row), self.prefix_bytes)
    }

    /// Returns the key of a row in the scanned index.
    fn key_of(&self, row: &R) -> Vec<u8> {
        self.cursor.assert_rows_have_positions();
        let index = Index::of_row::<R>(self.cursor.index);
        let mut primary = Vec::new();
        row.pack_key(&mut primary);
        let mut entries = Vec::new();
        row.pack_indexes(&mut |number, unique, fields| {
            if number == index.number {
                entries.push(Entry::new(index, unique, fields, &primary));
            }
        });
        self.cursor.position(self.read, (index, self.prefix_bytes), entries, &primary)
    }
}

impl Cursor {
    /// Returns the key at which the scan visits a row with these entries.
    pub(crate) fn position(
        &self,
        read: &dyn Read,
        (index, prefix_bytes): (Index, usize),
        mut entries: Vec<Entry>,
        primary: &[u8],
    ) -> Vec<u8> {
        let Some(list) = index.info.and_then(|info| info.list) else {
            // The primary key has no other fields.
            let own = || Entry::new(index, false, Vec::new(), primary);
            return index.key_of(read, entries.pop().unwrap_or_else(own), primary);
        };
        let prefix = &self.from[..prefix_bytes];
        let keys = entries.into_iter().map(|entry| index.key_of(read, entry, primary));
        let mut keys = Vec::from_iter(keys.filter(|key| key.starts_with(prefix)));
        keys.dedup();
        let name = index.info.map_or("", |info| info.fields[list].name);
        assert!(
            keys.len() == 1,
            "cannot continue after a row that has no single position in the scan of {name}; pass a \
             row with exactly one of the selected items, or use page()"
        );
        keys.swap_remove(0)
    }

    pub(crate) fn page<R>(
        &mut self,
        read: &dyn Read,
        prefix_bytes: usize,
        (page_size, page_token): (i64, &str),
        decode: impl Fn(&[u8]) -> R,
    ) -> Outcome<Page<R>> {
        self.assert_unused();
        let rows_max = match usize::try_from(page_size) {
            Ok(0) => PAGE_ROWS_DEFAULT,
            Ok(size) => size.min(PAGE_ROWS_MAX),
            Err(_) => {
                return Err(invalid("field page_size: it is negative; omit it for the default"));
            }
        };
        if !page_token.is_empty() {
            self.skip_past(self.key_of_token(read, page_token, prefix_bytes)?);
        }
        let (rows, last_key) = self.first_rows(read, rows_max, decode);
        let token = last_key.map(|key| self.token_after(read, &key, prefix_bytes));
        Ok(Page { rows, next_page_token: token.unwrap_or_default() })
    }

    fn token_after(&self, read: &dyn Read, key: &[u8], prefix_bytes: usize) -> String {
        let (prefix, position) = key.split_at(prefix_bytes.min(key.len()));
        issue(read, self.marks(prefix), position, || self.checksum(key))
    }

    /// Also returns the key of the last row, if more rows follow.
    fn first_rows<R>(
        &self,
        read: &dyn Read,
        rows_max: usize,
        decode: impl Fn(&[u8]) -> R,
    ) -> (Vec<R>, Option<Vec<u8>>) {
        let (mut values, mut bytes, mut has_more) = (Vec::new(), 0, false);
        let mut keys = Vec::new();
        self.scan(read, &mut |key, value| {
            has_more = values.len() == rows_max || bytes >= PAGE_BYTES;
            if has_more {
                return ControlFlow::Break(());
            }
            bytes += value.len();
            values.push((keys.len()..keys.len() + key.len(), Bytes::from(value)));
            keys.extend_from_slice(key);
            ControlFlow::Continue(())
        });
        let (mut rows, mut bytes) = (Vec::with_capacity(values.len()), 0);
        let mut last_key = 0..0;
        for (key, mut value) in values {
            if bytes >= PAGE_BYTES {
                has_more = true;
                break;
            }
            last_key = key;
            if self.index > 0 {
                value = row_of_entry(read, self.table, &value);
            }
            bytes += value.len();
            rows.push(decode(&value));
        }
        (rows, has_more.then(|| keys[last_key].to_vec()))
    }

    fn key_of_token(&self, read: &dyn Read, token: &str, prefix_bytes: usize) -> Outcome<Vec<u8>> {
        let prefix = &self.from[..prefix_bytes];
        let key = |position: &[u8]| [prefix, position].concat();
        accept(read, self.marks(prefix), token, |it| self.checksum(&key(it))).map(|it| key(&it))
    }

    fn checksum(&self, key: &[u8]) -> [u8; 8] {
        xxh3_64(&self.identity(key)).to_le_bytes()
    }

    /// Identifies the list twice. A rename keeps its numbers, and the change of another index keeps
    /// its names, but copies the table to a new id.
    fn marks(&self, prefix: &[u8]) -> ListMarks {
        [self.identity(prefix), self.identity_by_names(prefix)].map(|identity| mark(&identity))
    }

    /// Like [`Cursor::identity`], with names instead of numbers.
    fn identity_by_names(&self, prefix: &[u8]) -> Vec<u8> {
        let Some((table, key)) = self.list.declared else { return self.identity(prefix) };
        let order = [self.list.info.map_or(&[][..], |info| info.fields), key]
            .map(|fields| Vec::from_iter(fields.iter().map(|field| field.name)).join(","))
            .join(";");
        let prefix = keyspace::split(prefix).expect("the prefix has a head");
        foundationdb_tuple::pack(&(table, order, self.direction as u32, prefix.fields))
    }

    /// Returns the direction of the scan, and a key or a prefix without its tenant.
    fn identity(&self, key: &[u8]) -> Vec<u8> {
        let key = keyspace::split(key).expect("the key has a head");
        foundationdb_tuple::pack(&(key.table, key.index, self.direction as u32, key.fields))
    }
}

fn mark(identity: &[u8]) -> [u8; 8] {
    *blake3::hash(identity).as_bytes().first_chunk().expect("a hash has 32 bytes")
}

fn issue(
    read: &dyn Read,
    list: ListMarks,
    position: &[u8],
    checksum: impl Fn() -> [u8; 8],
) -> String {
    match read.lend_page_rules() {
        PageRules { key: Some(secret), issues_clear: false, .. } => {
            URL_SAFE_NO_PAD.encode(secret.encrypt(list, position))
        }
        _ => seal(checksum(), position),
    }
}

/// Returns the position of a token from [`issue`].
fn accept(
    read: &dyn Read,
    list: ListMarks,
    token: &str,
    checksum: impl Fn(&[u8]) -> [u8; 8],
) -> Outcome<Vec<u8>> {
    let rules = read.lend_page_rules();
    let bytes = URL_SAFE_NO_PAD.decode(token).unwrap_or_default();
    match rules.key.and_then(|secret| secret.decrypt(list, &bytes)) {
        Some(position) => Ok(position),
        None if rules.refuses_clear => Err(invalid(FOREIGN_TOKEN)),
        None => unseal(token, checksum),
    }
}

fn seal(checksum: [u8; 8], position: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode([&checksum, position].concat())
}

/// Returns the position of a token whose checksum is right.
fn unseal(token: &str, checksum: impl Fn(&[u8]) -> [u8; 8]) -> Outcome<Vec<u8>> {
    match URL_SAFE_NO_PAD.decode(token).unwrap_or_default().split_first_chunk() {
        Some((found, position)) if *found == checksum(position) => Ok(position.to_vec()),
        Some(_) | None => Err(invalid(FOREIGN_TOKEN)),
    }
}

fn invalid(message: &str) -> Refusal {
    Refusal::platform(Code::InvalidArgument, message)
}
