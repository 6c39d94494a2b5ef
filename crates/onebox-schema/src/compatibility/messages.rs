//! Turns the changes of a stored message that no schema may have into errors with a remedy.

use onebox_difference::{Change, Difference, Effect};

use super::{Comparison, incomplete_lock};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::lock::LockedField;

impl Comparison<'_> {
    pub(super) fn difference<'d>(&'d self, old: &'d str, new: &'d str) -> Difference<'d> {
        Difference::between(self.types.each_ref(), [old, new])
    }

    /// Checks that the message `new` can decode stored messages of the type `old`.
    pub(super) fn check_message(&self, old: &str, new: &str) -> Result<(), SchemaError> {
        if !self.old.messages.contains_key(old) || !self.new.messages.contains_key(new) {
            return Err(incomplete_lock(old));
        }
        self.difference(old, new).changes.iter().try_for_each(|it| self.check_change(it))
    }

    fn check_change(&self, change: &Change<'_>) -> Result<(), SchemaError> {
        let (&Change { messages: [old_name, message], number, .. }, subject) =
            (change, self.subject);
        let [old, new] = [(self.old, old_name), (self.new, message)]
            .map(|(lock, name)| lock.messages[name].fields.get(&number));
        let name = change.field().map_or("", |it| &it.name);
        let in_field = |text: String| Err(self.field(message, number).error(text));
        let in_message = |text: String| Err(self.message(message).error(text));
        match (change.effect, old.zip(new)) {
            (Effect::Moved(was), _) => in_field(format!(
                "field `{name}` of {old_name} changed its number from {was} to {number}, so \
                 {subject} would be misread; restore number {was}, or choose another name for a \
                 new field"
            )),
            // Replay needs the field to restore the id counter.
            (Effect::Removed { .. }, _) if old.is_some_and(|it| it.new_id) => in_message(format!(
                "field `{name}` (number {number}) of {message} is marked new_id and was removed, so \
                 replaying stored events would not restore the id counter, and ids would be \
                 assigned twice; restore the field"
            )),
            (Effect::Removed { is_reserved: false }, _) => {
                Err(self.removed_field(message, number, name))
            }
            (Effect::Reused, _) => in_field(format!(
                "field `{name}` of {message} uses number {number}, which was reserved for a \
                 removed field; choose a new number and restore `reserved {number};`"
            )),
            (Effect::Unreserved, _) => in_message(format!(
                "{message} no longer reserves number {number}, but {subject} can contain a \
                 removed field with this number; restore `reserved {number};`"
            )),
            (_, Some((old, new))) => self.check_field(change, [old, new]),
            (_, None) => Ok(()),
        }
    }

    fn check_field(
        &self,
        change: &Change<'_>,
        [old, new]: [&LockedField; 2],
    ) -> Result<(), SchemaError> {
        let (&Change { messages: [_, message], number, .. }, subject) = (change, self.subject);
        let is_row = self.new.tables.values().any(|it| it.row == message);
        let remedy = match is_row && self.rules == super::Rules::Planned {
            true => "restore it, or convert the table with `from_rows`",
            false => "restore it, and declare a new field with a new number beside it",
        };
        let text = match change.effect {
            Effect::Widened if self.rules.has_fills() => return Ok(()),
            Effect::Widened | Effect::Retyped => format!(
                "field {number} of {message} changed from `{} {}` to `{} {}`, so {subject} \
                 would be misread; {remedy}",
                old.kind, old.name, new.kind, new.name
            ),
            Effect::Relabelled => format!(
                "field `{}` of {message} changed from {} to {}, so {subject} would be \
                 misread; {remedy}",
                new.name,
                label_text(&old.label),
                label_text(&new.label)
            ),
            Effect::OtherPersonKind | Effect::LosesMark => {
                return self.check_kept_mark(message, number, [old, new]);
            }
            Effect::OtherNewId => {
                let (change, undo) = match old.new_id {
                    true => ("is no longer", "mark it again"),
                    false => ("is now", "remove the mark"),
                };
                format!(
                    "field `{}` of {message} {change} marked new_id, so replaying stored events \
                     would change the id counter; {undo}, or declare a new event",
                    new.name
                )
            }
            effect => return self.check_value(effect, [old, new].map(LockedField::value_kind)),
        };
        Err(self.field(message, number).error(text))
    }

    fn check_value(&self, effect: Effect, [old, new]: [&str; 2]) -> Result<(), SchemaError> {
        let subject = self.subject;
        let text = match effect {
            Effect::ValueMoved(was, now) => format!(
                "value {} of enum {old} changed its number from {was} to {now}, so {subject} \
                 would be misread; restore number {was}, or choose another name for a new value",
                self.old.enums[old].values[&was]
            ),
            Effect::ValueRemoved { value, is_reserved: false } => format!(
                "value {} (number {value}) of enum {new} was removed, but {subject} can contain \
                 it; restore it, or add `reserved {value};`",
                self.old.enums[old].values[&value]
            ),
            Effect::ValueReused(value) => format!(
                "value {} of enum {new} uses number {value}, which was reserved for a removed \
                 value; choose a new number and restore `reserved {value};`",
                self.new.enums[new].values[&value]
            ),
            Effect::ValueUnreserved(value) => format!(
                "enum {new} no longer reserves number {value}, but {subject} can contain a \
                 removed value with this number; restore `reserved {value};`"
            ),
            _ => return Ok(()),
        };
        Err(match self.new_enum(new) {
            Some(declared) => declared.error(text),
            None => self.model.service.parent_file().error(text),
        })
    }

    fn removed_field(&self, message: &str, number: u32, name: &str) -> SchemaError {
        let subject = self.subject;
        match self.new.messages[message].fields.iter().find(|(_, field)| field.name == name) {
            Some((now, _)) => self.field(message, *now).error(format!(
                "field `{name}` of {message} changed its number from {number} to {now}, but \
                 {subject} contain number {number}; restore number {number}, or add `reserved \
                 {number};`"
            )),
            None => self.message(message).error(format!(
                "field `{name}` (number {number}) of {message} was removed, but {subject} \
                 can contain it; restore it, or add `reserved {number};`"
            )),
        }
    }
}

fn label_text(label: &str) -> String {
    match label.strip_prefix("oneof:") {
        Some(oneof) => format!("a member of oneof `{oneof}`"),
        None => label.to_owned(),
    }
}
