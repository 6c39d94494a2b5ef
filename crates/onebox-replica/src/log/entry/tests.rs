//! Tests of the entry encoding: round trips, compatibility with the schema in FORMAT.md, damaged
//! bytes, and golden bytes.

use std::borrow::Cow;

use expect_test::expect;
use onebox_service::keyspace::EachRow;
use onebox_service::{
    Apply, BadRequest, Event, Fault, Keyspace, KeyspaceMut, MethodId, Outcome, Reader, Rows,
    Schema, Sealed, Service, Tx, execute,
};
use prost::Message as _;

use super::*;

/// The messages of FORMAT.md, encoded and decoded by prost.
mod schema {
    #[derive(Clone, PartialEq, prost::Message)]
    pub(super) struct Entry {
        #[prost(fixed64, tag = "1")]
        pub(super) time: u64,
        #[prost(uint32, tag = "2")]
        pub(super) format: u32,
        #[prost(uint32, tag = "3")]
        pub(super) service_version: u32,
        #[prost(fixed64, tag = "4")]
        pub(super) seed: u64,
        #[prost(uint64, tag = "5")]
        pub(super) session_idle_micros: u64,
        #[prost(uint64, tag = "6")]
        pub(super) idempotency_micros: u64,
        #[prost(bytes = "vec", tag = "7")]
        pub(super) chain_before: Vec<u8>,
        #[prost(bytes = "vec", tag = "8")]
        pub(super) rows_hash: Vec<u8>,
        #[prost(string, repeated, tag = "9")]
        pub(super) methods: Vec<String>,
        #[prost(message, repeated, tag = "10")]
        pub(super) records: Vec<Record>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub(super) struct Record {
        #[prost(uint64, tag = "1")]
        pub(super) tenant: u64,
        #[prost(uint64, tag = "2")]
        pub(super) session: u64,
        #[prost(uint64, tag = "3")]
        pub(super) sequence: u64,
        #[prost(uint64, tag = "4")]
        pub(super) acknowledged_below: u64,
        #[prost(string, tag = "5")]
        pub(super) caller: String,
        #[prost(uint32, tag = "6")]
        pub(super) kind: u32,
        #[prost(uint32, tag = "7")]
        pub(super) method: u32,
        #[prost(uint32, tag = "8")]
        pub(super) request_bytes: u32,
        #[prost(uint32, tag = "9")]
        pub(super) response_bytes: u32,
        #[prost(uint32, tag = "10")]
        pub(super) event_bytes: u32,
        #[prost(uint32, tag = "11")]
        pub(super) event_count: u32,
        #[prost(uint64, tag = "12")]
        pub(super) first_event: u64,
        #[prost(bytes = "vec", tag = "13")]
        pub(super) rows_hash: Vec<u8>,
        #[prost(message, optional, tag = "14")]
        pub(super) private: Option<Private>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub(super) struct Private {
        #[prost(bytes = "vec", tag = "1")]
        pub(super) request: Vec<u8>,
        #[prost(message, repeated, tag = "2")]
        pub(super) events: Vec<Event>,
        #[prost(bytes = "vec", tag = "3")]
        pub(super) response: Vec<u8>,
        #[prost(string, tag = "4")]
        pub(super) idempotency_key: String,
        #[prost(bytes = "vec", tag = "5")]
        pub(super) fingerprint: Vec<u8>,
        #[prost(bytes = "vec", tag = "6")]
        pub(super) hash_key: Vec<u8>,
    }

    #[derive(Clone, PartialEq, prost::Message)]
    pub(super) struct Event {
        #[prost(uint32, tag = "1")]
        pub(super) id: u32,
        #[prost(bytes = "vec", tag = "2")]
        pub(super) data: Vec<u8>,
    }
}

/// A xorshift random generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    /// Returns numbers with 0 to 64 bits, all lengths equally often.
    fn number(&mut self) -> u64 {
        let bits = self.below(65) as u32;
        let number = self.below(u64::MAX);
        if bits == 0 { 0 } else { number >> (64 - bits) }
    }

    fn bytes(&mut self) -> Vec<u8> {
        let length = [0, 1, 5, 127, 128, 300, 20_000][self.below(7) as usize];
        (0..length).map(|_| self.below(256) as u8).collect()
    }

