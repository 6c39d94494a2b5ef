//! Replays a log that an older build wrote and compares the state digests. This detects unintended
//! changes of the entry format and of `apply`.
//!
//! Each version of `apply` has two files. `NAME.bin` contains the entries: the length of each (u32,
//! little-endian), then its bytes. `NAME.txt` contains the expected hash chain and digest after
//! some of them. Keep the files as long as any build supports their version. Never regenerate them
//! to make this test pass.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the test reads files")]

use std::collections::BTreeSet;
use std::sync::Arc;

use inventory::{Inventory, WarehouseWorkload};
use onebox::{Random, Workload};
use onebox_replica::entry::{Entry, RecordKind};
use onebox_replica::{ExecutionOutcome, Executor, Limits};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::version::FIRST_VERSION;
use onebox_service::{EventId, Service, Time};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{State, StateOptions};
use onebox_store::{LogIndex, NodeId, Term};

/// The names of the files, oldest version first.
const HISTORIES: [&str; 2] = ["history", "history-2"];

const IN_MEMORY: &str = "a state in memory can be read";
const ADVICE: &str = "Replicas with this build would differ from replicas with an older build. If the \
    change of apply or of the entry format was unintended, revert it. If it was intended, add a new \
    version of apply and keep the old one: see docs/build/changes.md. For the entry format and the \
    rows of onebox itself, see crates/onebox-replica/FORMAT.md";

const TERM: Term = Term(1);
/// The interval between two expected digests, in entries. The last entry also has one.
const DIGEST_INTERVAL: u64 = 50;
/// The minimum number of entries for a meaningful test.
const ENTRIES_MIN: usize = 300;
/// The record kinds that the log must contain. A service in its first version has no record that
/// activates a version.
const KINDS: [RecordKind; 6] = [
    RecordKind::Call,
    RecordKind::CreateTenant,
    RecordKind::OpenSession,
    RecordKind::TouchSession,
    RecordKind::Withdraw,
    RecordKind::Refuse,
];

#[test]
fn a_log_of_an_older_build_replays_to_the_same_state() {
    if std::env::var_os("ONEBOX_WRITE_GOLDEN").is_some() {
        write_the_history();
    }
    HISTORIES.into_iter().for_each(replay);
}

#[test]
fn the_logs_cover_the_schema() {
    check_coverage(&entries_of(&HISTORIES.map(|name| read(&path(name, "bin"))).concat()));
}

fn path(name: &str, extension: &str) -> String {
    format!("{}/tests/golden/{name}.{extension}", env!("CARGO_MANIFEST_DIR"))
}

fn replay(name: &str) {
    let (history, expected) = (read(&path(name, "bin")), read(&path(name, "txt")));
    let entries = entries_of(&history);
    assert!(entries.len() >= ENTRIES_MIN, "{name}.bin has only {} entries", entries.len());
    let expected = std::str::from_utf8(&expected).expect("history.txt is text");
    let mut expected = expected.lines();
    // The replay does not depend on these limits, because the entries contain the retention periods
    // that were in effect.
    let mut executor = empty_executor(Limits::default());
    for (number, entry) in (1u64..).zip(&entries) {
        let index = LogIndex(number);
        let applied = executor.apply_entry(index, entry);
        let time = applied.unwrap_or_else(|stop| {
            panic!("cannot apply entry {number} of {name}.bin: {stop:?}. {ADVICE}")
        });
        executor.state_mut().commit_entry(index, TERM, time);
        if has_digest(number, entries.len() as u64) {
            let expected = expected.next().unwrap_or("nothing");
            let found = format_digests(number, executor.state());
            assert_eq!(
                found, expected,
                "the state after entry {number} of {name}.bin differs from {name}.txt. {ADVICE}"
            );
        }
    }
    assert_eq!(
        expected.next(),
        None,
        "{name}.txt has digests for entries that {name}.bin does not contain"
    );
}

fn read(path: &str) -> Vec<u8> {
    std::fs::read(path).unwrap_or_else(|error| {
        panic!("cannot read {path}, which is part of the repository: {error}")
    })
}

fn entries_of(mut history: &[u8]) -> Vec<&[u8]> {
    let mut entries = Vec::new();
    while !history.is_empty() {
        let (length, rest) = history
            .split_first_chunk::<4>()
            .expect("history.bin ends within the length of an entry");
        let length = u32::from_le_bytes(*length) as usize;
        let (entry, rest) =
            rest.split_at_checked(length).expect("history.bin ends within an entry");
        entries.push(entry);
        history = rest;
    }
    entries
}

