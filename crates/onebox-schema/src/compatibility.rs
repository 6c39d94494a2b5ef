//! Checks that a new schema can still decode all stored data with its original meaning. After a
//! release, [`public`] also checks that clients and other readers keep working.
//!
//! The check compares the new schema with the last release, or a draft with the previous build.
//! Stored data contains events, rows, and the requests and responses of methods that write. The
//! check therefore compares each event and each table with the one that has the same id, and each
//! method that writes with the method of the same name. It also compares all messages that these
//! messages contain.
//!
//! Stored messages contain only numbers, so this file accepts other names. An existing name that
//! moved to the number of another name is rejected, even if the types are equal: the author
//! probably swapped two numbers, and stored values would change their meaning.

use std::collections::BTreeMap;

use onebox_difference::{Effect, Types};
use prost_reflect::{EnumDescriptor, MessageDescriptor};

use crate::declaration::Declaration;
use crate::lock::{Lock, LockedMessage, LockedMethod, LockedTable};
use crate::model::{Event, Model, Retirable};
use crate::{SchemaError, keep, options};

mod messages;
pub(crate) mod personal;
mod planned;
mod public;
mod rules;

pub(crate) use self::planned::{Rules, check_no_new_migration};

/// Returns the reasons why the schema `new` cannot replace `old`. `model` has the public names.
///
/// `deployed` is the latest schema that is known to have served. In a push, it can be ahead of the
/// release `old`, and the caller must then compare `new` with both.
pub(crate) fn check(
    old: &Lock,
    deployed: &Lock,
    new: &Lock,
    model: &Model,
    rules: Rules,
) -> Vec<SchemaError> {
    let errors = check_stored(old, deployed, new, model, rules);
    // Each of these errors would cause a second one about a name.
    if !errors.is_empty() || old.released.is_none() {
        return errors;
    }
    public::check(old, new, model, rules)
}

fn check_stored(
    old: &Lock,
    deployed: &Lock,
    new: &Lock,
    model: &Model,
    rules: Rules,
) -> Vec<SchemaError> {
    let comparison = Comparison { rules, ..Comparison::new(old, new, model, "stored messages") };
    // Moved ids would cause misleading errors in the other checks.
    if let Err(error) = comparison.check_moved_ids() {
        return vec![error];
    }
    let mut errors = Vec::new();
    for (id, old_name) in &old.events {
        let checked = match new.events.get(id) {
            Some(new_name) => comparison.check_message(old_name, new_name),
            None => Err(comparison.removed_event(*id, old_name)),
        };
        keep(checked, &mut errors);
    }
    for (id, old_table) in &old.tables {
        let replaced_in = deployed.tables.get(id).unwrap_or(old_table).replaced_in;
        let checked = match new.tables.get(id) {
            Some(new_table) => comparison
                .check_message(&old_table.row, &new_table.row)
                .and_then(|()| comparison.check_table(old_table, new_table)),
            None if rules.can_fill(old_table) => comparison.check_planned_removal(*id, old_table),
            None if replaced_in.is_some_and(|it| it <= model.versions.0) => Ok(()),
            // A draft can correct its migration. The nodes refuse that unless it is cancelled.
            None if old.released.is_none() && old_table.filled_in > Some(model.versions.0) => {
                Ok(())
            }
            None => Err(comparison.removed_table(*id, old_table)),
        };
        keep(checked, &mut errors);
    }
    for (id, table) in &new.tables {
        if old.tables.contains_key(id) || !deployed.tables.contains_key(id) {
            keep(comparison.check_index_versions(*id, table), &mut errors);
        }
        keep(comparison.check_migration(*id, table), &mut errors);
        keep(comparison.check_first_values(*id, table), &mut errors);
    }
    for old_method in &old.methods {
        keep(comparison.check_method(old_method), &mut errors);
    }
    for (request, response) in &old.calls {
        keep(comparison.check_call(request, response), &mut errors);
    }
    if let Some(released) = old.released {
        keep(comparison.check_versions(released, deployed.newest_version), &mut errors);
        for event in &model.events {
            keep(comparison.check_new_event(event, released), &mut errors);
        }
        // A push replaces the code of all nodes at once.
        for (id, old_name) in old.events.iter().filter(|_| rules != Rules::Planned) {
            let Some(new_name) = new.events.get(id) else { continue };
            keep(comparison.check_new_event_fields(old_name, new_name, released), &mut errors);
        }
    }
    errors
}

