//! Divides the rows of a statement into pages, as in AIP-158. A token has the sort keys of the last
//! row, and the number of the rows so far with just these keys.
//!
//! Invariant: a write between two pages shifts no row with other keys than the last one.

use onebox_service::format::{self, Format};
use onebox_service::table::{PAGE_ROWS_DEFAULT, PAGE_ROWS_MAX};
use onebox_service::untyped::RequestAccess;
use onebox_service::{Outcome, PageTokens};
use prost::Message;
use prost_reflect::DynamicMessage;

use super::method::Method;
use crate::compile::SortKey;
use crate::errors::invalid;
use crate::value::{Held, Value};
use crate::values::collations::are_equal;

pub(super) const PAGE_FIELDS: [&str; 2] = ["page_size", "page_token"];
pub(super) const NEXT_PAGE_TOKEN: &str = "next_page_token";

/// The fields of a request that select a page.
pub(super) struct PageRequest {
    pub(super) size: usize,
    token: String,
    /// Names the method and the other fields.
    list: String,
}

/// One execution of a statement with pages.
pub(super) struct Page<'p> {
    keys: &'p [SortKey],
    tokens: PageTokens,
    /// The tokens before format 7 count the earlier rows. Timers and runs can have stored one.
    counting: PageTokens,
    /// The keys in the token. Empty for the first page.
    pub(super) start: Vec<Held>,
    /// The rows at the start that earlier pages had.
    pub(super) repeated: u32,
    /// The keys of the last row so far, and the number of the rows with them.
    last: Vec<Held>,
    ties: u32,
    /// The rows since the start.
    passed: u64,
}

#[derive(Message)]
struct Position {
    /// Each begins with a letter for its kind.
    #[prost(bytes = "vec", repeated, tag = "1")]
    keys: Vec<Vec<u8>>,
    #[prost(uint32, tag = "2")]
    ties: u32,
}

impl PageRequest {
    pub(super) fn of(name: &str, method: &Method, request: &[u8]) -> Outcome<PageRequest> {
        let request = DynamicMessage::decode(method.request.clone(), request);
        let mut request = request.map_err(|_| invalid("the request cannot be decoded"))?;
        let [size, token] = PAGE_FIELDS.map(|name| request.take_field_by_name(name));
        let size = size.and_then(|it| it.as_i32().map(i64::from).or(it.as_u32().map(i64::from)));
        let size = match usize::try_from(size.unwrap_or(0)) {
            Ok(0) => PAGE_ROWS_DEFAULT,
            Ok(size) => size.min(PAGE_ROWS_MAX),
            Err(_) => {
                return Err(invalid("field page_size: it is negative; omit it for the default"));
            }
        };
        // The encoding of a map has no fixed order.
        method.request.fields().filter(|it| it.is_map()).for_each(|it| request.clear_field(&it));
        let token = token.as_ref().and_then(|it| it.as_str()).unwrap_or("").to_owned();
        Ok(PageRequest { size, token, list: format!("{name} {:02x?}", request.encode_to_vec()) })
    }

    pub(super) fn begin<'p>(
        &self,
        keys: &'p [SortKey],
        access: &dyn RequestAccess,
    ) -> Outcome<Page<'p>> {
        // A push that changes the order invalidates the tokens.
        let order = keys.iter().map(|it| {
            let kind = it.kind.to_string();
            let kind = kind.split(' ').next().unwrap_or_default();
            format!(" {} {kind} {} {}", it.text, it.is_descending, it.has_nulls_first)
        });
        let tokens = PageTokens::new(self.list.clone() + &String::from_iter(order));
        let counting = PageTokens::new(&self.list);
        let (start, repeated) = match counting.decode(&self.token) {
            Ok(offset) => {
                (Vec::new(), offset.first().map_or(0, |it| u32::try_from(*it).unwrap_or(u32::MAX)))
            }
            Err(foreign) => {
                let position =
                    Position::decode(&tokens.decrypt(access, &self.token)?[..]).unwrap_or_default();
                let start =
                    Option::<Vec<Held>>::from_iter(position.keys.iter().map(|it| decode(it)));
                (start.filter(|it| it.len() == keys.len()).ok_or(foreign)?, position.ties)
            }
        };
        Ok(Page { keys, tokens, counting, start, repeated, last: Vec::new(), ties: 0, passed: 0 })
    }
}

