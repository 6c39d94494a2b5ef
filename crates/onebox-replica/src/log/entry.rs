//! Encodes and decodes the data of log entries: executed requests with their events and responses.
//!
//! The format is ordinary protobuf; FORMAT.md has the schema. The code is written by hand, so that
//! requests are appended to the open entry as they are executed, and decoded without copying.
//!
//! To read the events of the log, decode an entry, then its records, then their private parts:
//!
//! ```
//! # fn read(data: &[u8]) -> Result<(), String> {
//! # use onebox_replica::entry::Entry;
//! for record in Entry::decode(data)?.records() {
//!     let record = record?;
//!     for event in record.private()?.events() {
//!         println!("{} event {}: {:?}", record.tenant, event.number, event.id);
//!     }
//! }
//! # Ok(())
//! # }
//! ```

use onebox_service::execute::RecordedEvents;
use onebox_service::version::FIRST_VERSION;
use onebox_service::{Caller, EventId, Format, Sealed, TenantId, Time};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

pub use super::record_kind::{Properties, RecordKind};
pub use crate::log::row_hashes::HashKey;

/// The kind of log entries with requests, and of those without any data.
pub const KIND_DATA: u8 = 0;

/// How long sessions and idempotency keys are kept. Each entry contains the values it was executed
/// with, so that a replay does not depend on the current configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Microseconds after which an unused session expires.
    pub session_idle_micros: u64,
    /// Microseconds for which an idempotency key is retained.
    pub idempotency_micros: u64,
}

/// A decoded record: one executed request. Its fields are the clear part, which an erasure keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'e> {
    /// The kind of request.
    pub kind: RecordKind,
    /// The tenant whose rows the request wrote.
    pub tenant: TenantId,
    /// The session that sent the request; 0 for none.
    pub session: u64,
    /// The request's sequence number in its session.
    pub sequence: u64,
    /// The client has acknowledged the responses to all requests of the session below this number.
    pub acknowledged_below: u64,
    /// The id of the authenticated caller; empty for none.
    pub caller: &'e str,
    /// Name of the method.
    pub method: &'e str,
    /// Length of the encoded request.
    pub request_bytes: u32,
    /// Length of the encoded response.
    pub response_bytes: u32,
    /// Length of all encoded events together.
    pub event_bytes: u32,
    /// The number of events.
    pub event_count: u32,
    /// The number of the first event among all events of the tenant; 0 if there are no events.
    pub first_event: u64,
    /// Hash of the rows that the request wrote; 0 if it wrote none.
    pub rows_hash: u128,
    /// The size in bytes of the earlier records of the entry.
    pub offset: u32,
    /// The encoded clear part.
    clear: &'e [u8],
    /// The encoded private part.
    private: &'e [u8],
}

/// The private part of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Private<'e> {
    /// The encoded request, without secrets.
    pub request: Sealed<&'e [u8]>,
    /// The encoded response, without secrets.
    pub response: Sealed<&'e [u8]>,
    /// The idempotency key; empty for none.
    pub idempotency_key: &'e str,
    /// Hash of method and request, if there is an idempotency key.
    pub fingerprint: u128,
    /// The new hash key of the tenant, if this is its first record.
    pub hash_key: Option<HashKey>,
    /// The encoded inputs for a re-execution; empty if followers only apply the record.
    pub inputs: &'e [u8],
    /// The encoded writes of the events, if the service logs them.
    pub rows: Option<&'e [u8]>,
    /// The encoded roles. `None` for a caller that has all roles and lists none.
    roles: Option<&'e [u8]>,
    first_event: u64,
    /// The events as encoded fields of the private part.
    events: &'e [u8],
}

/// An event in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LoggedEvent<'e> {
    /// The number of the event. The events of each tenant are numbered from 1, without gaps.
    pub number: u64,
    /// The event's id in the schema.
    pub id: EventId,
    /// The encoded event.
    pub data: Sealed<&'e [u8]>,
}

impl<'e> Record<'e> {
    /// Returns true if the key of the private part is destroyed.
    pub fn is_erased(&self) -> bool {
        self.private.first() == Some(&0)
    }

    /// Returns the place of the private part in the data of its entry, unless the part is empty.
    pub(crate) fn private_range(&self, entry: &[u8]) -> Option<std::ops::Range<usize>> {
        let start = entry.element_offset(self.private.first()?)?;
        Some(start..start + self.private.len())
    }

