//! An in-memory keyspace that counts reads, a table, and a service whose feature and query are
//! closures.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::keyspace::{EachRow, pack_onto};
use onebox_service::{
    Apply, BadRequest, Budget, Bytes, Event, EventId, EventInfo, Failure, Fault, FaultKind,
    Keyspace, KeyspaceMut, MethodId, Outcome, Read, Reader, Row, Rows, Schema, Service, Table,
    TenantId, Time, Tx,
};
use prost::Message;

/// An in-memory keyspace that counts reads and can return faults.
#[derive(Default, Clone)]
pub(crate) struct TestKeyspace {
    pub(crate) rows: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(crate) gets: Cell<usize>,
    pub(crate) steps: Cell<usize>,
    /// Number of reads before the first fault; `None` for no faults.
    pub(crate) reads_left: Cell<Option<usize>>,
}

impl TestKeyspace {
    fn read(&self) -> Result<(), Fault> {
        match self.reads_left.get() {
            Some(0) => Err(fault()),
            left => {
                self.reads_left.set(left.map(|left| left - 1));
                Ok(())
            }
        }
    }
}

pub(crate) fn fault() -> Fault {
    Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", "checksum mismatch")
}

impl Keyspace for TestKeyspace {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.gets.set(self.gets.get() + 1);
        self.read()?;
        Ok(self.rows.get(key).map(|value| Bytes::from(value.as_slice())))
    }
    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        for (key, value) in self.rows.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
        {
            self.steps.set(self.steps.get() + 1);
            self.read()?;
            if let ControlFlow::Break(()) = each(key, value) {
                break;
            }
        }
        Ok(())
    }
    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let rows = self.rows.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        for (key, value) in rows.rev() {
            self.steps.set(self.steps.get() + 1);
            self.read()?;
            if each(key, value).is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl KeyspaceMut for TestKeyspace {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.rows.insert(key.to_vec(), value.to_vec());
        Ok(())
    }
    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.rows.remove(key);
        Ok(())
    }
}

/// A row with a unique index of `code` and another index of `group` and `rank`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Item {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(string, tag = "2")]
    pub(crate) code: String,
    #[prost(string, tag = "3")]
    pub(crate) group: String,
    #[prost(sint64, tag = "4")]
    pub(crate) rank: i64,
}

pub(crate) const BY_CODE: u32 = 1;
pub(crate) const BY_GROUP: u32 = 2;

impl Row for Item {
    const TABLE: u32 = 1;
    const NAME: &'static str = "items";
    const INDEXED: bool = true;
    fn pack_key(&self, out: &mut Vec<u8>) {
        pack_onto(&self.id, out);
    }
    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>)) {
        let packed = |pack: &dyn Fn(&mut Vec<u8>)| {
            let mut fields = Vec::new();
            pack(&mut fields);
            fields
        };
        // Items without a code have no entry in this index.
        if !self.code.is_empty() {
            each(BY_CODE, true, packed(&|out| pack_onto(&self.code, out)));
        }
        each(BY_GROUP, false, packed(&|out| pack_onto(&(&self.group, self.rank), out)));
    }
}

pub(crate) fn item(id: u64, code: &str, group: &str, rank: i64) -> Item {
    Item { id, code: code.to_owned(), group: group.to_owned(), rank }
}

pub(crate) fn items(read: &dyn Read) -> Table<'_, Item> {
    Table::new(read)
}

/// An event that writes and deletes rows of the table `items`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Changed {
    #[prost(message, repeated, tag = "1")]
    pub(crate) put: Vec<Item>,
    #[prost(uint64, repeated, tag = "2")]
    pub(crate) delete: Vec<u64>,
    /// New ids, as in a field marked `new_id`.
    #[prost(uint64, repeated, tag = "3")]
    pub(crate) creates: Vec<u64>,
    #[prost(bool, tag = "4")]
    pub(crate) panics: bool,
}

impl Event for Changed {
    const ID: EventId = EventId(5);
    const NAME: &'static str = "Changed";
    fn new_ids(&self, each: &mut dyn FnMut(u64)) {
        self.creates.iter().copied().for_each(each);
    }
}

impl Apply for Changed {
    fn apply(self, rows: &mut Rows<'_>) {
        for item in &self.put {
            rows.put(item);
        }
        for id in &self.delete {
            rows.delete::<Item>(id);
        }
        assert!(!self.panics, "an event that cannot be applied");
    }
}

pub(crate) fn put(items: impl IntoIterator<Item = Item>) -> Changed {
    Changed { put: items.into_iter().collect(), ..Changed::default() }
}

pub(crate) fn delete(id: u64) -> Changed {
    Changed { delete: vec![id], ..Changed::default() }
}