    fn record(&mut self, methods: u64) -> schema::Record {
        let idempotency_key = if self.below(2) == 0 {
            String::new()
        } else {
            "ключ ".repeat(1 + self.below(4) as usize)
        };
        let fingerprint = if idempotency_key.is_empty() {
            Vec::new()
        } else {
            (0..16).map(|_| self.below(256) as u8).collect()
        };
        let events = (0..self.below(4))
            .map(|_| schema::Event { id: EVENTS[self.below(5) as usize], data: self.bytes() });
        let events: Vec<_> = events.collect();
        let event_count = events.len();
        let private = schema::Private {
            request: self.bytes(),
            events,
            response: self.bytes(),
            idempotency_key,
            fingerprint,
            hash_key: if self.below(4) == 0 { vec![7; 32] } else { Vec::new() },
        };
        schema::Record {
            tenant: self.number(),
            session: self.number(),
            sequence: self.number(),
            acknowledged_below: self.number(),
            caller: ["", "", "alice", "сервис"][self.below(4) as usize].to_owned(),
            kind: self.below(4) as u32,
            method: self.below(methods) as u32,
            first_event: if event_count == 0 { 0 } else { 1 + self.number() / 2 },
            rows_hash: if self.below(3) == 0 { Vec::new() } else { self.hash() },
            ..with_private(private)
        }
    }

    fn hash(&mut self) -> Vec<u8> {
        (0..16).map(|_| 1 + self.below(255) as u8).collect()
    }

    fn entry(&mut self) -> schema::Entry {
        let records: Vec<_> = (0..1 + self.below(5)).map(|_| self.record(3)).collect();
        // The writer lists methods in the order in which records first refer to them.
        let mut order: Vec<u32> = Vec::new();
        let records = records.into_iter().map(|record| {
            let position =
                order.iter().position(|method| *method == record.method).unwrap_or_else(|| {
                    order.push(record.method);
                    order.len() - 1
                });
            schema::Record { method: position as u32, ..record }
        });
        let records = records.collect();
        schema::Entry {
            time: self.number(),
            format: 3,
            service_version: [0, 2, u32::MAX][self.below(3) as usize],
            seed: self.number(),
            session_idle_micros: self.number(),
            idempotency_micros: self.number(),
            chain_before: self.hash(),
            rows_hash: self.hash(),
            methods: order.iter().map(|method| METHODS[*method as usize].to_owned()).collect(),
            records,
        }
    }
}

/// Returns an empty record with a private part, and the lengths of that part.
fn with_private(private: schema::Private) -> schema::Record {
    schema::Record {
        request_bytes: private.request.len() as u32,
        response_bytes: private.response.len() as u32,
        event_bytes: private.events.iter().map(|event| event.data.len() as u32).sum(),
        event_count: private.events.len() as u32,
        private: Some(private).filter(|private| *private != schema::Private::default()),
        ..schema::Record::default()
    }
}

const METHODS: [&str; 3] = ["", "Set", "AMethodWithALongName"];

/// Event ids with encodings of different lengths.
const EVENTS: [u32; 5] = [1, 127, 128, 300, u32::MAX];

/// Records events with arbitrary data, as a feature does.
fn recorded(events: &[schema::Event]) -> RecordedEvents {
    let mut recorded = RecordedEvents::default();
    let request =
        schema::Private { events: events.to_vec(), ..schema::Private::default() }.encode_to_vec();
    let budget = crate::Limits::default().budget;
    let context = execute::Context {
        tenant: TenantId(1),
        now: Time(0),
        seed: 0,
        budget,
        caller: &onebox_service::ANONYMOUS,
        trigger: onebox_service::Trigger::None,
    };
    execute::execute(&Recorder, MethodId(0), &request, &mut NoRows, &context, &mut recorded)
        .expect("recording events does not fail");
    recorded
}

/// An event with arbitrary bytes as its encoding.
#[derive(Debug, Default)]
struct Raw<const ID: u32>(Vec<u8>);

impl<const ID: u32> prost::Message for Raw<ID> {
    fn encode_raw(&self, buf: &mut impl prost::bytes::BufMut) {
        buf.put_slice(&self.0);
    }
    fn merge_field(
        &mut self,
        _: u32,
        _: prost::encoding::WireType,
        _: &mut impl prost::bytes::Buf,
        _: prost::encoding::DecodeContext,
    ) -> Result<(), prost::DecodeError> {
        unreachable!("the tests do not decode events")
    }
    fn encoded_len(&self) -> usize {
        self.0.len()
    }
    fn clear(&mut self) {}
}

impl<const NUMBER: u32> Event for Raw<NUMBER> {
    const ID: EventId = EventId(NUMBER);
    const NAME: &'static str = "Raw";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl<const NUMBER: u32> Apply for Raw<NUMBER> {
    fn apply(self, _: &mut Rows<'_>) {}
}

struct Recorder;

impl Service for Recorder {
    fn execute(&self, _: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        for event in schema::Private::decode(request).expect("the test encoded it").events {
            match event.id {
                1 => tx.record(Raw::<1>(event.data)),
                127 => tx.record(Raw::<127>(event.data)),
                128 => tx.record(Raw::<128>(event.data)),
                300 => tx.record(Raw::<300>(event.data)),
                u32::MAX => tx.record(Raw::<{ u32::MAX }>(event.data)),
                other => panic!("event {other} is not in EVENTS"),
            }
        }
        Ok(Vec::new())
    }
    fn schema(&self) -> &'static Schema {
        &Schema {
            name: "",
            service: "",
            methods: &[onebox_service::MethodInfo {
                name: "Run",
                read_only: false,
                allow: &[],
                is_public: false,
                routes: &[],
                request: "",
                response: "",
                limits: &onebox_service::MethodLimits::DEFAULT,
                function: None,
            }],
            events: &[],
            refusals: &[],
            tables: &[],
            draft: 1,
            descriptors: &[],
        }
    }
    fn query(&self, _: MethodId, _: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!("the tests only record events")
    }
    fn apply(&self, _: EventId, _: &[u8], _: &mut Rows<'_>) -> Result<(), String> {
        unreachable!("the tests only record events")
    }
    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!("the tests only record events")
    }
    fn request_from_binary(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, BadRequest> {
        unreachable!("the tests only record events")
    }
    fn redact_request<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!("the tests only record events")
    }
    fn redact_response<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!("the tests only record events")
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("the tests only record events")
    }
    fn specs(&self) -> Vec<onebox_service::Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!("the tests only record events")
    }
}

