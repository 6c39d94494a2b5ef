//! New code that fails stops the migration of its tenant. The tenant keeps serving.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::Arc;

use onebox_replica::capabilities::migrations::{
    Listing, MigrationCommand, Replayed, TenantReplay, Verb,
};
use onebox_replica::capabilities::versions::ActivateVersion;
use onebox_replica::{Input, Limits, PartitionCommand};
use onebox_service::attempt::Reply;
use onebox_service::function::registry::{self, FunctionCommand};
use onebox_service::migration::progress::{EventPosition, Phase, Stage, TenantProgress};
use onebox_service::migration::step::{PastEvent, Replay};
use onebox_service::migration::{Conversion, Origin, Source};
use onebox_service::{
    Apply, BadRequest, Code, Convert, Event, EventId, Lifetime, MethodId, NewRows, Outcome, Read,
    Reader, Row, Rows, Schema, Service, Spec, Table, TableInfo, TenantId, Tx,
};
use prost::Message;

use crate::harness::{Harness, Member, START, assert_refused, response_of, set};
use crate::service::{Request, Response, SCHEMA};

/// `convert` and version 2 of a rebuild panic at this value.
const FAILS_IN_NEW: &[u8] = b"fails in the new version";
/// `restore` and version 1 of a rebuild panic at this value.
const FAILS_IN_OLD: &[u8] = b"fails in the old version";
/// Version 2 of a rebuild writes another value to the shared table.
const DIFFERS: &[u8] = b"differs";

/// A row. The constants below select its table.
#[derive(Clone, PartialEq, Message)]
struct Cell<const ROLE: usize> {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

const REPLACED: usize = 0;
const CONVERTED: usize = 1;
const SHARED: usize = 2;
const REBUILT: usize = 3;
/// A table that the rebuild replaces.
const RETIRED: usize = 4;

impl<const ROLE: usize> Row for Cell<ROLE> {
    const TABLE: u32 = [1, 2, 1, 2, 3][ROLE];
    const NAME: &'static str = ["cells", "converted", "cells", "rebuilt", "retired"][ROLE];
    const INDEXED: bool = false;
    const LIFETIME: Lifetime = match ROLE {
        REPLACED => Lifetime {
            replaced_in: Some(2),
            conversion: Some(Conversion::of::<Cell<REPLACED>>()),
            ..Lifetime::UNLIMITED
        },
        CONVERTED => Lifetime {
            origin: Origin::Converted(Source::of::<Self>(2, 1, &[])),
            ..Lifetime::UNLIMITED
        },
        REBUILT => Lifetime { origin: Origin::Rebuilt(2), ..Lifetime::UNLIMITED },
        RETIRED => Lifetime { replaced_in: Some(2), ..Lifetime::UNLIMITED },
        _ => Lifetime::UNLIMITED,
    };
    fn pack_key(&self, out: &mut Vec<u8>) {
        onebox_service::keyspace::pack_onto(&self.key, out);
    }
    fn pack_indexes(&self, _: &mut dyn FnMut(u32, bool, Vec<u8>)) {}
}

impl Convert for Cell<REPLACED> {
    fn convert(self, new: &mut NewRows) {
        assert!(self.value != FAILS_IN_NEW, "cannot convert {}", self.key);
        new.put(&Cell::<CONVERTED> { key: self.key, value: self.value });
    }

    fn restore(new: &NewRows) -> Self {
        let Cell::<CONVERTED> { key, value } = new.get().expect("there is one new table");
        assert!(value != FAILS_IN_OLD, "cannot restore {key}");
        Cell { key, value }
    }
}

/// The event `Written` of the service `Cells`, with the `apply` of its next build.
#[derive(Clone, PartialEq, Message)]
struct Written<const REBUILDS: bool> {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

impl<const REBUILDS: bool> Event for Written<REBUILDS> {
    const ID: EventId = EventId(1);
    const NAME: &'static str = "Written";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl<const REBUILDS: bool> Apply for Written<REBUILDS> {
    fn apply(self, rows: &mut Rows<'_>) {
        let Written { key, value } = self;
        match (REBUILDS, rows.version()) {
            (false, 1) => rows.put(&Cell::<REPLACED> { key, value }),
            (false, _) => rows.put(&Cell::<CONVERTED> { key, value }),
            (true, 1) => {
                assert!(value != FAILS_IN_OLD, "version 1 cannot write {key}");
                rows.put(&Cell::<SHARED> { key, value });
            }
            (true, _) => {
                assert!(value != FAILS_IN_NEW, "version 2 cannot write {key}");
                rows.put(&Cell::<REBUILT> { key: key.clone(), value: value.clone() });
                let value = if value == DIFFERS { Vec::new() } else { value };
                rows.put(&Cell::<SHARED> { key, value });
            }
        }
    }
}

const fn table<R: Row>() -> TableInfo {
    let (id, name, lifetime) = (R::TABLE, R::NAME, R::LIFETIME);
    TableInfo {
        id,
        name,
        row: "",
        key: &[],
        indexes: &[],
        added_indexes: &[],
        lifetime,
        is_canvas: false,
    }
}

static CONVERTING: Schema =
    Schema { tables: &[table::<Cell<REPLACED>>(), table::<Cell<CONVERTED>>()], ..SCHEMA };
static REBUILDING: Schema = Schema {
    tables: &[table::<Cell<SHARED>>(), table::<Cell<REBUILT>>(), table::<Cell<RETIRED>>()],
    ..SCHEMA
};
static REBUILDING_IN_3: Schema = Schema {
    tables: &[TableInfo {
        lifetime: Lifetime { origin: Origin::Rebuilt(3), ..Lifetime::UNLIMITED },
        ..table::<Cell<REBUILT>>()
    }],
    ..SCHEMA
};

/// The next build of `Cells`. Its only feature writes a cell, and returns the previous value.
struct Next<const REBUILDS: bool, const NEWEST: u32 = 2>;

impl<const REBUILDS: bool, const NEWEST: u32> Service for Next<REBUILDS, NEWEST> {
    fn schema(&self) -> &'static Schema {
        match (REBUILDS, NEWEST) {
            (false, _) => &CONVERTING,
            (true, 2) => &REBUILDING,
            (true, _) => &REBUILDING_IN_3,
        }
    }