    /// Decodes the private part. The part of an erased tenant is empty.
    ///
    /// # Errors
    /// The reason why the bytes are invalid.
    pub fn private(&self) -> Result<Private<'e>, String> {
        let bytes = self.private;
        let mut private = Private {
            request: Sealed::default(),
            response: Sealed::default(),
            idempotency_key: "",
            fingerprint: 0,
            hash_key: None,
            inputs: &[],
            rows: None,
            roles: None,
            first_event: self.first_event,
            events: &[],
        };
        if self.is_erased() {
            return Ok(private);
        }
        let mut wire = Wire(bytes);
        let (mut events_from, mut events_to) = (None, 0);
        let (mut event_count, mut event_bytes) = (0, 0);
        loop {
            let at = bytes.len() - wire.0.len();
            let Some((field, value)) = wire.next()? else { break };
            match (field, value) {
                (1, Value::Bytes(bytes)) => private.request = Sealed::from_stored(bytes),
                (2, Value::Bytes(event)) => {
                    events_from.get_or_insert(at);
                    events_to = bytes.len() - wire.0.len();
                    event_count += 1;
                    event_bytes += decode_event(event)?.1.len();
                }
                (3, Value::Bytes(bytes)) => private.response = Sealed::from_stored(bytes),
                (4, Value::Bytes(bytes)) => private.idempotency_key = decode_text(bytes)?,
                (5, Value::Bytes(bytes)) => private.fingerprint = decode_hash(bytes)?,
                (6, Value::Bytes(bytes)) => private.hash_key = Some(HashKey::decode(bytes)?),
                (7, Value::Bytes(bytes)) => private.inputs = bytes,
                (8, Value::Bytes(bytes)) => {
                    decode_roles(bytes, |_| {})?;
                    private.roles = Some(bytes);
                }
                (9, Value::Bytes(bytes)) => private.rows = Some(bytes),
                (field, _) => {
                    return Err(format!("unknown field {field} in the private part of a record"));
                }
            }
        }
        let found = [private.request.len(), private.response.len(), event_bytes, event_count];
        let expected =
            [self.request_bytes, self.response_bytes, self.event_bytes, self.event_count];
        if found != expected.map(|length| length as usize) {
            return Err(format!(
                "the private part of a record has the lengths {found:?}, and its clear part states \
                 {expected:?}"
            ));
        }
        private.events = events_from.map_or(&[], |from| &bytes[from..events_to]);
        Ok(private)
    }

    fn hash(&self) -> u128 {
        xxh3_128(self.clear)
    }
}

impl<'e> Private<'e> {
    /// Returns the caller with its roles. `name` is [`Record::caller`].
    pub fn caller(&self, name: &str) -> Caller {
        let mut roles = Vec::new();
        let decode = |bytes| decode_roles(bytes, |role| roles.push(role.to_owned())) == Ok(true);
        let has_all_roles = self.roles.is_none_or(decode);
        Caller { name: name.to_owned(), roles, has_all_roles }
    }

    /// Returns a copy without the events.
    pub fn without_events(&self) -> Private<'e> {
        Private { events: &[], rows: None, ..*self }
    }

    /// Returns a copy whose events must be applied.
    pub fn without_rows(&self) -> Private<'e> {
        Private { rows: None, ..*self }
    }

    /// Returns the events, in order.
    pub fn events(&self) -> impl Iterator<Item = LoggedEvent<'e>> + use<'e> {
        Events { wire: Wire(self.events), number: self.first_event }
    }
}

/// The header of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryHeader {
    /// The entry's log time.
    pub time: Time,
    /// The format that is active at the end of the entry.
    pub format: Format,
    /// The active version of the service's apply functions at the start of the entry.
    pub service_version: u32,
    /// Seed of the random numbers that requests draw.
    pub seed: u64,
    /// How long sessions and idempotency keys are kept.
    pub retention: Retention,
    /// The hash chain before the entry.
    pub chain_before: u128,
    /// Hash of the rows that were written after the last record.
    pub rows_hash: u128,
}

/// Encodes the records of the open entry.
#[derive(Debug, Default)]
pub struct EntryWriter {
    records: Vec<u8>,
    /// The hashes of the records, 16 bytes each.
    record_hashes: Vec<u8>,
    /// Buffers for the parts of the record that is being encoded.
    clear: Vec<u8>,
    private: Vec<u8>,
    methods: Vec<&'static str>,
}

