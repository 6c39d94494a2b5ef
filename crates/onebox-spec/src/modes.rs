//! The modes in which every spec runs after it passed as written. The request must have the same
//! result in each mode. The modes test guarantees of onebox, and rules that the `apply` functions
//! of a service must follow. All modes together take less than a millisecond per spec.
//!
//! Each mode undoes its changes, also after a failure.

use std::borrow::Cow;

use onebox_copies::event_replay::events_of;
use onebox_service::compaction::{StreamEvent, has_rule};
use onebox_service::spec::{Spec, Then};
use onebox_service::{Caller, EncodedEvent, MethodId};
use prost::bytes::Buf;
use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};
use prost_reflect::{Kind, MessageDescriptor};

use crate::run::{Mode, Runner, SpecFailure, SpecResult};
use crate::sandbox::{EVENTS_UNCHANGED, SpecTenant, TenantRows};
use crate::{Catalogue, InvalidSpec, Sandbox, compaction, migrated};

/// The name of the second tenant in [`Mode::SecondTenant`].
const SECOND_TENANT: &str = "second-tenant-of-the-spec";
/// The numbers of the two unknown fields that [`Mode::UnknownFields`] adds. Protobuf reserves these
/// numbers, so that no schema can declare them.
const UNKNOWN_NUMBER: u32 = 19_998;
const UNKNOWN_TEXT: u32 = 19_999;

/// The log entries of a spec, and the state after its request. The later modes use the entries and
/// must result in the same state.
struct SpecRun {
    given_entries: Vec<Vec<u8>>,
    /// The entries of the request and of its dialogue.
    request_entries: Vec<Vec<u8>>,
    /// The requests of the dialogue.
    later: Vec<(Caller, MethodId, Vec<u8>)>,
    digests: (u128, u128),
    rows: TenantRows,
}

impl SpecRun {
    /// Returns the given events and the recorded ones.
    fn events(&self) -> [Vec<StreamEvent>; 2] {
        [&self.given_entries, &self.request_entries].map(|entries| {
            let records =
                entries.iter().flat_map(|it| events_of(it).expect("a sandbox has sealed it"));
            Vec::from_iter(records.flat_map(|record| record.events))
        })
    }
}

/// Runs a spec in all modes except [`Mode::Plain`], whose result was `got`.
pub(crate) fn run(runner: &mut Runner, spec: &Spec, got: &Then) -> SpecResult {
    let run = retried(runner, spec, got);
    runner.sandbox.clear();
    let run = run?;
    let replayed = replayed(runner, spec, got, &run);
    runner.replay_sandbox.clear();
    replayed?;
    let newer = unknown_fields(runner, spec, got, &run);
    runner.sandbox.clear();
    newer?;
    restarted(runner, spec, got, &run)?;
    for (name, other) in [(&*spec.tenant, SECOND_TENANT), (SECOND_TENANT, &*spec.tenant)] {
        let in_second_tenant = in_second_tenant(runner, spec, got, (name, other), &run);
        runner.sandbox.clear();
        in_second_tenant?;
    }
    let migrated = migrated::check(&*runner.service, spec, &run.later, runner.sandbox.budgets().0);
    migrated.map_err(|message| Box::new(SpecFailure::new(Mode::Migrated, message)))?;
    let compacted = compacted(runner, spec, &run);
    runner.replay_sandbox.clear();
    compacted
}

/// Compacts all events at once, and again in two steps: before and after the request.
fn compacted(runner: &mut Runner, spec: &Spec, run: &SpecRun) -> SpecResult {
    let mode = Mode::Compacted;
    let (invalid, Runner { service, catalogue, sandbox, replay_sandbox }) =
        (SpecFailure::invalid(mode), runner);
    let [given, recorded] = run.events();
    let all = [&given[..], &recorded].concat();
    // Rules need all events of a tenant, and given rows have no events.
    if !spec.rows.is_empty() || !all.iter().any(|it| has_rule(&**service, it.id())) {
        return Ok(());
    }
    let tenant = set_up_from(replay_sandbox, spec, &run.given_entries).map_err(&invalid)?;
    run.request_entries.iter().try_for_each(|it| replay_sandbox.replay(it)).map_err(&invalid)?;
    for lists in [&[&all[..]][..], &[&given[..], &recorded[..]]] {
        let states = (sandbox.state_mut(), replay_sandbox.state() as _);
        compaction::check(&**service, states, tenant.id, lists)
            .map_err(|effect| SpecFailure::new(mode, compaction::describe(catalogue, &effect)))?;
    }
    Ok(())
}