/// Returns an event that writes no rows and contains these new ids.
pub(crate) fn with_new_ids(ids: impl IntoIterator<Item = u64>) -> Changed {
    Changed { creates: ids.into_iter().collect(), ..Changed::default() }
}

/// A budget that no test exceeds.
pub(crate) const UNLIMITED: Budget = Budget {
    rows_read_max: 100_000,
    rows_written_max: 100_000,
    scan_steps_max: 100_000,
    bytes_max: 100_000_000,
    events_max: 100_000,
    new_ids_max: 100_000,
    key_bytes_max: 1000,
};

pub(crate) fn context(budget: Budget) -> Context<'static> {
    let caller = &onebox_service::ANONYMOUS;
    Context {
        tenant: TenantId(3),
        now: Time(1000),
        seed: 42,
        budget,
        caller,
        trigger: onebox_service::Trigger::None,
    }
}

/// Runs a feature and returns its outcome and its events. Does not undo writes after a failure.
pub(crate) fn run(
    keyspace: &mut TestKeyspace,
    context: &Context,
    feature: impl Fn(&mut Tx<'_>) -> Outcome<Vec<u8>> + Send + Sync + 'static,
) -> Ran {
    let mut recorded = RecordedEvents::default();
    let outcome = execute::execute(
        &Running { feature, query: |_: &Reader<'_>| Ok(Vec::new()) },
        MethodId(0),
        &[],
        keyspace,
        context,
        &mut recorded,
    );
    Ran { outcome, recorded }
}

pub(crate) struct Ran {
    pub(crate) outcome: Result<Vec<u8>, Failure>,
    pub(crate) recorded: RecordedEvents,
}

/// Runs a feature that must succeed.
pub(crate) fn run_ok(
    keyspace: &mut TestKeyspace,
    feature: impl Fn(&mut Tx<'_>) + Send + Sync + 'static,
) -> RecordedEvents {
    let ran = run(keyspace, &context(UNLIMITED), move |tx| {
        feature(tx);
        Ok(Vec::new())
    });
    assert_eq!(ran.outcome, Ok(Vec::new()));
    ran.recorded
}

/// Runs a query.
pub(crate) fn run_query(
    keyspace: &TestKeyspace,
    context: &Context,
    query: impl Fn(&Reader<'_>) -> Outcome<Vec<u8>> + Send + Sync + 'static,
) -> Result<Vec<u8>, Failure> {
    let feature = |_: &mut Tx<'_>| Ok(Vec::new());
    execute::query(&Running { feature, query }, MethodId(0), &[], keyspace, context)
}

/// Applies recorded events to another keyspace.
pub(crate) fn replay(
    recorded: &RecordedEvents,
    keyspace: &mut TestKeyspace,
) -> Result<(), Failure> {
    let service = Running {
        feature: |_: &mut Tx<'_>| Ok(Vec::new()),
        query: |_: &Reader<'_>| Ok(Vec::new()),
    };
    execute::apply(&service, recorded.iter(), keyspace, TenantId(3), Time(1000))
}

/// A service whose feature and query are closures.
pub(crate) struct Running<F, Q> {
    pub(crate) feature: F,
    pub(crate) query: Q,
}

impl<F, Q> Service for Running<F, Q>
where
    F: Fn(&mut Tx<'_>) -> Outcome<Vec<u8>> + Send + Sync + 'static,
    Q: Fn(&Reader<'_>) -> Outcome<Vec<u8>> + Send + Sync + 'static,
{
    fn schema(&self) -> &'static Schema {
        &SCHEMA
    }
    fn execute(&self, _: MethodId, tx: &mut Tx<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        (self.feature)(tx)
    }
    fn query(&self, _: MethodId, reader: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        (self.query)(reader)
    }
    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        if event != Changed::ID {
            return Err(format!("unknown event {}", event.0));
        }
        rows.apply(Changed::decode(bytes).map_err(|error| error.to_string())?);
        Ok(())
    }
    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!("these tests use no JSON")
    }
    fn request_from_binary(&self, _: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        Ok(body.to_vec())
    }
    fn redact_request<'r>(&self, _: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(request)
    }
    fn redact_response<'r>(&self, _: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(response)
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("these tests use no JSON")
    }
    fn specs(&self) -> Vec<onebox_service::Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!("these tests use no JSON")
    }
}

pub(crate) static SCHEMA: Schema = Schema {
    name: "fixture",
    service: "fixture.v1.Fixture",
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
    events: &[EventInfo { id: EventId(5), name: "Changed" }],
    refusals: &[],
    tables: &[],
    draft: 1,
    descriptors: &[],
};