    fn versions(&self) -> RangeInclusive<u32> {
        1..=NEWEST
    }

    fn execute(&self, _: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let Request { key, value, .. } = Request::decode(request).expect("requests decode");
        let previous = match REBUILDS {
            true => Table::<Cell<SHARED>>::new(tx).get(&key.as_str()).map(|it| it.value),
            false => Table::<Cell<CONVERTED>>::new(tx).get(&key.as_str()).map(|it| it.value),
        };
        tx.record(Written::<REBUILDS> { key, value });
        Ok(Response { value: previous.unwrap_or_default(), number: 0 }.encode_to_vec())
    }

    fn apply(&self, _: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        rows.apply(Written::<REBUILDS>::decode(bytes).map_err(|error| error.to_string())?);
        Ok(())
    }

    fn query(&self, _: MethodId, _: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!("these tests send no queries")
    }
    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!("replicas do not read JSON")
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
        unreachable!("replicas do not write JSON")
    }
    fn specs(&self) -> Vec<Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!("replicas do not write JSON")
    }
}

struct Migrating {
    harness: Harness,
    service: Arc<dyn Service>,
    session: u64,
}

impl Migrating {
    /// Writes cells with the old build, installs the next one, and starts its migration.
    fn start(service: impl Service, cells: &[(&str, &[u8])]) -> Migrating {
        let mut harness = Harness::new(Limits::default());
        let session = harness.session();
        cells.iter().for_each(|(key, value)| harness.set(session, key, value));
        let mut migrating = Migrating { harness, service: Arc::new(service), session }.restarted();
        migrating.run(Verb::Start);
        migrating
    }

    /// Restarts the process, and checks that the log gives the same state.
    fn restarted(self) -> Migrating {
        let before = self.harness.replica.digests();
        let mut harness = self.harness.reopened_with(Limits::default(), Arc::clone(&self.service));
        harness.run_until_idle();
        assert_eq!(harness.replica.digests(), before, "{:?}", harness.host.stop);
        Migrating { harness, ..self }
    }

    /// Sends a command, and gives the background steps time to end.
    fn send(&mut self, command: MigrationCommand) -> Reply {
        let token = self.harness.token();
        self.harness.inputs.push(Input::command(token, PartitionCommand::Migrate(command)));
        for _ in 0..30 {
            self.harness.run_until_idle();
            self.harness.tick();
        }
        self.harness.reply(token).expect("every command gets a response").clone()
    }

    #[track_caller]
    fn run(&mut self, command: impl Into<MigrationCommand>) -> Vec<u8> {
        match self.send(command.into()) {
            Reply::Done { response, .. } => response,
            other => panic!("the command has failed: {other:?}"),
        }
    }

    /// Replays all events, which wrote these cells.
    fn replay(&mut self, cells: &[(&str, &[u8])]) {
        let events = cells.iter().map(|(key, value)| {
            let written = Written::<true> { key: (*key).to_owned(), value: value.to_vec() };
            PastEvent { time: START, id: 1, data: written.encode_to_vec() }
        });
        let to = EventPosition { last_event: cells.len() as u64, ..EventPosition::default() };
        let replay = Replay { to, events: events.collect(), ..Replay::default() };
        let replays =
            vec![TenantReplay { tenant: TenantId::DEFAULT.0, replay, positions: Vec::new() }];
        self.run(MigrationCommand { replays, ..Verb::Replay.into() });
    }