struct Comparison<'c> {
    old: &'c Lock,
    new: &'c Lock,
    model: &'c Model,
    /// The messages that the old schema has encoded, for the text of errors.
    subject: &'static str,
    types: [Types; 2],
    rules: Rules,
}

impl<'c> Comparison<'c> {
    fn new(old: &'c Lock, new: &'c Lock, model: &'c Model, subject: &'static str) -> Self {
        let types = [old, new].map(Lock::types);
        Comparison { old, new, model, subject, types, rules: Rules::Versioned }
    }

    /// A node does not open data whose active version is outside of the range of its build.
    fn check_versions(&self, released: u32, deployed: u32) -> Result<(), SchemaError> {
        let (oldest, newest) = self.model.versions;
        let problem = if newest < released {
            format!("newest_version is {newest}; set it to {released} or more")
        } else if oldest > deployed {
            format!(
                "oldest_version is {oldest}; raise it only after version {oldest} is released and \
                 active"
            )
        } else {
            return Ok(());
        };
        let message =
            format!("data of the released version {released} of apply would not open: {problem}");
        Err(self.model.service.option_error(options::SERVICE, message))
    }

    /// Rejects events and tables that moved to the id of another event or table.
    fn check_moved_ids(&self) -> Result<(), SchemaError> {
        if let Some(Moved { name, was, now }) =
            moved(&self.old.events, &self.new.events, String::as_str)
        {
            let found = self.model.events.iter().find(|event| event.id == now);
            return Err(found.expect("the new lock was made from this model").message.option_error(
                options::EVENT,
                format!(
                    "event {name} changed its id from {was} to {now}, so stored events would be \
                     misread; restore id {was}, or choose another name for a new event"
                ),
            ));
        }
        let by_name =
            moved(&self.old.tables, &self.new.tables, |it| &it.name).map(|moved| (moved, "table"));
        let by_row = moved(&self.old.tables, &self.new.tables, |it| &it.row)
            .map(|moved| (moved, "the table of"));
        let Some((Moved { name, was, now }, what)) = by_name.or(by_row) else { return Ok(()) };
        let found = self.model.tables.iter().find(|table| table.id == now);
        Err(found.expect("the new lock was made from this model").row.option_error(
            options::TABLE,
            format!(
                "{what} `{name}` changed its id from {was} to {now}, so stored rows would be \
                 misread; restore id {was}, or choose another name for a new table"
            ),
        ))
    }

    /// Nodes of the release cannot apply an event that was added later.
    fn check_new_event(&self, event: &Event, released: u32) -> Result<(), SchemaError> {
        let since = self.old.since_versions.get(&event.id).copied().unwrap_or(1);
        let is_released = self.old.events.contains_key(&event.id) && since <= released;
        if is_released && event.since_version > since {
            let (name, option) = (event.message.name(), options::EVENT);
            let message = format!(
                "event {name} was released for version {since} of apply, and features of that \
                 version could no longer record it; restore its since_version"
            );
            return Err(event.message.option_error(option, message));
        }
        if is_released || event.since_version > released || self.rules == Rules::Planned {
            return Ok(());
        }
        let (name, next) = (event.message.name(), released + 1);
        Err(event.message.option_error(
            options::EVENT,
            format!(
                "event {name} is newer than the released version {released} of apply, so nodes of that \
                 release would stop at it during an upgrade; add `since_version: {next}` to the event, \
                 set newest_version of the service to {next}, and record the event only if \
                 `tx.version() >= {next}`"
            ),
        ))
    }