/// Retries the request before and after its entry is sealed. Both retries must return the same
/// response and change nothing.
fn retried(runner: &mut Runner, spec: &Spec, got: &Then) -> Result<SpecRun, Box<SpecFailure>> {
    let mode = Mode::Retried;
    let (invalid, fault) = (SpecFailure::invalid(mode), SpecFailure::fault(mode));
    let tenant = runner.sandbox.set_up(spec, EVENTS_UNCHANGED).map_err(&invalid)?;
    let given_entries = runner.sandbox.seal().map_err(&fault)?;
    let first = runner.sandbox.send_request(spec, &tenant).map_err(&invalid)?;
    let rows = runner.sandbox.rows(tenant.id).map_err(&fault)?;
    let expected = repeated(runner, spec, &first);
    let again = runner.sandbox.send_request(spec, &tenant).map_err(&invalid)?;
    runner.compare(mode, spec, &expected, again)?;
    let mut request_entries = runner.sandbox.seal().map_err(&fault)?;
    let again = runner.sandbox.send_request(spec, &tenant).map_err(&invalid)?;
    runner.compare(mode, spec, &expected, again)?;
    check_rows(runner, mode, &rows, &runner.sandbox.rows(tenant.id).map_err(&fault)?)?;
    let whole = runner.sandbox.run_dialogue(spec, &tenant, first).map_err(&invalid)?;
    runner.compare(mode, spec, got, whole)?;
    let sandbox = &mut runner.sandbox;
    request_entries.extend(sandbox.seal().map_err(&fault)?);
    let (digests, rows) = (sandbox.digests(), sandbox.rows(tenant.id).map_err(&fault)?);
    let later = std::mem::take(&mut sandbox.sequel.requests);
    Ok(SpecRun { given_entries, request_entries, later, digests, rows })
}

/// Returns the expected result of a retry: the same response without secret fields, and no events.
fn repeated(runner: &Runner, spec: &Spec, got: &Then) -> Then {
    match got {
        // The step `finish` sets the secret fields again.
        Then::Returns { response, .. } if runner.service.preparation(spec.method).is_some() => {
            Then::Returns { response: response.clone(), events: Vec::new() }
        }
        Then::Returns { response, events } if !events.is_empty() => Then::Returns {
            response: runner.service.redact_response(spec.method, response).into_owned(),
            events: Vec::new(),
        },
        Then::Returns { .. } | Then::Refused(_) => got.clone(),
    }
}

/// Applies the log entries of the spec to an empty state. The hash chain and the digest must then
/// be the same as after the original run.
fn replayed(runner: &mut Runner, spec: &Spec, got: &Then, run: &SpecRun) -> SpecResult {
    let mode = Mode::Replayed;
    let invalid = SpecFailure::invalid(mode);
    let tenant =
        set_up_from(&mut runner.replay_sandbox, spec, &run.given_entries).map_err(&invalid)?;
    for entry in &run.request_entries {
        runner.replay_sandbox.replay(entry).map_err(&invalid)?;
    }
    if run.request_entries.is_empty() {
        let result = runner.replay_sandbox.run_request(spec, &tenant).map_err(&invalid)?;
        runner.compare(mode, spec, got, result)?;
    }
    if runner.replay_sandbox.digests() != run.digests {
        return Err(Box::new(SpecFailure::new(
            mode,
            "the replay resulted in a different state than the request",
        )));
    }
    // Such entries have the rows, so their replay has not run `apply`. Given rows have no events.
    if runner.service.logs_rows() && spec.rows.is_empty() {
        let states = (runner.sandbox.state_mut(), runner.replay_sandbox.state() as _);
        let message = match compaction::apply_and_compare(
            &*runner.service,
            states,
            tenant.id,
            &run.events().concat(),
        ) {
            Ok(None) => return Ok(()),
            Ok(Some(row)) => {
                format!("a replay of the events writes other rows into table {}", row.table.name)
            }
            Err(why) => format!("a replay of the events fails: {why}"),
        };
        let advice = "apply must not use a variable that a feature or another apply has changed";
        return Err(Box::new(SpecFailure::new(mode, format!("{message}; {advice}"))));
    }
    Ok(())
}