fn empty_executor(limits: Limits) -> Executor {
    let options = StateOptions {
        cache_bytes: 1 << 20,
        hash_seed: 1,
        flush_bytes_target: usize::MAX / 4,
        node: NodeId(1),
    };
    let (state, _) = State::open(Arc::new(MemoryDisk::new()), options)
        .expect("an empty state should open in memory");
    Executor::new(Arc::new(Inventory), limits, state)
}

fn has_digest(number: u64, last: u64) -> bool {
    number.is_multiple_of(DIGEST_INTERVAL) || number == last
}

fn format_digests(number: u64, state: &State) -> String {
    format!("entry {number} chain {:032x} digest {:032x}", state.chain().0, state.digest().0)
}

/// Checks that the log covers all methods, events and record kinds.
fn check_coverage(entries: &[&[u8]]) {
    let missing = Coverage::of(entries).missing();
    assert!(missing.is_empty(), "the log does not contain: {}", missing.join(", "));
}

/// The methods, events and record kinds in a log.
#[derive(Default)]
struct Coverage {
    events: BTreeSet<EventId>,
    methods: BTreeSet<String>,
    kinds: Vec<RecordKind>,
    keys: u64,
}

impl Coverage {
    fn of(entries: &[&[u8]]) -> Coverage {
        let mut coverage = Coverage::default();
        for (number, bytes) in (1u64..).zip(entries) {
            let entry = Entry::decode(bytes)
                .unwrap_or_else(|what| panic!("cannot decode entry {number}: {what}. {ADVICE}"));
            for record in entry.records() {
                let record = record.unwrap_or_else(|what| {
                    panic!("cannot decode a record of entry {number}: {what}. {ADVICE}")
                });
                let private = record.private().unwrap_or_else(|what| {
                    panic!("cannot decode a record of entry {number}: {what}. {ADVICE}")
                });
                coverage.events.extend(private.events().map(|event| event.id));
                if matches!(record.kind, RecordKind::Call | RecordKind::Timer) {
                    coverage.methods.insert(record.method.to_owned());
                }
                coverage.kinds.push(record.kind);
                coverage.keys += u64::from(!private.idempotency_key.is_empty());
            }
        }
        coverage
    }

    /// Returns descriptions of the methods, events and record kinds that the log does not contain.
    fn missing(&self) -> Vec<String> {
        let schema = Inventory.schema();
        let events = schema.events.iter().filter(|event| !self.events.contains(&event.id));
        let methods = schema
            .methods
            .iter()
            .filter(|method| !method.read_only && !self.methods.contains(method.name));
        let kinds = KINDS.into_iter().filter(|kind| !self.kinds.contains(kind));
        let key = (self.keys == 0).then(|| "a request with an idempotency key".to_owned());
        let events = events.map(|event| format!("the event {}", event.name));
        let methods = methods.map(|method| format!("a request of {}", method.name));
        let kinds = kinds.map(|kind| format!("a record of the kind {kind:?}"));
        events.chain(methods).chain(kinds).chain(key).collect()
    }
}

const SECOND: u64 = 1_000_000;
/// The log time of the first entry: a day in November 2023.
const START: Time = Time(1_700_000_000_000_000);
const SEED: u64 = 1;
const ENTRIES: u64 = 400;
const REQUESTS_PER_ENTRY_MAX: u64 = 4;
/// The number of different idempotency keys. Some must be reused, both before and after they
/// expire.
const KEYS: u64 = 200;
/// The number of responses that the client has not acknowledged. The others are deleted.
const UNACKNOWLEDGED: u64 = 20;

/// The numbers of the entries that also contain a record of another kind than a call.
const IDLE_SESSION_AT: u64 = 100;
const TENANT_AT: u64 = 150;
const WITHDRAW_AT: u64 = 200;
const TOUCH_AT: u64 = 250;

/// Overwrites the last files of [`HISTORIES`]. First add a name for the new version of `apply`.
/// Then run the test of the replay with `ONEBOX_WRITE_GOLDEN=1`.
fn write_the_history() {
    let mut writer = Writer::new();
    writer.begin_history();
    while writer.entries < ENTRIES {
        writer.add_entry();
    }
    check_coverage(&entries_of(&writer.history));
    let [.., name] = HISTORIES;
    std::fs::write(path(name, "bin"), &writer.history).expect("history.bin can be written");
    std::fs::write(path(name, "txt"), &writer.expected).expect("history.txt can be written");
}

/// Writes a log by executing random requests as a leader does.
struct Writer {
    executor: Executor,
    workload: WarehouseWorkload,
    random: Random,
    now: Time,
    session: SessionId,
    /// The sequence number of the last request.
    sequence: u64,
    entries: u64,
    history: Vec<u8>,
    expected: String,
}