/// A record to encode. The fields are those of [`Record`] and [`Private`].
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the fields are those of Record and Private")]
pub struct NewRecord<'r> {
    pub kind: RecordKind,
    pub tenant: TenantId,
    pub session: u64,
    pub sequence: u64,
    pub acknowledged_below: u64,
    pub caller: &'r str,
    pub method: &'static str,
    pub first_event: u64,
    pub rows_hash: u128,
    pub request: Sealed<&'r [u8]>,
    pub response: Sealed<&'r [u8]>,
    pub idempotency_key: &'r str,
    pub fingerprint: u128,
    pub hash_key: Option<HashKey>,
    pub inputs: &'r [u8],
    pub roles: &'r Caller,
}

impl EntryWriter {
    /// Returns the size of the encoded records in bytes.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Returns true if there are no records.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Removes all records.
    pub fn clear(&mut self) {
        self.records.clear();
        self.record_hashes.clear();
        self.methods.clear();
    }

    /// Appends a record with its events.
    pub fn push(&mut self, new: &NewRecord<'_>, events: &RecordedEvents) {
        self.encode_private(new, events);
        self.encode_clear(new, events);
        self.record_hashes.extend_from_slice(&xxh3_128(&self.clear).to_le_bytes());
        let private_len = match self.private.len() {
            0 => 0,
            length => 1 + varint_len(length as u64) + length,
        };
        put_length(&mut self.records, 10, self.clear.len() + private_len);
        self.records.extend_from_slice(&self.clear);
        put_bytes(&mut self.records, 14, &self.private);
    }

    fn encode_clear(&mut self, new: &NewRecord<'_>, events: &RecordedEvents) {
        let method =
            self.methods.iter().position(|name| *name == new.method).unwrap_or_else(|| {
                self.methods.push(new.method);
                self.methods.len() - 1
            });
        let out = &mut self.clear;
        out.clear();
        put_number(out, 1, new.tenant.0);
        put_number(out, 2, new.session);
        put_number(out, 3, new.sequence);
        put_number(out, 4, new.acknowledged_below);
        put_bytes(out, 5, new.caller.as_bytes());
        put_number(out, 6, new.kind as u64);
        put_number(out, 7, method as u64);
        put_number(out, 8, new.request.len() as u64);
        put_number(out, 9, new.response.len() as u64);
        put_number(out, 10, events.iter().map(|(_, event)| event.len() as u64).sum());
        put_number(out, 11, events.iter().len() as u64);
        put_number(out, 12, new.first_event);
        if new.rows_hash != 0 {
            put_bytes(out, 13, &new.rows_hash.to_le_bytes());
        }
    }

    fn encode_private(&mut self, new: &NewRecord<'_>, events: &RecordedEvents) {
        let out = &mut self.private;
        out.clear();
        put_bytes(out, 1, new.request.into_stored());
        for (id, event) in events.iter() {
            let length =
                1 + varint_len(u64::from(id.0)) + 1 + varint_len(event.len() as u64) + event.len();
            put_length(out, 2, length);
            put_number_or_zero(out, 1, u64::from(id.0));
            put_length(out, 2, event.len());
            out.extend_from_slice(event);
        }
        put_bytes(out, 3, new.response.into_stored());
        put_bytes(out, 4, new.idempotency_key.as_bytes());
        if !new.idempotency_key.is_empty() {
            put_bytes(out, 5, &new.fingerprint.to_le_bytes());
        }
        if let Some(key) = new.hash_key {
            put_bytes(out, 6, key.as_bytes());
        }
        put_bytes(out, 7, new.inputs);
        put_roles(out, new.roles);
        if let Some(rows) = events.rows() {
            put_length(out, 9, rows.len());
            out.extend_from_slice(rows);
        }
    }