    /// Nodes of the release would ignore a new field of an event, and write other rows.
    fn check_new_event_fields(
        &self,
        old_name: &str,
        new_name: &str,
        released: u32,
    ) -> Result<(), SchemaError> {
        let changes = self.difference(old_name, new_name).changes;
        for change in changes.iter().filter(|it| it.effect == Effect::Added) {
            let (message, next) = (change.messages[1], released + 1);
            let declared = self.field(message, change.number);
            let options = options::field(&declared);
            // While two layouts exist, each follower copies the rows of its leader.
            let is_copied = self.old.layouts != self.new.layouts && !options.personal;
            if !is_copied && options.since_version <= released {
                return Err(declared.error(format!(
                    "field `{}` of {message} is newer than the released version {released} of \
                     apply, so nodes of that release would ignore it during an upgrade, and write \
                     other rows; add `since_version: {next}` to the field, set newest_version of the \
                     service to {next}, and set the field only if `tx.version() >= {next}`",
                    declared.name()
                )));
            }
        }
        Ok(())
    }

    fn removed_event(&self, id: u32, old_name: &str) -> SchemaError {
        let moved = self.model.events.iter().find(|event| event.message.name() == old_name);
        match moved {
            Some(event) => event.message.option_error(
                options::EVENT,
                format!(
                    "event {old_name} changed its id from {id} to {}, but the log contains id \
                     {id}; restore id {id}, or choose another name for a new event",
                    event.id
                ),
            ),
            None => self.model.service.parent_file().error(format!(
                "event {old_name} (id {id}) was removed, but logs can contain it; restore the \
                 message and its `Apply`, and only stop recording it"
            )),
        }
    }

    fn removed_table(&self, id: u32, old: &LockedTable) -> SchemaError {
        let moved = self.model.tables.iter().find(|table| table.row.name() == old.row);
        match moved {
            Some(table) => table.row.option_error(
                options::TABLE,
                format!(
                    "table `{}` changed its id from {id} to {}, but its rows are stored under id \
                     {id}; restore id {id}, or declare another message for a new table",
                    old.name, table.id
                ),
            ),
            None => self.model.service.parent_file().error(format!(
                "table `{}` (id {id}, message {}) was removed, but stored rows can exist; restore it, \
                 and drop it with `replaced_in_version`",
                old.name, old.row
            )),
        }
    }

    /// Compares the request and response of a method that writes. The log and the kept responses
    /// refer to methods by name.
    fn check_method(&self, old: &LockedMethod) -> Result<(), SchemaError> {
        let Some(old_stored) = old.stored() else { return Ok(()) };
        match self.new.method(&old.name).and_then(LockedMethod::stored) {
            Some(new_stored) => {
                self.check_message(&old_stored.request, &new_stored.request)?;
                self.check_message(&old_stored.response, &new_stored.response)
            }
            None if self.new.retires(Retirable::Method, &old.name) => Ok(()),
            None => Err(self.removed_method(&old.name)),
        }
    }

    /// Compares the messages of an outside call. The log and the journals contain both.
    fn check_call(&self, request: &str, response: &str) -> Result<(), SchemaError> {
        if self.new.calls.get(request).is_some_and(|now| now != response) {
            let message = format!(
                "call {request} returns another message, but waiting calls expect {response}; \
                 restore the name, keep it as `public_name`, or declare a new call"
            );
            return Err(self.message(request).option_error(options::CALL, message));
        }
        let new = self.new;
        let mut kept = [request, response].into_iter().filter(|it| new.messages.contains_key(*it));
        kept.try_for_each(|name| self.check_message(name, name))
    }