    fn list(&mut self) -> Listing {
        Listing::decode(&self.run(Verb::List)[..]).expect("listings decode")
    }

    /// Checks the phase of the tenant, and its problem or the reason why it has no way back.
    #[track_caller]
    fn check(&mut self, phase: Phase, words: &str) {
        let progress: TenantProgress = self.list().tenants.remove(0).progress.expect("it exists");
        let obstacle = progress.problem.as_ref().or(progress.no_way_back.as_ref());
        let text = obstacle.map_or("none".to_owned(), |it| it.describe(self.service.schema()));
        assert!(progress.phase() == phase && text.contains(words), "{progress:?}: {text}");
    }

    /// Writes a cell, and returns its previous value.
    #[track_caller]
    fn swap(&mut self, key: &str, value: &[u8]) -> Vec<u8> {
        let attempt = set(self.session, self.harness.next(), key, value);
        response_of(&self.harness.execute(attempt)).value
    }

    #[track_caller]
    fn check_cannot_finish(&mut self) {
        let reply = self.send(Verb::Finish.into());
        assert_refused(&reply, Code::FailedPrecondition, "has not switched");
    }

    #[track_caller]
    fn cancel(&mut self) {
        self.run(Verb::Cancel);
        assert_eq!(self.list().partition.stage(), Stage::Idle);
    }
}

#[test]
fn a_failed_conversion_can_be_cancelled_without_losing_writes() {
    let mut migrating = Migrating::start(Next::<false>, &[("a", b"1"), ("b", FAILS_IN_NEW)]);
    migrating.run(Verb::Switch);
    migrating.check(Phase::Converting, "cannot convert b");
    migrating.check_cannot_finish();
    assert_eq!(migrating.swap("a", b"2"), b"1");
    let mut migrating = migrating.restarted();
    migrating.cancel();
    assert_eq!(migrating.swap("a", b"3"), b"2");
}

#[test]
fn the_reserve_of_a_full_disk_pays_for_a_cancellation_and_not_for_a_conversion() {
    let mut migrating = Migrating::start(Next::<false>, &[("a", b"1"), ("b", FAILS_IN_NEW)]);
    migrating.run(Verb::Switch);
    let bytes = Limits::default().disk_free_min - 1;
    migrating.harness.inputs.push(Input::DiskFree { bytes });
    migrating.cancel();

    let mut migrating = Migrating::start(Next::<false>, &[("a", b"1")]);
    migrating.harness.inputs.push(Input::DiskFree { bytes });
    migrating.send(Verb::Switch.into());
    migrating.check(Phase::Old, "none");
    migrating.harness.inputs.push(Input::DiskFree { bytes: 2 * bytes });
    migrating.run(Verb::Switch);
    migrating.check(Phase::Switched, "none");
}

#[test]
fn a_large_conversion_stops_before_it_takes_the_room_of_writes() {
    let (min, value) = (Limits::default().disk_free_min, vec![7_u8; 500 << 10]);
    let keys = Vec::from_iter((0..32).map(|number| format!("{number:02}")));
    let cells = Vec::from_iter(keys.iter().map(|key| (key.as_str(), &value[..])));
    let mut migrating = Migrating::start(Next::<false>, &cells);
    migrating.harness.inputs.push(Input::DiskFree { bytes: 2 * min });
    migrating.run(Verb::Switch);
    migrating.check(Phase::Converting, "none");
    assert!(migrating.list().is_disk_low && migrating.harness.replica.status().lacks_room_to_fill);
    assert_eq!(migrating.swap("small", b"1"), b"");

    migrating.harness.inputs.push(Input::DiskFree { bytes: 10 * min });
    migrating.run(Verb::Switch);
    assert!(!migrating.list().is_disk_low);
    migrating.check(Phase::Switched, "none");
}

#[test]
fn a_failed_restoration_keeps_the_new_tables() {
    let mut migrating = Migrating::start(Next::<false>, &[("a", b"1")]);
    migrating.run(Verb::Switch);
    migrating.swap("a", b"2");
    migrating.swap("b", FAILS_IN_OLD);
    migrating.run(Verb::Back);
    migrating.check(Phase::Restoring, "cannot restore b");
    let mut migrating = migrating.restarted();
    migrating.run(Verb::Switch);
    migrating.check(Phase::Switched, "none");
    migrating.run(Verb::Finish);
    assert_eq!(migrating.swap("a", b"3"), b"2");
    assert_eq!(migrating.swap("b", b"4"), FAILS_IN_OLD);
}