    /// Returns the encoded entry and the hash chain after it. Removes all records.
    pub fn seal(&mut self, header: &EntryHeader) -> (Vec<u8>, u128) {
        let mut out = Vec::with_capacity(self.records.len() + 96 + 24 * self.methods.len());
        put_fixed(&mut out, 1, header.time.0);
        put_number(&mut out, 2, u64::from(header.format.0));
        if header.service_version != FIRST_VERSION {
            put_number(&mut out, 3, u64::from(header.service_version));
        }
        put_fixed(&mut out, 4, header.seed);
        put_number(&mut out, 5, header.retention.session_idle_micros);
        put_number(&mut out, 6, header.retention.idempotency_micros);
        put_bytes(&mut out, 7, &header.chain_before.to_le_bytes());
        put_bytes(&mut out, 8, &header.rows_hash.to_le_bytes());
        for method in self.methods.drain(..) {
            // An empty name is encoded too: records refer to methods by their position.
            put_length(&mut out, 9, method.len());
            out.extend_from_slice(method.as_bytes());
        }
        let chain = chain_after(&out, &self.record_hashes);
        out.append(&mut self.records);
        self.record_hashes.clear();
        (out, chain)
    }
}

/// Returns the hash chain after an entry. The header contains the chain before it.
fn chain_after(header: &[u8], record_hashes: &[u8]) -> u128 {
    let mut hash = Xxh3::new();
    hash.update(header);
    hash.update(record_hashes);
    hash.digest128()
}

/// A decoded entry. Its records are decoded by the iterator [`Entry::records`].
#[derive(Debug)]
pub struct Entry<'e> {
    /// The header.
    pub header: EntryHeader,
    header_bytes: &'e [u8],
    methods: Vec<&'e str>,
    records: &'e [u8],
}

