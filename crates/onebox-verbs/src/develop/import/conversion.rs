//! Converts the rows of a table to requests, and identifies them.
//!
//! Invariant: the content of a row is its canonical request without secret fields. It does not
//! depend on how the file was saved, and the log gets no hash of a password.

use std::borrow::Cow;
use std::collections::BTreeMap;

use onebox_service::{BadRequest, MethodId, Service};
use onebox_spreadsheets::{Row, Table};
use onebox_web::formats;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use xxhash_rust::xxh3::xxh3_64;

use super::reading::Reading;

/// The rows that [`Conversion::hash_fields`] reads.
const HASHED_ROWS_MAX: usize = 10_000;

pub(super) struct Conversion<'s> {
    pub(super) table: Table,
    pub(super) reading: Reading,
    service: &'s dyn Service,
    method: MethodId,
    json: String,
}

pub(super) type FieldHashes = BTreeMap<u32, u64>;

pub(super) struct Content {
    pub(super) bytes: Vec<u8>,
    pub(super) has_secrets: bool,
}

impl Conversion<'_> {
    pub(super) fn new(
        table: Table,
        reading: Reading,
        service: &dyn Service,
        method: MethodId,
    ) -> Conversion<'_> {
        Conversion { table, reading, service, method, json: String::new() }
    }

    /// Parses the request as the gateway does. The error rejects the row.
    pub(super) fn content(&mut self, row: &Row) -> Result<Content, String> {
        self.json.clear();
        self.table.write_request(row, &mut self.json)?;
        let request = self.service.request_from_json(self.method, self.json.as_bytes(), &[]);
        let request = request.map_err(|bad| BadRequest { at: None, ..bad }.to_string())?;
        if let Cow::Owned(bytes) = self.service.redact_request(self.method, &request) {
            return Ok(Content { has_secrets: bytes != request, bytes });
        }
        Ok(Content { bytes: request, has_secrets: false })
    }

    /// Returns the JSON of a valid request for the terminal.
    pub(super) fn without_secrets(&self, json: &str) -> Result<String, String> {
        let request = self.service.request_from_json(self.method, json.as_bytes(), &[]);
        let request = request.map_err(|bad| bad.to_string())?;
        let schema = self.service.schema();
        Ok(match self.service.redact_request(self.method, &request) {
            Cow::Borrowed(_) => json.to_owned(),
            Cow::Owned(rest) => {
                (formats(schema).body)(schema.info(self.method).request, &rest).to_string()
            }
        })
    }

    /// Returns the method and the request of the last [`Self::content`].
    pub(super) fn call(&self) -> (&str, &str) {
        (&self.reading.method, &self.json)
    }

    /// Counts an occurrence. The inner error rejects the row.
    pub(super) fn identify(
        &mut self,
        row: &Row,
        content: &Content,
    ) -> Result<Result<String, String>, String> {
        self.table.identify(row, &self.reading.method, &content.bytes)
    }

    /// Returns a hash for each field that the first rows fill, by its number. The order of these rows
    /// does not matter.
    pub(super) fn hash_fields(&mut self) -> Result<FieldHashes, String> {
        let mut hashes = FieldHashes::new();
        for _ in 0..HASHED_ROWS_MAX {
            let Some(row) = self.table.next_row()? else { break };
            let Ok(Content { bytes, .. }) = self.content(&row) else { continue };
            let mut rest = &bytes[..];
            while let (field, Ok((number, wire_type))) = (rest, decode_key(&mut rest))
                && skip_field(wire_type, number, &mut rest, DecodeContext::default()).is_ok()
            {
                let sum = hashes.entry(number).or_default();
                *sum = sum.wrapping_add(xxh3_64(&field[..field.len() - rest.len()]));
            }
        }
        self.table.rewind().map(|()| hashes)
    }

    /// Returns the identities of at most `count` rows: the first ones, which an interrupted import
    /// has marked, and others from the whole file.
    pub(super) fn sample(&mut self, count: usize) -> Result<Vec<String>, String> {
        let distance = self.table.row_count / (count - count / 4) as u64 + 1;
        let mut sample = Vec::new();
        let mut number = 0_u64;
        while sample.len() < count
            && let Some(row) = self.table.next_row()?
        {
            number += 1;
            if (sample.len() < count / 4 || number.is_multiple_of(distance))
                && let Ok(content) = self.content(&row)
            {
                sample.extend(self.identify(&row, &content)?);
            }
        }
        self.table.rewind().map(|()| sample)
    }
}