impl Writer {
    fn new() -> Writer {
        // Keys and the idle session must expire within the log.
        let limits = Limits {
            session_idle_max: 120 * SECOND,
            idempotency_retention: 60 * SECOND,
            ..Limits::default()
        };
        Writer {
            executor: empty_executor(limits),
            workload: WarehouseWorkload::default(),
            random: Random::stream(SEED, "golden", 0),
            now: START,
            session: SessionId(0),
            sequence: 0,
            entries: 0,
            history: Vec::new(),
            expected: String::new(),
        }
    }

    /// Writes the first entry, which opens the session of all requests.
    fn begin_history(&mut self) {
        self.begin();
        let newest = *Inventory.versions().end();
        if newest > FIRST_VERSION {
            self.executor.activate_version(newest).expect(IN_MEMORY);
        }
        self.session = self.open_session();
        self.seal();
    }

    fn add_entry(&mut self) {
        self.begin();
        match self.entries + 1 {
            // This session is never used, so it expires.
            IDLE_SESSION_AT => {
                self.open_session();
            }
            TENANT_AT => self.execute_command(Command::CreateTenant { name: "second".to_owned() }),
            WITHDRAW_AT => self.execute_command(Command::Withdraw),
            TOUCH_AT => self.execute_command(Command::TouchSession),
            _ => {}
        }
        for _ in 0..self.random.between(1, REQUESTS_PER_ENTRY_MAX) {
            self.execute_next_request();
        }
        self.executor.fire_timer().expect(IN_MEMORY);
        self.seal();
    }

    fn begin(&mut self) {
        self.now = self.now.plus_micros(SECOND);
        self.executor.begin_entry(self.now, self.random.next_u64()).expect(IN_MEMORY);
    }

    /// Seals the entry unless it is empty.
    fn seal(&mut self) {
        if self.executor.is_empty() {
            return;
        }
        let entry = self.executor.seal_entry().expect(IN_MEMORY);
        self.entries += 1;
        self.executor.state_mut().commit_entry(LogIndex(self.entries), TERM, self.now);
        let length = u32::try_from(entry.len()).expect("the length of an entry is a u32");
        self.history.extend_from_slice(&length.to_le_bytes());
        self.history.extend_from_slice(&entry);
        if has_digest(self.entries, ENTRIES) {
            self.expected.push_str(&format_digests(self.entries, self.executor.state()));
            self.expected.push('\n');
        }
    }

    /// Executes the next request of the workload. Skips reads, which are not logged.
    fn execute_next_request(&mut self) {
        let next = self.workload.next_call(0, &mut self.random);
        if next.read_only {
            return;
        }
        let key = if self.random.one_in(5) {
            Some(format!("key {}", self.random.below(KEYS)))
        } else {
            None
        };
        let call = Command::Call {
            tenant: "default".to_owned(),
            method: next.method,
            body: next.body[..].into(),
            key,
            caller: onebox_service::ANONYMOUS.clone(),
        };
        match self.execute(call) {
            ExecutionOutcome::TookEffect(Reply::Done { response, .. })
            | ExecutionOutcome::NoEffect(
                Reply::Done { response, .. } | Reply::NoChange(response),
            ) => {
                self.workload.completed(&next, Ok(&response[..]));
            }
            ExecutionOutcome::NoEffect(Reply::Refused(refusal))
            | ExecutionOutcome::TookEffect(Reply::Refused(refusal)) => {
                self.workload.completed(&next, Err(&refusal))
            }
            other => panic!("unexpected outcome of {next:?}: {other:?}"),
        }
    }

    /// Executes a command that must take effect.
    fn execute_command(&mut self, command: Command) {
        let outcome = self.execute(command);
        assert!(
            matches!(outcome, ExecutionOutcome::TookEffect(_)),
            "the command should take effect: {outcome:?}"
        );
    }

    fn execute(&mut self, command: Command) -> ExecutionOutcome {
        self.sequence += 1;
        let id = RequestId {
            session: self.session,
            sequence: Sequence(self.sequence),
            not_after: Time(u64::MAX),
        };
        let acknowledged_below = Sequence(self.sequence.saturating_sub(UNACKNOWLEDGED));
        self.executor
            .execute(&Attempt { id, acknowledged_below, command }, onebox_replica::Room::Enough)
            .expect(IN_MEMORY)
    }

    fn open_session(&mut self) -> SessionId {
        let id =
            RequestId { session: SessionId(0), sequence: Sequence(0), not_after: Time(u64::MAX) };
        let open = Attempt { id, acknowledged_below: Sequence(0), command: Command::OpenSession };
        match self.executor.execute(&open, onebox_replica::Room::Enough).expect(IN_MEMORY) {
            ExecutionOutcome::TookEffect(Reply::Opened(session)) => session,
            other => panic!("unexpected outcome of opening a session: {other:?}"),
        }
    }
}