struct NoRows;

impl Keyspace for NoRows {
    fn get(&self, _: &[u8]) -> Result<Option<onebox_service::Bytes>, Fault> {
        Ok(None)
    }
    fn scan(&self, _: &[u8], _: &[u8], _: &mut EachRow<'_>) -> Result<(), Fault> {
        Ok(())
    }
}

impl KeyspaceMut for NoRows {
    fn put(&mut self, _: &[u8], _: &[u8]) -> Result<(), Fault> {
        Ok(())
    }
    fn delete(&mut self, _: &[u8]) -> Result<(), Fault> {
        Ok(())
    }
}

/// Encodes an entry with [`EntryWriter`].
fn encode(entry: &schema::Entry) -> Vec<u8> {
    let mut writer = EntryWriter::default();
    for record in &entry.records {
        let name = METHODS
            .iter()
            .find(|name| **name == entry.methods[record.method as usize])
            .expect("a known method");
        let private = record.private.clone().unwrap_or_default();
        let new = NewRecord {
            kind: decode_kind(u64::from(record.kind)).expect("a known kind"),
            tenant: TenantId(record.tenant),
            session: record.session,
            sequence: record.sequence,
            acknowledged_below: record.acknowledged_below,
            caller: &record.caller,
            method: name,
            first_event: record.first_event,
            rows_hash: decode_hash(&record.rows_hash).unwrap_or(0),
            request: Sealed::from_stored(&private.request),
            response: Sealed::from_stored(&private.response),
            idempotency_key: &private.idempotency_key,
            fingerprint: decode_hash(&private.fingerprint).unwrap_or(0),
            hash_key: HashKey::decode(&private.hash_key).ok(),
            inputs: &[],
            roles: &onebox_service::ANONYMOUS,
        };
        writer.push(&new, &recorded(&private.events));
    }
    let header = EntryHeader {
        time: Time(entry.time),
        format: onebox_service::Format(entry.format),
        service_version: entry.service_version.max(1),
        seed: entry.seed,
        retention: Retention {
            session_idle_micros: entry.session_idle_micros,
            idempotency_micros: entry.idempotency_micros,
        },
        chain_before: decode_hash(&entry.chain_before).expect("16 bytes"),
        rows_hash: decode_hash(&entry.rows_hash).expect("16 bytes"),
    };
    let (bytes, chain) = writer.seal(&header);
    assert_eq!(writer.len(), 0, "sealing removes all records");
    assert_eq!(Entry::decode(&bytes).and_then(|entry| entry.chain_after()), Ok(chain));
    bytes
}