/// Replays the given events from their log entry. If the spec has rows or an id counter, which are
/// not in the log, runs the normal set-up instead.
fn set_up_from(
    sandbox: &mut Sandbox,
    spec: &Spec,
    given: &[Vec<u8>],
) -> Result<SpecTenant, InvalidSpec> {
    if spec.next_id.is_some() || !spec.rows.is_empty() {
        let tenant = sandbox.set_up(spec, EVENTS_UNCHANGED)?;
        sandbox.seal()?;
        return Ok(tenant);
    }
    sandbox.begin(spec);
    given.iter().try_for_each(|entry| sandbox.replay(entry))?;
    sandbox.begin_request(spec);
    sandbox.tenant(&spec.tenant, 0)
}

/// Adds unknown fields to the given events.
fn unknown_fields(runner: &mut Runner, spec: &Spec, got: &Then, run: &SpecRun) -> SpecResult {
    let mode = Mode::UnknownFields;
    let (invalid, fault) = (SpecFailure::invalid(mode), SpecFailure::fault(mode));
    let catalogue = runner.catalogue.clone();
    let tenant = runner
        .sandbox
        .set_up(spec, &|event| Cow::Owned(add_unknown_fields(&catalogue, event)))
        .map_err(&invalid)?;
    let result = runner.sandbox.run_request(spec, &tenant).map_err(&invalid)?;
    runner.compare(mode, spec, got, result)?;
    check_rows(runner, mode, &run.rows, &runner.sandbox.rows(tenant.id).map_err(&fault)?)
}

/// Replays and commits the given events, runs queries on a view, writes the checkpoint, and runs
/// the request after a restart from the checkpoint.
fn restarted(runner: &Runner, spec: &Spec, got: &Then, run: &SpecRun) -> SpecResult {
    let mode = Mode::Restarted;
    let (invalid, fault) = (SpecFailure::invalid(mode), SpecFailure::fault(mode));
    let mut sandbox = Sandbox::new(runner.service.clone()).map_err(&fault)?;
    let tenant = set_up_from(&mut sandbox, spec, &run.given_entries).map_err(&invalid)?;
    let view = sandbox.commit(spec);
    let reads = runner.catalogue.schema.info(spec.method).read_only;
    if reads {
        runner.compare(
            mode,
            spec,
            got,
            sandbox.run_query_on(spec, &tenant, &view).map_err(&invalid)?,
        )?;
    }
    drop(view);
    let mut sandbox = sandbox.restarted(spec).map_err(&fault)?;
    let result = sandbox.run_request(spec, &tenant).map_err(&invalid)?;
    runner.compare(mode, spec, got, result)?;
    check_rows(runner, mode, &run.rows, &sandbox.rows(tenant.id).map_err(&fault)?)
}