    fn removed_method(&self, name: &str) -> SchemaError {
        let harm =
            "so clients could not retry their requests, and its timers and messages would fail";
        match self.model.methods.iter().find(|method| method.descriptor.name() == name) {
            Some(method) => method.descriptor.error(format!(
                "method {name} was changed to read_only, {harm}; remove `read_only`, and declare a \
                 new method"
            )),
            None => self.model.service.error(format!(
                "method {name} was removed or renamed, {harm}; {}",
                public::remedy(Retirable::Method, name)
            )),
        }
    }

    /// Checks that the key and all old indexes are unchanged. Compares field numbers, so that
    /// fields can be renamed.
    fn check_table(&self, old: &LockedTable, new: &LockedTable) -> Result<(), SchemaError> {
        let (Some(old_row), Some(new_row)) =
            (self.old.messages.get(&old.row), self.new.messages.get(&new.row))
        else {
            return Err(incomplete_lock(&old.row));
        };
        let fail = |message: String| self.message(&new.row).option_error(options::TABLE, message);
        let name = &new.name;
        if old.is_canvas != new.is_canvas {
            return Err(fail(format!(
                "the option `canvas` of table `{name}` has changed, but its rows are stored; \
                 restore the option, or declare a new table with a new id"
            )));
        }
        if numbers(old_row, &old.key) != numbers(new_row, &new.key) {
            return Err(fail(format!(
                "the key of table `{name}` changed from [{}] to [{}], but stored rows have the old \
                 key; restore the key, or declare a new table with a new id",
                old.key.join(", "),
                new.key.join(", ")
            )));
        }
        for (position, old_index) in old.indexes.iter().enumerate() {
            let same = new.indexes.get(position).is_some_and(|new_index| {
                new_index.unique == old_index.unique
                    && numbers(old_row, &old_index.fields) == numbers(new_row, &new_index.fields)
            });
            if !same {
                return Err(fail(format!(
                    "index {} of table `{name}` was {}[{}] and has been changed, moved or removed; \
                     restore the index at its position, or declare a new table with a new id",
                    position + 1,
                    if old_index.unique { "unique " } else { "" },
                    old_index.fields.join(", ")
                )));
            }
            for number in numbers(old_row, &old_index.fields).into_iter().flatten() {
                let field = &new_row.fields[&number];
                let label = &old_row.fields[&number].label;
                if field.label != *label {
                    return Err(fail(format!(
                        "`{}` changed from {label} to {}, but an index of table `{name}` stores an \
                         absent value and a default differently; restore the field, or declare a \
                         new table with a new id",
                        field.name, field.label
                    )));
                }
            }
        }
        Ok(())
    }

    /// Checks the `since_version` of each index. Only the activation of a version begins a fill,
    /// and each released version may be active already. For the newest version of a draft, a node
    /// checks that at its start.
    fn check_index_versions(&self, id: u32, new: &LockedTable) -> Result<(), SchemaError> {
        let (old, newest) = (self.old.tables.get(&id), self.old.newest_version);
        let is_open = self.old.released.is_none() && newest > 1;
        let next = if is_open { newest } else { newest + 1 };
        let is_copy = self.old.tables.values().any(|it| it.declared_id == new.declared_id);
        for (position, index) in new.indexes.iter().enumerate() {
            let since = index.since_version;
            let problem = match old.map(|old| old.indexes.get(position)) {
                Some(Some(was)) if was.since_version != since => format!(
                    "changed its since_version from {} to {since}, so a replay would write other \
                     rows; restore the since_version",
                    was.since_version
                ),
                Some(None) if since == 1 && self.rules.has_fills() => continue,
                Some(None) if since < next => format!(
                    "is new and would not contain the stored rows; set `since_version: {next}` in \
                     the index, and newest_version of the service to {next}"
                ),
                None if since > 1 && !(is_copy && self.rules.has_fills()) => {
                    "has a since_version, but the table is new; remove the since_version".to_owned()
                }
                Some(_) | None => continue,
            };
            let fields = index.fields.join(", ");
            let message = format!("index [{fields}] of table `{}` {problem}", new.name);
            return Err(self.message(&new.row).option_error(options::TABLE, message));
        }
        Ok(())
    }