/// Decodes an entry with [`Entry`].
fn decode(bytes: &[u8]) -> Result<schema::Entry, String> {
    let entry = Entry::decode(bytes)?;
    let hash = |hash: u128| if hash == 0 { Vec::new() } else { hash.to_le_bytes().to_vec() };
    let mut records = Vec::new();
    for record in entry.records() {
        let record = record?;
        let private = record.private()?;
        let method = entry
            .methods
            .iter()
            .position(|name| *name == record.method)
            .expect("the method is listed");
        let numbers = private.events().map(|event| event.number);
        assert!(
            numbers
                .eq((0..record.event_count).map(|at| record.first_event.saturating_add(at.into())))
        );
        let events = private
            .events()
            .map(|event| schema::Event { id: event.id.0, data: event.data.as_stored().to_vec() });
        let fingerprint = if private.idempotency_key.is_empty() {
            Vec::new()
        } else {
            private.fingerprint.to_le_bytes().to_vec()
        };
        let private = schema::Private {
            request: private.request.as_stored().to_vec(),
            events: events.collect(),
            response: private.response.as_stored().to_vec(),
            idempotency_key: private.idempotency_key.to_owned(),
            fingerprint,
            hash_key: private.hash_key.map_or_else(Vec::new, |key| key.as_bytes().to_vec()),
        };
        records.push(schema::Record {
            tenant: record.tenant.0,
            session: record.session,
            sequence: record.sequence,
            acknowledged_below: record.acknowledged_below,
            caller: record.caller.to_owned(),
            kind: record.kind as u32,
            method: method as u32,
            request_bytes: record.request_bytes,
            response_bytes: record.response_bytes,
            event_bytes: record.event_bytes,
            event_count: record.event_count,
            first_event: record.first_event,
            rows_hash: hash(record.rows_hash),
            private: Some(private).filter(|private| *private != schema::Private::default()),
        });
    }
    let EntryHeader { time, format, service_version, seed, retention, chain_before, rows_hash } =
        entry.header;
    Ok(schema::Entry {
        time: time.0,
        format: format.0,
        // Version 1 is not encoded.
        service_version: if service_version == 1 { 0 } else { service_version },
        seed,
        session_idle_micros: retention.session_idle_micros,
        idempotency_micros: retention.idempotency_micros,
        chain_before: hash(chain_before),
        rows_hash: hash(rows_hash),
        methods: entry.methods.iter().map(|name| (*name).to_owned()).collect(),
        records,
    })
}

#[test]
fn the_hash_chain_covers_the_clear_parts_and_no_private_part() {
    let chain_after = |entry: &schema::Entry| {
        let bytes = entry.encode_to_vec();
        Entry::decode(&bytes).and_then(|entry| entry.chain_after()).expect("the entry is valid")
    };
    for seed in 1..=100 {
        let entry = Random(seed).entry();
        let chain = chain_after(&entry);
        let mut erased = entry.clone();
        erased.records.iter_mut().for_each(|record| record.private = None);
        assert_eq!(chain_after(&erased), chain, "seed {seed}: private parts were removed");
        let position = Random(seed).below(entry.records.len() as u64) as usize;
        let changes: [fn(&mut schema::Record); 5] = [
            |record| record.tenant ^= 1,
            |record| record.sequence ^= 1,
            |record| record.caller.push('x'),
            |record| record.event_count ^= 1,
            |record| record.rows_hash = vec![0xff; 16],
        ];
        for change in changes {
            let mut changed = entry.clone();
            change(&mut changed.records[position]);
            assert_ne!(chain_after(&changed), chain, "seed {seed}: a clear part was changed");
        }
        let changed = schema::Entry { time: entry.time ^ 1, ..entry.clone() };
        assert_ne!(chain_after(&changed), chain, "seed {seed}: the header was changed");
        let mut changed = entry.clone();
        changed.records.pop();
        assert_ne!(chain_after(&changed), chain, "seed {seed}: a record was removed");
    }
}