impl<'e> Entry<'e> {
    /// Decodes the header of an entry.
    ///
    /// # Errors
    /// The reason why the bytes are invalid.
    pub fn decode(bytes: &'e [u8]) -> Result<Entry<'e>, String> {
        let mut wire = Wire(bytes);
        let mut header = EntryHeader {
            time: Time(0),
            format: Format(0),
            service_version: FIRST_VERSION,
            seed: 0,
            retention: Retention { session_idle_micros: 0, idempotency_micros: 0 },
            chain_before: 0,
            rows_hash: 0,
        };
        let mut methods = Vec::new();
        let records = loop {
            let rest = wire.0;
            let Some((field, value)) = wire.next()? else { break rest };
            match (field, value) {
                (1, Value::Fixed(time)) => header.time = Time(time),
                (2, Value::Number(version)) => header.format = decode_format(version)?,
                (3, Value::Number(version)) => header.service_version = version as u32,
                (4, Value::Fixed(seed)) => header.seed = seed,
                (5, Value::Number(micros)) => header.retention.session_idle_micros = micros,
                (6, Value::Number(micros)) => header.retention.idempotency_micros = micros,
                (7, Value::Bytes(bytes)) => header.chain_before = decode_hash(bytes)?,
                (8, Value::Bytes(bytes)) => header.rows_hash = decode_hash(bytes)?,
                (9, Value::Bytes(bytes)) => methods.push(decode_text(bytes)?),
                (10, Value::Bytes(_)) => break rest,
                (field, _) => return Err(format!("unknown field {field} in the entry header")),
            }
        };
        let header_bytes = &bytes[..bytes.len() - records.len()];
        Ok(Entry { header, header_bytes, methods, records })
    }

    /// Decodes the records, in order.
    pub fn records(&self) -> impl Iterator<Item = Result<Record<'e>, String>> + '_ {
        let mut wire = Wire(self.records);
        std::iter::from_fn(move || {
            let offset = (self.records.len() - wire.0.len()) as u32;
            match wire.next() {
                Ok(None) => None,
                Ok(Some((10, Value::Bytes(bytes)))) => Some(self.record(bytes, offset)),
                Ok(Some((field, _))) => {
                    Some(Err(format!("field {field} between the records of an entry")))
                }
                Err(error) => Some(Err(error)),
            }
        })
    }

    /// Returns the hash chain after the entry. It does not depend on the private parts of the
    /// records. The next entry with records contains it as `chain_before`.
    ///
    /// # Errors
    /// The reason why a record is invalid.
    pub fn chain_after(&self) -> Result<u128, String> {
        Ok(self.chain_of(&self.records().collect::<Result<Vec<_>, _>>()?))
    }

    /// Like [`Entry::chain_after`], with all records of the entry.
    pub(crate) fn chain_of(&self, records: &[Record<'_>]) -> u128 {
        let hashes = Vec::from_iter(records.iter().map(|record| record.hash().to_le_bytes()));
        chain_after(self.header_bytes, hashes.as_flattened())
    }

    fn record(&self, bytes: &'e [u8], offset: u32) -> Result<Record<'e>, String> {
        let mut record = Record {
            kind: RecordKind::Call,
            tenant: TenantId(0),
            session: 0,
            sequence: 0,
            acknowledged_below: 0,
            caller: "",
            method: "",
            request_bytes: 0,
            response_bytes: 0,
            event_bytes: 0,
            event_count: 0,
            first_event: 0,
            rows_hash: 0,
            offset,
            clear: bytes,
            private: &[],
        };
        let mut method = 0;
        let mut wire = Wire(bytes);
        loop {
            let at = bytes.len() - wire.0.len();
            let Some((field, value)) = wire.next()? else { break };
            match (field, value) {
                (1, Value::Number(tenant)) => record.tenant = TenantId(tenant),
                (2, Value::Number(session)) => record.session = session,
                (3, Value::Number(sequence)) => record.sequence = sequence,
                (4, Value::Number(below)) => record.acknowledged_below = below,
                (5, Value::Bytes(bytes)) => record.caller = decode_text(bytes)?,
                (6, Value::Number(kind)) => record.kind = decode_kind(kind)?,
                (7, Value::Number(position)) => method = position as usize,
                (8, Value::Number(bytes)) => record.request_bytes = decode_u32(bytes)?,
                (9, Value::Number(bytes)) => record.response_bytes = decode_u32(bytes)?,
                (10, Value::Number(bytes)) => record.event_bytes = decode_u32(bytes)?,
                (11, Value::Number(count)) => record.event_count = decode_u32(count)?,
                (12, Value::Number(number)) => record.first_event = number,
                (13, Value::Bytes(bytes)) => record.rows_hash = decode_hash(bytes)?,
                (14, Value::Bytes(private)) => {
                    if !wire.0.is_empty() {
                        return Err("a record continues after its private part".to_owned());
                    }
                    (record.clear, record.private) = (&bytes[..at], private);
                }
                (field, _) => return Err(format!("unknown field {field} in a record")),
            }
        }
        record.method = self.methods.get(method).copied().ok_or_else(|| {
            format!("a record refers to method {method} of {}", self.methods.len())
        })?;
        Ok(record)
    }
}

fn put_roles(out: &mut Vec<u8>, Caller { roles, has_all_roles, .. }: &Caller) {
    if *has_all_roles && roles.is_empty() {
        return;
    }
    let names = roles.iter().map(|role| 1 + varint_len(role.len() as u64) + role.len());
    put_length(out, 8, names.sum::<usize>() + 2 * usize::from(*has_all_roles));
    for role in roles {
        put_length(out, 1, role.len());
        out.extend_from_slice(role.as_bytes());
    }
    put_number(out, 2, u64::from(*has_all_roles));
}

/// Calls `each` with the listed roles. Returns true if the caller has all roles.
fn decode_roles(bytes: &[u8], mut each: impl FnMut(&str)) -> Result<bool, String> {
    let (mut wire, mut has_all) = (Wire(bytes), false);
    while let Some(field) = wire.next()? {
        match field {
            (1, Value::Bytes(role)) => each(decode_text(role)?),
            (2, Value::Number(number)) => has_all = number != 0,
            (field, _) => return Err(format!("unknown field {field} in the roles of a record")),
        }
    }
    Ok(has_all)
}

fn decode_u32(number: u64) -> Result<u32, String> {
    u32::try_from(number).map_err(|_| format!("{number} exceeds 32 bits"))
}

/// The format precedes all fields that depend on it.
fn decode_format(number: u64) -> Result<Format, String> {
    let (format, oldest, newest) = (Format(decode_u32(number)?), Format::V3, Format::NEWEST);
    if format.is_supported() {
        return Ok(format);
    }
    Err(format!("it has format {format}, and this build supports {oldest} to {newest}"))
}

struct Events<'e> {
    wire: Wire<'e>,
    /// The number of the next event.
    number: u64,
}

impl<'e> Iterator for Events<'e> {
    type Item = LoggedEvent<'e>;

    fn next(&mut self) -> Option<Self::Item> {
        // Protobuf allows other fields between two events.
        let event = loop {
            let field = self.wire.next().expect("Record::private has decoded the events");
            if let (2, Value::Bytes(event)) = field? {
                break event;
            }
        };
        let (id, data) = decode_event(event).expect("Record::private has decoded the events");
        let number = self.number;
        self.number = number.saturating_add(1);
        Some(LoggedEvent { number, id, data: Sealed::from_stored(data) })
    }
}

fn decode_event(bytes: &[u8]) -> Result<(EventId, &[u8]), String> {
    let (mut id, mut data): (u32, &[u8]) = (0, &[]);
    let mut wire = Wire(bytes);
    while let Some((field, value)) = wire.next()? {
        match (field, value) {
            (1, Value::Number(number)) => id = decode_u32(number)?,
            (2, Value::Bytes(bytes)) => data = bytes,
            (field, _) => return Err(format!("unknown field {field} in an event")),
        }
    }
    Ok((EventId(id), data))
}

/// Decodes protobuf fields from the front of a slice.
struct Wire<'e>(&'e [u8]);

enum Value<'e> {
    Number(u64),
    Fixed(u64),
    Bytes(&'e [u8]),
}

impl<'e> Wire<'e> {
    #[inline(always)]
    fn next(&mut self) -> Result<Option<(u64, Value<'e>)>, String> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let tag = self.number()?;
        let value = match tag & 7 {
            0 => Value::Number(self.number()?),
            1 => Value::Fixed(u64::from_le_bytes(
                self.take(8)?.try_into().expect("8 bytes were taken"),
            )),
            2 => {
                let length = self.number()?;
                Value::Bytes(self.take(length)?)
            }
            other => return Err(format!("unsupported protobuf wire type {other}")),
        };
        Ok(Some((tag >> 3, value)))
    }