    /// Checks the versions that fill and replace a table. A released migration may have run already.
    fn check_migration(&self, id: u32, new: &LockedTable) -> Result<(), SchemaError> {
        let (old, released) = (self.old.tables.get(&id), self.old.released.unwrap_or(0));
        let was_filled = old.and_then(|old| old.filled_in);
        let changes = [
            (was_filled.filter(|version| *version > self.model.versions.0), new.filled_in),
            (old.and_then(|old| old.replaced_in), new.replaced_in),
        ];
        let changed = changes.into_iter().filter(|(was, now)| was != now);
        let first_changed = changed.flat_map(|(was, now)| was.into_iter().chain(now)).min();
        let problem = if self.old.removed_tables.contains(&id) {
            format!("has the id {id} of a removed table, whose rows can exist; choose another id")
        } else if self.rules == Rules::Planned {
            return Ok(());
        } else if let Some(version) = first_changed.filter(|version| *version <= released) {
            format!(
                "changes the migration of the released version {version}; restore its options, and \
                 make the change in version {}",
                released + 1
            )
        } else if old.is_some() && was_filled.is_none() && new.filled_in.is_some() {
            "can have stored rows, so no migration can fill it; declare a table with a new id"
                .to_owned()
        } else {
            return Ok(());
        };
        let message = format!("table `{}` {problem}", new.name);
        Err(self.message(&new.row).option_error(options::TABLE, message))
    }

    /// Returns the enum `name` of the new schema, even if no stored message uses it.
    fn new_enum(&self, name: &str) -> Option<EnumDescriptor> {
        let pool = self.model.service.parent_pool();
        let own = pool.get_enum_by_name(&format!("{}.{name}", self.model.package));
        own.or_else(|| pool.get_enum_by_name(name))
    }

    /// Returns a message of the new schema. Imported messages have their full name in the lock.
    fn new_message(&self, name: &str) -> Option<MessageDescriptor> {
        let pool = self.model.service.parent_pool();
        let own = pool.get_message_by_name(&format!("{}.{name}", self.model.package));
        own.or_else(|| pool.get_message_by_name(name))
    }

    fn message(&self, name: &str) -> MessageDescriptor {
        self.new_message(name).expect("the new lock was made from this model")
    }

    fn field(&self, message: &str, number: u32) -> prost_reflect::FieldDescriptor {
        self.message(message).get_field(number).expect("the new lock was made from this model")
    }
}

/// A name whose number changed from `was` to `now`.
struct Moved<'n, N> {
    name: &'n str,
    was: N,
    now: N,
}

/// Returns the first name whose old number now belongs to another name, or whose new number
/// belonged to another name.
///
/// A name that moved from a number that is now unused to a number that was unused is not returned:
/// no stored value would get another name. The check for removed numbers covers this case.
fn moved<'n, N: Copy + Ord, T>(
    old: &'n BTreeMap<N, T>,
    new: &BTreeMap<N, T>,
    name_of: fn(&T) -> &str,
) -> Option<Moved<'n, N>> {
    old.iter().find_map(|(was, declared)| {
        let name = name_of(declared);
        let (now, _) = new.iter().find(|&(_, other)| name_of(other) == name)?;
        let misread = was != now && (new.contains_key(was) || old.contains_key(now));
        misread.then_some(Moved { name, was: *was, now: *now })
    })
}

fn incomplete_lock(name: &str) -> SchemaError {
    let message =
        format!("the file refers to {name} but does not describe it; restore the committed file");
    SchemaError::of_file("schema.lock", message)
}

fn numbers(row: &LockedMessage, names: &[String]) -> Vec<Option<u32>> {
    let number = |name: &String| {
        row.fields.iter().find(|(_, field)| field.name == *name).map(|(number, _)| *number)
    };
    names.iter().map(number).collect()
}