#[test]
fn entries_decode_to_the_same_value_with_this_code_and_with_prost() {
    for seed in 1..=300 {
        let entry = Random(seed).entry();
        let bytes = encode(&entry);
        assert_eq!(decode(&bytes).as_ref(), Ok(&entry), "seed {seed}: decoded with Entry");
        assert_eq!(
            schema::Entry::decode(&bytes[..]).as_ref(),
            Ok(&entry),
            "seed {seed}: decoded with prost"
        );
    }
}

#[test]
fn a_writer_can_be_reused() {
    let mut writer = EntryWriter::default();
    let retention = Retention { session_idle_micros: 0, idempotency_micros: 0 };
    let header = EntryHeader {
        time: Time(1),
        format: onebox_service::Format::V3,
        service_version: 1,
        seed: 4,
        retention,
        chain_before: 2,
        rows_hash: 3,
    };
    let mut new = NewRecord {
        kind: RecordKind::Call,
        tenant: TenantId(1),
        session: 1,
        sequence: 1,
        acknowledged_below: 0,
        caller: "",
        method: "Set",
        first_event: 0,
        rows_hash: 0,
        request: Sealed::default(),
        response: Sealed::default(),
        idempotency_key: "",
        fingerprint: 0,
        hash_key: None,
        inputs: &[],
        roles: &onebox_service::ANONYMOUS,
    };
    writer.push(&new, &RecordedEvents::default());
    let (first, chain) = writer.seal(&header);
    new.method = "Get";
    writer.push(&new, &RecordedEvents::default());
    let (second, other_chain) = writer.seal(&header);
    assert_ne!(chain, other_chain);
    let methods = [first, second].map(|bytes| decode(&bytes).expect("the entry is valid").methods);
    assert_eq!(
        methods,
        [["Set"], ["Get"]],
        "the second entry does not list the first entry's methods"
    );
}

#[test]
fn a_truncated_entry_is_rejected_or_has_fewer_records() {
    let entry = Random(77).entry();
    let bytes = encode(&entry);
    let mut undetected = 0;
    for length in 0..bytes.len() {
        if let Ok(truncated) = decode(&bytes[..length]) {
            undetected += 1;
            assert!(
                truncated.records.len() < entry.records.len()
                    && entry.records.starts_with(&truncated.records),
                "truncated to {length} bytes"
            );
        }
    }
    // Truncation between two fields of the header or between two records cannot be detected here.
    // The log's checksums detect it.
    assert!(undetected < 20, "{undetected} truncated entries were decoded");
}

#[test]
fn flipped_bits_never_cause_a_panic() {
    let mut rejected = 0;
    for seed in 500..540 {
        let mut random = Random(seed);
        let bytes = encode(&random.entry());
        for _ in 0..400 {
            let mut damaged = bytes.clone();
            for _ in 0..=random.below(3) {
                // Half of the flips are in the header, where the decoder has the most cases.
                let reach =
                    if random.below(2) == 0 { 120.min(damaged.len()) } else { damaged.len() };
                damaged[random.below(reach as u64) as usize] ^= 1 << random.below(8);
            }
            rejected += usize::from(decode(&damaged).is_err());
        }
    }
    assert!(rejected > 1000, "{rejected} of 16,000 damaged entries were rejected");
}