#[test]
fn a_failed_replay_or_comparison_prevents_the_switch() {
    for (value, phase, words) in [
        (FAILS_IN_NEW, Phase::Old, "version 2 cannot write b"),
        (DIFFERS, Phase::Comparing, "other rows to table cells, first at the key"),
    ] {
        let cells = [("a", &b"1"[..]), ("b", value)];
        let mut migrating = Migrating::start(Next::<true>, &cells);
        migrating.replay(&cells);
        migrating.run(Verb::Switch);
        migrating.check(phase, words);
        migrating.check_cannot_finish();
        assert_eq!(migrating.swap("b", b"2"), value);
        migrating.restarted().cancel();
    }
}

#[test]
fn a_failed_standby_version_does_not_fail_the_request() {
    let mut migrating = Migrating::start(Next::<true>, &[]);
    migrating.check(Phase::Ready, "none");
    migrating.swap("a", FAILS_IN_NEW);
    migrating.run(Verb::Switch);
    migrating.check(Phase::Ready, "has panicked on Written");
    assert_eq!(migrating.restarted().swap("a", b"1"), FAILS_IN_NEW);

    let mut migrating = Migrating::start(Next::<true>, &[]);
    migrating.run(Verb::Switch);
    migrating.swap("a", FAILS_IN_OLD);
    migrating.run(Verb::Back);
    migrating.check(Phase::Switched, "has panicked on Written");
    let mut migrating = migrating.restarted();
    migrating.run(Verb::Finish);
    assert_eq!(migrating.swap("a", b"1"), FAILS_IN_OLD);
}

#[test]
fn a_rebuild_without_a_given_rate_learns_when_its_partition_has_no_writes() {
    let mut migrating = Migrating::start(Next::<true>, &[("a", b"1")]);
    let is_quiet =
        |it: &mut Migrating| Replayed::decode(&it.run(Verb::Replay)[..]).unwrap().is_quiet;
    for key in ["b", "c"] {
        migrating.swap(key, b"1");
        assert!(!is_quiet(&mut migrating));
        migrating.harness.advance_clock(1_000_000);
        assert!(is_quiet(&mut migrating));
    }
    assert!(migrating.list().partition.is_rate_flexible);
    migrating.run(MigrationCommand { rows_per_second: 5, ..Verb::Start.into() });
    assert!(!migrating.list().partition.is_rate_flexible);
}

#[test]
fn a_tenant_can_try_a_failed_rebuild_again() {
    let mut migrating = Migrating::start(Next::<true>, &[("a", b"1")]);
    // The first attempt fails, like that of a faulty build.
    migrating.replay(&[("a", DIFFERS)]);
    migrating.check(Phase::Comparing, "other rows");
    migrating.run(MigrationCommand { tenant: TenantId::DEFAULT.0, ..Verb::Switch.into() });
    migrating.check(Phase::Old, "none");
    migrating.replay(&[("a", b"1")]);
    migrating.check(Phase::Switched, "none");
    assert_eq!(migrating.restarted().swap("a", b"2"), b"1");
}

#[test]
fn a_rebuild_switches_beside_an_active_function_only_with_force() {
    let mut migrating = Migrating::start(Next::<true>, &[]);
    let store = FunctionCommand::store("module", vec!["Panic".to_owned()], b"code".to_vec());
    let activate = FunctionCommand::change(registry::Verb::Activate, store.module.id(), 0);
    for command in [store, activate] {
        let token = migrating.harness.token();
        migrating
            .harness
            .inputs
            .push(Input::command(token, PartitionCommand::Function(Box::new(command))));
        migrating.harness.run_until_idle();
    }
    let words = "the functions of Panic fail after the switch if they read retired";
    for tenant in [0, TenantId::DEFAULT.0] {
        let reply = migrating.send(MigrationCommand { tenant, ..Verb::Switch.into() });
        assert_refused(&reply, Code::FailedPrecondition, words);
    }
    migrating.check(Phase::Ready, "none");
    migrating.run(MigrationCommand { accepts_functions: true, ..Verb::Switch.into() });
    migrating.check(Phase::Switched, "none");
}

#[test]
fn an_activation_does_not_lower_the_first_version_of_an_empty_partition() {
    let empty = Harness::member(
        Limits::default(),
        4 << 20,
        4 << 20,
        Member::single(onebox_service::Format::NEWEST),
    );
    let mut harness = empty.reopened_with(Limits::default(), Arc::new(Next::<true, 3>));
    // With a full disk, the leader writes no first entry by itself.
    harness.inputs.push(Input::DiskFree { bytes: 0 });
    harness.run_until_idle();
    let token = harness.token();
    harness.inputs.push(Input::command(token, PartitionCommand::ActivateVersion(ActivateVersion)));
    harness.run_until_idle();
    let reply = harness.reply(token);
    assert!(
        matches!(reply, Some(Reply::Done { response, .. }) if *response == [0, 0, 0, 3]),
        "{reply:?}"
    );
    assert_eq!(onebox_service::version::active(harness.replica.view()).unwrap(), 3);
}
