//! Locks with the line `version 1`, which describe only stored data. They lack the service, routes,
//! refusals, hooks, the messages of read-only methods, and the options of fields.
//!
//! Invariant: such a file stays unchanged until the schema changes. It protects all that it
//! describes, and the build takes the missing parts of its release from the current schema.

use std::collections::BTreeSet;

use crate::lock::file::{Line, split};
use crate::lock::{Call, FieldApi, Lock, LockFile};
use crate::model::Model;
use crate::{SchemaError, options};

pub(crate) const VERSION: &str = "version 1";

/// With this comment, the next build writes the current format. `onebox schema release` adds it.
pub(crate) const UPGRADE: &str = "# The next build completes this file.";

pub(crate) fn parse(lines: &[Line<'_>], model: &Model) -> Result<LockFile, SchemaError> {
    let mut built = Lock::from_lines(lines.iter().copied())?;
    if predates_drafts(&built) {
        let version = version_before_additions(model);
        (built.released, built.newest_version) = (Some(version), version);
    }
    built.draft = built.draft.max(1);
    let release = built.released.map(|_| completed(built.clone(), &Lock::from_model(model)));
    Ok(LockFile { built, release })
}

/// Returns true if `text` has this format, and still describes the schema `current`.
pub(crate) fn is_up_to_date(text: &str, current: &Lock) -> bool {
    let Some(committed) = parse_alone(text) else { return false };
    let mut expected = stored_part(current);
    if predates_drafts(&committed) {
        (expected.draft, expected.released, expected.newest_version) = (0, None, 0);
    }
    committed == expected && !text.lines().any(|line| line == UPGRADE)
}

/// Returns true if `text` has this format, and is not the lock of a draft.
pub(crate) fn is_released(text: &str) -> bool {
    parse_alone(text).is_some_and(|lock| lock.released.is_some() || predates_drafts(&lock))
}

fn parse_alone(text: &str) -> Option<Lock> {
    let (_, lines) = split(text).ok().filter(|(version, _)| *version == VERSION)?;
    Lock::from_lines(lines).ok()
}

/// The oldest locks have no lines `draft`, `released` and `newest_version`. All of them count as
/// released, because their data is protected without a command.
fn predates_drafts(lock: &Lock) -> bool {
    lock.draft == 0 && lock.released.is_none()
}

/// Returns the version of a lock that predates drafts. Its schema had no option that names a
/// version, so each such option belongs to a later version.
fn version_before_additions(model: &Model) -> u32 {
    let fields = model.messages.iter().flat_map(|message| message.fields());
    let tables = model.tables.iter().flat_map(|table| {
        table.indexes.iter().map(|index| index.since_version).chain(model.filled_in(table))
    });
    let named = fields.map(|field| options::field(&field).since_version).chain(tables);
    let named = named.chain(model.events.iter().map(|event| event.since_version));
    let (oldest, newest) = model.versions;
    named.filter(|version| *version > 1).min().map_or(newest, |first| oldest.max(first - 1))
}

/// Returns the part of a lock that this format describes.
fn stored_part(full: &Lock) -> Lock {
    let stored = full.types_in(full.stored_messages());
    let mut lock = Lock {
        service: String::new(),
        json_numbers: false,
        routes: Default::default(),
        refusals: Default::default(),
        hooks: Default::default(),
        retired: BTreeSet::new(),
        removed_names: BTreeSet::new(),
        ..full.clone()
    };
    lock.messages.retain(|name, _| stored.contains(name.as_str()));
    lock.enums.retain(|name, _| stored.contains(name.as_str()));
    let fields = lock.messages.values_mut().flat_map(|message| message.fields.values_mut());
    fields.for_each(|field| field.api = FieldApi::default());
    lock.enums.values_mut().for_each(|enumeration| enumeration.aliases.clear());
    lock.methods.iter_mut().filter(|method| method.read_only).for_each(|method| method.call = None);
    lock
}

/// Adds the parts that this format lacks, as `current` has them.
fn completed(mut lock: Lock, current: &Lock) -> Lock {
    (lock.service, lock.json_numbers) = (current.service.clone(), current.json_numbers);
    (lock.refusals, lock.hooks) = (current.refusals.clone(), current.hooks.clone());
    let routes = current.routes.iter().filter(|(_, route)| lock.method(&route.method).is_some());
    lock.routes = routes.map(|(name, route)| (name.clone(), route.clone())).collect();
    for method in lock.methods.iter_mut().filter(|method| method.call.is_none()) {
        method.call = current.method(&method.name).and_then(|now| now.call.clone());
    }
    for (name, message) in &mut lock.messages {
        let Some(now) = current.messages.get(name) else { continue };
        for (number, field) in &mut message.fields {
            field.api = now.fields.get(number).map(|now| now.api.clone()).unwrap_or_default();
        }
    }
    for (name, enumeration) in &mut lock.enums {
        let now = current.enums.get(name);
        enumeration.aliases = now.map(|now| now.aliases.clone()).unwrap_or_default();
    }
    let queries = lock.methods.iter().filter(|it| it.read_only).filter_map(|it| it.call.as_ref());
    let calls = queries.chain(lock.hooks.values()).flat_map(Call::messages);
    let roots: Vec<String> = calls.chain(lock.refusals.keys()).cloned().collect();
    for name in current.types_in(&roots) {
        if let Some(message) = current.messages.get(name) {
            lock.messages.entry(name.to_owned()).or_insert_with(|| message.clone());
        }
        if let Some(enumeration) = current.enums.get(name) {
            lock.enums.entry(name.to_owned()).or_insert_with(|| enumeration.clone());
        }
    }
    lock
}