#[test]
fn unknown_and_invalid_fields_are_rejected() {
    #[track_caller]
    fn check(entry: &schema::Entry, appended: &[u8], error: &str) {
        let bytes = [&entry.encode_to_vec(), appended].concat();
        assert_eq!(decode(&bytes), Err(error.to_owned()));
    }
    let valid = Random(3).entry();
    let with = |change: &dyn Fn(&mut schema::Record)| {
        let mut entry = valid.clone();
        change(entry.records.last_mut().expect("the entry has records"));
        entry
    };
    let with_private = |change: &dyn Fn(&mut schema::Private)| {
        with(&|record| change(record.private.get_or_insert_default()))
    };
    check(&with(&|record| record.kind = 99), &[], "unknown record kind 99");
    check(
        &with(&|record| record.method = 9),
        &[],
        &format!("a record refers to method 9 of {}", valid.methods.len()),
    );
    check(
        &with(&|record| record.rows_hash = vec![1; 15]),
        &[],
        "a hash has 15 bytes instead of 16",
    );
    check(
        &with_private(&|private| private.hash_key = vec![1; 31]),
        &[],
        "a hash key has 31 bytes instead of 32",
    );
    let other_lengths: [fn(&mut schema::Record); 4] = [
        |record| record.request_bytes += 1,
        |record| record.response_bytes += 1,
        |record| record.event_bytes += 1,
        |record| record.event_count += 1,
    ];
    for change in other_lengths {
        let error = decode(&with(&change).encode_to_vec()).expect_err("the lengths are wrong");
        assert!(error.contains("and its clear part states"), "{error}");
    }
    check(&with(&|_| {}), &[0x60, 1], "field 12 between the records of an entry");
    check(
        &schema::Entry { records: Vec::new(), ..valid.clone() },
        &[0x60, 1],
        "unknown field 12 in the entry header",
    );
    check(&with(&|_| {}), &[0x52, 2, 0x78, 1], "unknown field 15 in a record");
    check(
        &with(&|_| {}),
        &[0x52, 4, 0x72, 0, 0x08, 1],
        "a record continues after its private part",
    );
    check(
        &with(&|_| {}),
        &[0x52, 4, 0x72, 2, 0x60, 1],
        "unknown field 12 in the private part of a record",
    );
    check(&with(&|_| {}), &[0x55, 0, 0, 0, 0], "unsupported protobuf wire type 5");
    check(&with(&|_| {}), &[0xff; 10], "a number has more than 10 bytes or is truncated");
    check(&with(&|_| {}), &[0x52, 5, 1], "a field is longer than its message");
    check(&with(&|_| {}), &[0x52, 3, 0x2a, 1, 0xff], "a string is not UTF-8");
}

#[test]
fn the_encoding_has_not_changed() {
    let event = |id, data: &[u8]| schema::Event { id, data: data.to_vec() };
    let private = schema::Private {
        request: b"request".to_vec(),
        events: vec![event(1, b"event"), event(300, b"")],
        response: b"answer".to_vec(),
        idempotency_key: "key".to_owned(),
        fingerprint: (1..=16).collect(),
        hash_key: vec![0xcc; 32],
    };
    let call = schema::Record {
        tenant: 1,
        session: 2,
        sequence: 300,
        acknowledged_below: 299,
        caller: "alice".to_owned(),
        method: 1,
        first_event: 5,
        rows_hash: vec![0xdd; 16],
        ..with_private(private)
    };
    let response = 7u64.to_be_bytes().to_vec();
    let private = schema::Private { response, ..schema::Private::default() };
    let opened = schema::Record { kind: 2, ..with_private(private) };
    let entry = schema::Entry {
        time: 1_700_000_000_000_000,
        format: 3,
        service_version: 0,
        seed: 0x0102_0304_0506_0708,
        session_idle_micros: 3_600_000_000,
        idempotency_micros: 86_400_000_000,
        chain_before: vec![0xaa; 16],
        rows_hash: vec![0xbb; 16],
        methods: ["", "Set"].map(str::to_owned).to_vec(),
        records: vec![opened, call],
    };
    let hex: Vec<String> = encode(&entry)
        .chunks(32)
        .map(|line| line.iter().map(|byte| format!("{byte:02x}")).collect())
        .collect();
    expect![[r#"
        0900401e18240a060010032108070605040302012880c8ceb40d3080c0ddeec1
        023a10aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa4210bbbbbbbbbbbbbbbbbbbbbb
        bbbbbbbbbb4a004a03536574521030024808720a1a080000000000000007528d
        010801100218ac0220ab022a05616c6963653801400748065005580260056a10
        dddddddddddddddddddddddddddddddd725c0a07726571756573741209080112
        056576656e74120508ac0212001a06616e7377657222036b65792a1001020304
        05060708090a0b0c0d0e0f103220cccccccccccccccccccccccccccccccccccc
        cccccccccccccccccccccccccccc"#]]
    .assert_eq(&hex.join("\n"));
}