    #[inline(always)]
    fn number(&mut self) -> Result<u64, String> {
        let [byte @ 0..0x80, rest @ ..] = self.0 else { return self.long_number() };
        self.0 = rest;
        Ok(u64::from(*byte))
    }

    fn long_number(&mut self) -> Result<u64, String> {
        let mut number = 0u64;
        for (position, byte) in self.0.iter().take(10).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * position);
            if byte & 0x80 == 0 {
                self.0 = &self.0[position + 1..];
                return Ok(number);
            }
        }
        Err("a number has more than 10 bytes or is truncated".to_owned())
    }

    #[inline]
    fn take(&mut self, length: u64) -> Result<&'e [u8], String> {
        let length = usize::try_from(length).ok().filter(|length| *length <= self.0.len());
        let length = length.ok_or_else(|| "a field is longer than its message".to_owned())?;
        let (taken, rest) = self.0.split_at(length);
        self.0 = rest;
        Ok(taken)
    }
}

fn decode_text(bytes: &[u8]) -> Result<&str, String> {
    std::str::from_utf8(bytes).map_err(|_| "a string is not UTF-8".to_owned())
}

fn decode_hash(bytes: &[u8]) -> Result<u128, String> {
    Ok(u128::from_le_bytes(
        bytes.try_into().map_err(|_| format!("a hash has {} bytes instead of 16", bytes.len()))?,
    ))
}

fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn varint_len(number: u64) -> usize {
    (64 - (number | 1).leading_zeros() as usize).div_ceil(7)
}

fn put_number(out: &mut Vec<u8>, field: u8, number: u64) {
    if number != 0 {
        put_number_or_zero(out, field, number);
    }
}

fn put_number_or_zero(out: &mut Vec<u8>, field: u8, number: u64) {
    put_tagged(out, field << 3, number);
}

fn put_fixed(out: &mut Vec<u8>, field: u8, number: u64) {
    out.push(field << 3 | 1);
    out.extend_from_slice(&number.to_le_bytes());
}

fn put_length(out: &mut Vec<u8>, field: u8, length: usize) {
    put_tagged(out, field << 3 | 2, length as u64);
}

#[inline(always)]
fn put_tagged(out: &mut Vec<u8>, tag: u8, number: u64) {
    if number < 0x80 {
        return out.extend_from_slice(&[tag, number as u8]);
    }
    out.push(tag);
    put_varint(out, number);
}

#[inline(always)]
fn put_bytes(out: &mut Vec<u8>, field: u8, bytes: &[u8]) {
    if !bytes.is_empty() {
        put_length(out, field, bytes.len());
        out.extend_from_slice(bytes);
    }
}

fn decode_kind(number: u64) -> Result<RecordKind, String> {
    let kind = i32::try_from(number).ok().and_then(|number| RecordKind::try_from(number).ok());
    kind.ok_or_else(|| format!("unknown record kind {number}"))
}

#[cfg(test)]
mod tests;