/// Runs the spec in the tenants `name` and `other`, alternating step by step. Neither tenant may
/// affect the other.
fn in_second_tenant(
    runner: &mut Runner,
    spec: &Spec,
    got: &Then,
    (name, other): (&str, &str),
    run: &SpecRun,
) -> SpecResult {
    let mode = Mode::SecondTenant;
    let (invalid, fault) = (SpecFailure::invalid(mode), SpecFailure::fault(mode));
    let sandbox = &mut runner.sandbox;
    sandbox.begin(spec);
    let tenants =
        [sandbox.tenant(name, 0).map_err(&invalid)?, sandbox.tenant(other, 1).map_err(&invalid)?];
    for position in 0..spec.given.len() {
        for tenant in &tenants {
            sandbox
                .given(spec, tenant, position..position + 1, EVENTS_UNCHANGED)
                .map_err(&invalid)?;
        }
    }
    for tenant in &tenants {
        sandbox.write_rows(spec, tenant).map_err(&invalid)?;
    }
    let [tenant, other] = &tenants;
    let others_before = sandbox.rows(other.id).map_err(&fault)?;
    let result = sandbox.send_request(spec, tenant).map_err(&invalid)?;
    let others_after = sandbox.rows(other.id).map_err(&fault)?;
    // The result of this request is not compared, because `random()` returns other numbers in the
    // other tenant.
    sandbox.send_request(spec, other).map_err(&invalid)?;
    // Both tenants share the time, so the calls and runs of the other one keep waiting.
    let result = sandbox.run_dialogue(spec, tenant, result).map_err(&invalid)?;
    let rows = sandbox.rows(tenant.id).map_err(&fault)?;
    runner.compare(mode, spec, got, result)?;
    check_rows(runner, mode, &others_before, &others_after)?;
    check_rows(runner, mode, &run.rows, &rows)
}

fn check_rows(runner: &Runner, mode: Mode, expected: &TenantRows, got: &TenantRows) -> SpecResult {
    if expected == got {
        return Ok(());
    }
    let differs = |one: &TenantRows, other: &TenantRows| {
        one.iter().find(|row| !other.contains(row)).map(|row| row.0.clone())
    };
    let key = differs(expected, got).or_else(|| differs(got, expected)).unwrap_or_default();
    Err(Box::new(SpecFailure::new(
        mode,
        format!("the stored rows differ: {}", table_of(&runner.catalogue, &key)),
    )))
}

/// Describes a key for an error message. The key does not include the tenant id.
fn table_of(catalogue: &Catalogue, key: &[u8]) -> String {
    let starts = |table: u32| {
        let mut head = Vec::new();
        onebox_service::keyspace::pack_onto(&table, &mut head);
        key.starts_with(&head)
    };
    match catalogue.schema.tables.iter().find(|table| starts(table.id)) {
        Some(table) => format!("a row or an index entry of table {}", table.name),
        None => "the id counter of the tenant".to_owned(),
    }
}

/// Returns the encoding of an event with unknown fields, also in its nested messages.
fn add_unknown_fields(catalogue: &Catalogue, event: &EncodedEvent) -> Vec<u8> {
    match catalogue.event(event.event) {
        Some(descriptor) => {
            with_unknown_fields(&descriptor, &event.bytes).unwrap_or_else(|| event.bytes.clone())
        }
        None => event.bytes.clone(),
    }
}

/// Returns `None` if the bytes cannot be decoded. Applying the event reports the error.
fn with_unknown_fields(descriptor: &MessageDescriptor, mut bytes: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(bytes.len() + 16);
    while bytes.has_remaining() {
        let (number, wire) = decode_key(&mut bytes).ok()?;
        encode_key(number, wire, &mut out);
        let length = match wire {
            WireType::Varint => {
                encode_varint(decode_varint(&mut bytes).ok()?, &mut out);
                continue;
            }
            WireType::SixtyFourBit => 8,
            WireType::ThirtyTwoBit => 4,
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut bytes).ok()?).ok()?,
            WireType::StartGroup | WireType::EndGroup => return None,
        };
        let (value, rest) = bytes.split_at_checked(length)?;
        bytes = rest;
        let inner =
            descriptor.get_field(number).filter(|field| !field.is_map()).map(|field| field.kind());
        let value = match inner {
            Some(Kind::Message(inner)) => Cow::Owned(with_unknown_fields(&inner, value)?),
            Some(_) | None => Cow::Borrowed(value),
        };
        if wire == WireType::LengthDelimited {
            encode_varint(value.len() as u64, &mut out);
        }
        out.extend_from_slice(&value);
    }
    encode_key(UNKNOWN_NUMBER, WireType::Varint, &mut out);
    encode_varint(7, &mut out);
    encode_key(UNKNOWN_TEXT, WireType::LengthDelimited, &mut out);
    encode_varint(5, &mut out);
    out.extend_from_slice(b"other");
    Some(out)
}