impl Page<'_> {
    /// Returns the conditions for the rows from the start on, in the order of their rows. Each has
    /// equalities and then one bound, so it is one range of an index. The keys of the start are the
    /// parameters from `first_number` on.
    ///
    /// If SQLite sorts all rows, there is one condition, which no index serves. Each page then has the
    /// plan of the first one, and thus its order of ties.
    pub(super) fn ranges(&self, first_number: usize, is_sorted: bool) -> Vec<String> {
        let (mut ranges, mut equalities) = (Vec::new(), String::new());
        for (at, (key, value)) in self.keys.iter().zip(&self.start).enumerate() {
            let (SortKey { sql, is_descending, has_nulls_first, .. }, number) =
                (key, first_number + at);
            let sql = format!("{}{sql}", if is_sorted { "+" } else { "" });
            let (is_null, is_last) = (*value == Held::NULL, at + 1 == self.keys.len());
            if is_null == *has_nulls_first {
                ranges.push(format!(
                    "{equalities}{sql} IS {}NULL",
                    if is_null { "NOT " } else { "" }
                ));
            }
            if !is_null {
                let operator = if *is_descending { "<" } else { ">" };
                ranges.push(format!(
                    "{equalities}{sql} {operator}{} ?{number}",
                    if is_last { "=" } else { "" }
                ));
            } else if is_last {
                ranges.push(format!("{equalities}{sql} IS NULL"));
            }
            equalities += &if is_null {
                format!("{sql} IS NULL AND ")
            } else {
                format!("{sql} = ?{number} AND ")
            };
        }
        ranges.reverse();
        match is_sorted {
            _ if ranges.is_empty() => vec!["1".to_owned()],
            true => vec![ranges.join(" OR ")],
            false => ranges,
        }
    }

    fn has_keys(&self, row: &[Value<'_>], values: &[Held]) -> bool {
        self.keys
            .iter()
            .zip(values)
            .all(|(key, value)| are_equal(row[key.position], value.view(), &key.kind))
    }

    /// Returns true if an earlier page has had the next row.
    pub(super) fn is_repeated(&mut self, row: &[Value<'_>]) -> bool {
        let is_repeated = self.repeated > 0 && self.has_keys(row, &self.start);
        self.repeated = if is_repeated { self.repeated - 1 } else { 0 };
        is_repeated
    }

    /// Notes a row of this page or of an earlier one.
    pub(super) fn pass(&mut self, row: &[Value<'_>]) {
        if self.ties == 0 || !self.has_keys(row, &self.last) {
            self.last.clear();
            self.last.extend(self.keys.iter().map(|key| row[key.position].hold()));
            self.ties = 0;
        }
        self.ties += 1;
        self.passed += 1;
    }

    pub(super) fn next_token(&self, access: &dyn RequestAccess) -> String {
        let active = access.lend_keyspace().and_then(|it| format::active(it).ok());
        if self.start.is_empty() && active.is_some_and(|it| it < Format::V7) {
            return self.counting.encode(&[self.passed]);
        }
        let keys = self.last.iter().map(|it| encode(it.view())).collect();
        self.tokens.encrypt(access, &Position { keys, ties: self.ties }.encode_to_vec())
    }
}

fn encode(value: Value<'_>) -> Vec<u8> {
    match value {
        Value::Null => Vec::new(),
        Value::Integer(number) => [&b"i"[..], &number.to_le_bytes()].concat(),
        Value::Large(number) => [&b"l"[..], &number.to_le_bytes()].concat(),
        Value::Real(number) => [&b"r"[..], &number.to_le_bytes()].concat(),
        Value::Text(text) => [b"t", text].concat(),
        Value::Blob(blob) => [b"b", blob].concat(),
    }
}

fn decode(bytes: &[u8]) -> Option<Held> {
    let value = match bytes {
        [] => Value::Null,
        [b'i', number @ ..] => Value::Integer(i64::from_le_bytes(number.try_into().ok()?)),
        [b'l', number @ ..] => Value::Large(u128::from_le_bytes(number.try_into().ok()?)),
        [b'r', number @ ..] => Value::Real(f64::from_le_bytes(number.try_into().ok()?)),
        [b't', text @ ..] => Value::Text(text),
        [b'b', blob @ ..] => Value::Blob(blob),
        _ => return None,
    };
    Some(value.hold())
}
