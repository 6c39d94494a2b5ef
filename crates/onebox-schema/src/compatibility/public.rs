//! Checks that everything outside of the service keeps working after a release: clients, readers
//! of events, other services, SQL queries, scripts, functions and specs as text.
//!
//! All of these depend on public names. The check starts at each released event, table, method,
//! refusal and hook, and follows the fields that both schemas have.

use std::collections::BTreeSet;

use super::{Comparison, Rules, rules};
use crate::declaration::Declaration;
use crate::lock::{Call, Lock, LockedField, LockedMessage, route_shape};
use crate::model::{Method, Model, Retirable};
use crate::{SchemaError, keep, options};

/// Returns the changes that break the outside. The stored data of `old` must be compatible.
pub(super) fn check(old: &Lock, new: &Lock, model: &Model, rules: Rules) -> Vec<SchemaError> {
    // Clients would receive a wider integer as a string.
    let rules = if rules == Rules::Planned { Rules::Versioned } else { rules };
    let shapes = Comparison { rules, ..Comparison::new(old, new, model, "released messages") };
    let mut check = Check { shapes, seen: BTreeSet::new(), errors: Vec::new() };
    check.service();
    check.events_and_tables();
    check.methods();
    check.routes();
    check.refusals();
    check.hooks();
    check.removed_names();
    // A type with several uses is compared several times.
    let mut texts = BTreeSet::new();
    check.errors.retain(|error| texts.insert(error.to_string()));
    check.errors
}

/// Returns the advice for a released declaration that the schema lacks.
pub(super) fn remedy(kind: Retirable, name: &str) -> String {
    let retire = format!(
        "to remove it on purpose, add `retired_{kind}s: [{name:?}]` to the option (onebox.service)"
    );
    let rename =
        |option| format!("to rename it, add `public_name: {name:?}` to the option {option}");
    match kind {
        Retirable::Method => format!("{}; {retire}", rename("(onebox.method)")),
        Retirable::Refusal => format!("{}; {retire}", rename("(onebox.message)")),
        Retirable::Route => format!("keep it in `additional_bindings`, or, {retire}"),
        Retirable::Hook => format!("restore its name, or, {retire}"),
    }
}

/// The way in which the outside uses a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Use {
    /// The outside reads the message. Otherwise it sends the message.
    is_read: bool,
    /// onebox checks the rules of the fields.
    has_rules: bool,
    /// onebox stores the message without its secret fields.
    is_redacted: bool,
    /// The message is a row, whose renamed fields the plan of a deployment lists.
    is_in_plan: bool,
}

const READ: Use = Use { is_read: true, has_rules: false, is_redacted: false, is_in_plan: false };
const SENT: Use = Use { is_read: false, ..READ };

struct Check<'c> {
    /// Compares numbers and types.
    shapes: Comparison<'c>,
    /// The old and the new names of the types that were compared already.
    seen: BTreeSet<(&'c str, &'c str, Use)>,
    errors: Vec<SchemaError>,
}

impl<'c> Check<'c> {
    fn service(&mut self) {
        let Comparison { old, new, model, .. } = self.shapes;
        let (package, name) = old.service.rsplit_once('.').unwrap_or_default();
        let harm = "and clients, other services and stored data depend on that name";
        if package != model.package {
            let message = format!("the package was released as {package}, {harm}; restore it");
            self.errors.push(model.service.parent_file().option_error(options::PACKAGE, message));
        } else if name != model.service.name() {
            self.errors.push(model.service.error(format!(
                "service {} was released as {name}, {harm}; restore the name, or add `public_name: \
                 {name:?}` to the option (onebox.service)",
                model.service.name()
            )));
        }
        let mut fail = |text| self.errors.push(model.service.option_error(options::SERVICE, text));
        if old.json_numbers != new.json_numbers {
            fail(format!(
                "json_numbers was released as {}, and clients depend on the form of 64-bit \
                 integers; restore the option",
                old.json_numbers
            ));
        }
        for (kind, name) in old.retired.difference(&new.retired) {
            fail(format!(
                "{kind} `{name}` was released as retired, and its name must not get a new meaning; \
                 restore it in `retired_{kind}s`"
            ));
        }
    }

    fn events_and_tables(&mut self) {
        let Comparison { old, new, .. } = self.shapes;
        for (id, name) in &old.events {
            self.message(name, &new.events[id], READ);
        }
        for name in old.types_in(old.events.values()) {
            let (Some(was), Some(now)) = (old.messages.get(name), new.messages.get(name)) else {
                continue;
            };
            for (_, field) in was.fields.iter().filter(|(it, _)| !now.fields.contains_key(it)) {
                self.errors.push(self.shapes.message(name).error(format!(
                    "field `{}` of {name} was removed, but `apply` and readers need it for stored \
                     events; restore it, and only stop setting it",
                    field.name
                )));
            }
        }
        for was in old.tables.values() {
            let table = new.tables.values().find(|it| it.declared_id == was.declared_id);
            let Some(table) = table else { continue };
            if self.shapes.rules == Rules::Prepared && table.is_plain() {
                self.kind(&was.row, &table.row, Use { is_in_plan: true, ..READ });
                continue;
            }
            if was.name != table.name {
                let message = format!(
                    "table `{}` was released as `{}`, and mirrors and exports depend on that name; \
                     restore the name, or add `public_name: {1:?}` to the option (onebox.table)",
                    table.name, was.name
                );
                self.errors
                    .push(self.shapes.message(&table.row).option_error(options::TABLE, message));
            }
            self.kind(&was.row, &table.row, READ);
        }
    }

    fn methods(&mut self) {
        let Comparison { old, new, .. } = self.shapes;
        for was in &old.methods {
            let (Some(now), Some(method)) = (new.method(&was.name), self.method(&was.name)) else {
                self.removed(Retirable::Method, &was.name, "so calls of clients would fail");
                continue;
            };
            if was.read_only != now.read_only {
                self.errors.push(method.descriptor.error(format!(
                    "method {} was released as read_only, and clients repeat its requests without \
                     an idempotency key; restore `read_only`, and declare a new method",
                    was.name
                )));
            }
            let (was, now) = (&was.call, &now.call);
            let is_redacted = !method.read_only;
            let request = Use { has_rules: method.follows.is_none(), is_redacted, ..SENT };
            self.call(was, now, [request, Use { is_redacted, ..READ }]);
        }
    }

    fn routes(&mut self) {
        let Comparison { old, new, .. } = self.shapes;
        for (name, was) in &old.routes {
            let (method, problem) = match new.routes.get(name) {
                Some(now) if now.method != was.method && self.is_accounted_for(&was.method) => (
                    &now.method,
                    format!("was released for method {}; choose another path", was.method),
                ),
                Some(now) if now.fields != was.fields => (
                    &now.method,
                    "was released with another `body` or `response_body`, on which clients rely; \
                     restore that, and add another route"
                        .to_owned(),
                ),
                Some(now) if now.body != was.body => (
                    &now.method,
                    format!(
                        "was released {} `body: \"*\"`, and clients send their fields accordingly; \
                         restore that, and add another route",
                        if was.body { "with" } else { "without" }
                    ),
                ),
                None if !new.retires(Retirable::Route, name) => (
                    &was.method,
                    format!(
                        "was removed or changed, so requests of clients would fail; {}",
                        remedy(Retirable::Route, name)
                    ),
                ),
                Some(_) | None => continue,
            };
            // A route is removed together with its method.
            let Some(Method { descriptor, .. }) = self.method(method) else { continue };
            let message = format!("route `{name}` {problem}");
            self.errors.push(descriptor.option_error(options::HTTP, message));
        }
    }

    /// Returns false if a released method is missing, which has its own error.
    fn is_accounted_for(&self, method: &str) -> bool {
        self.method(method).is_some() || self.shapes.new.retires(Retirable::Method, method)
    }

    fn refusals(&mut self) {
        for (name, was) in &self.shapes.old.refusals {
            let Some(code) = self.shapes.new.refusals.get(name) else {
                self.removed(Retirable::Refusal, name, "but clients recognize it by its name");
                continue;
            };
            if code != was {
                let message = format!(
                    "refusal {name} was released with the code {was}, and clients depend on the \
                     code and its HTTP status; restore the code, or declare a new refusal"
                );
                self.errors.push(self.shapes.message(name).option_error(options::REFUSAL, message));
            }
            self.message(name, name, READ);
        }
    }

    fn hooks(&mut self) {
        for (name, was) in &self.shapes.old.hooks {
            match self.shapes.new.hooks.get(name) {
                Some(now) => self.call(was, now, [READ, SENT]),
                None => self.removed(Retirable::Hook, name, "so scripts of tenants would not run"),
            }
        }
    }

    /// Clients and mirrors of an earlier release would confuse a new declaration with the removed.
    fn removed_names(&mut self) {
        let Comparison { old, new, model, .. } = self.shapes;
        let mut reused = &old.removed_names & &new.names();
        // A retired route can return in the same release, with other names of its variables.
        let retired = new.retired.iter().filter(|(kind, _)| *kind == Retirable::Route);
        reused.extend(&retired.map(|(_, it)| route_shape(it)).collect() & &new.names());
        for (of, name) in reused {
            let message = format!(
                "`{of} {name}` was removed after a release, and its clients would confuse it with \
                 the new one; choose another name"
            );
            self.errors.push(match (self.shapes.new_message(&of), self.shapes.new_enum(&of)) {
                (Some(declared), _) => declared.error(message),
                (None, Some(declared)) => declared.error(message),
                (None, None) => model.service.error(message),
            });
        }
    }

    fn method(&self, name: &str) -> Option<&'c Method> {
        self.shapes.model.methods.iter().find(|method| method.descriptor.name() == name)
    }

    fn removed(&mut self, kind: Retirable, name: &str, harm: &str) {
        if !self.shapes.new.retires(kind, name) {
            let remedy = remedy(kind, name);
            let message = format!("{kind} {name} was removed or renamed, {harm}; {remedy}");
            self.errors.push(self.shapes.model.service.error(message));
        }
    }

    fn call(&mut self, old: &'c Call, new: &'c Call, [request, response]: [Use; 2]) {
        self.message(&old.request, &new.request, request);
        self.message(&old.response, &new.response, response);
    }

    /// Compares the numbers and types in a message, and then its names.
    fn message(&mut self, old: &'c str, new: &'c str, used: Use) {
        if keep(self.shapes.check_message(old, new), &mut self.errors).is_some() {
            self.kind(old, new, used);
        }
    }

    /// Compares the names in a type, at any depth. Does nothing for scalar types.
    fn kind(&mut self, old_name: &'c str, new_name: &'c str, used: Use) {
        let Comparison { old, new, .. } = self.shapes;
        if !self.seen.insert((old_name, new_name, used)) {
            return;
        }
        if let (Some(was), Some(now)) = (old.messages.get(old_name), new.messages.get(new_name)) {
            self.errors.extend(self.renamed_type(old_name, new_name));
            for (number, field) in &now.fields {
                if let Some(problem) = self.field_problem(was, *number, field, used) {
                    let message = format!("field `{}` of {new_name} {problem}", field.name);
                    self.errors.push(self.shapes.field(new_name, *number).error(message));
                }
                if let Some(kept) = was.fields.get(number) {
                    self.kind(
                        kept.value_kind(),
                        field.value_kind(),
                        Use { is_in_plan: false, ..used },
                    );
                }
            }
        } else if old.enums.contains_key(old_name) && new.enums.contains_key(new_name) {
            self.errors.extend(self.renamed_type(old_name, new_name));
            self.values(old_name, new_name);
        }
    }

    /// Returns the problem of a field in the new form of the message `old`, with its remedy.
    fn field_problem(
        &self,
        old: &LockedMessage,
        number: u32,
        field: &LockedField,
        used: Use,
    ) -> Option<String> {
        let kept = old.fields.get(&number);
        let problem = match kept {
            Some(kept)
                if used.is_in_plan && kept.name != field.name && kept.label == field.label =>
            {
                None
            }
            Some(kept) => {
                // A message can be absent even without `optional`.
                let is_message = self.shapes.new.messages.contains_key(&field.kind);
                changed_field(kept, field, Use { is_read: used.is_read && !is_message, ..used })
            }
            None => {
                let is_namesake = |old: &LockedField| {
                    old.spellings().iter().any(|name| field.spellings().contains(name))
                };
                old.fields.iter().find(|(_, old)| is_namesake(old)).map(|(number, _)| {
                    format!(
                        "has the name of the released field {number}, so clients would confuse the \
                         two; choose another name"
                    )
                })
            }
        };
        problem.or_else(|| rules::stricter(kept, field).filter(|_| used.has_rules))
    }

    fn values(&mut self, old_name: &str, new_name: &str) {
        let (old, new) = (&self.shapes.old.enums[old_name], &self.shapes.new.enums[new_name]);
        let declared =
            self.shapes.new_enum(new_name).expect("the new lock was made from this model");
        let lock = self.shapes.old;
        let removed = old.values.iter().find(|(number, _)| !new.values.contains_key(number));
        if let Some((_, name)) = removed
            && lock.types_in(lock.stored_messages()).contains(old_name)
        {
            self.errors.push(declared.error(format!(
                "value {name} of enum {new_name} was removed, and stored data with it would have \
                 no JSON form; restore it, and refuse it in features"
            )));
        }
        for (number, name) in &new.values {
            let problem = match old.values.get(number) {
                Some(_) if old.aliases.get(number) != new.aliases.get(number) => {
                    "has other aliases than in the release, and JSON can contain each of them; \
                     restore the aliases"
                        .to_owned()
                }
                Some(was) if was != name => format!(
                    "was released as {was}, {NAME_HARM}; restore the name, or add \
                     `[(onebox.enum_value) = {{ public_name: {was:?} }}]`"
                ),
                None if old.values.values().any(|was| was == name) => {
                    "has the name of a released value with another number, so clients would \
                     confuse the two; choose another name"
                        .to_owned()
                }
                Some(_) | None => continue,
            };
            let value = declared.get_value_by_name(name).expect("the lock was made from this enum");
            self.errors.push(value.error(format!("value {name} of enum {new_name} {problem}")));
        }
    }

    /// Returns the error for a message or an enum with another name. If only an enclosing message
    /// has another name, the error is about that message.
    fn renamed_type(&self, old: &str, new: &str) -> Option<SchemaError> {
        if old == new {
            return None;
        }
        let split = |name| str::rsplit_once(name, '.').unwrap_or(("", name));
        let ((old_scope, old_name), (new_scope, new_name)) = (split(old), split(new));
        let is_nested = self.shapes.new_message(new_scope).is_some();
        if old_name == new_name && is_nested && !old_scope.is_empty() {
            return self.renamed_type(old_scope, new_scope);
        }
        let enumeration = self.shapes.new_enum(new);
        let kind = if enumeration.is_some() { "enum" } else { "message" };
        let remedy = if self.shapes.new_message(old).is_some() {
            format!("use {old} where the release has it")
        } else if old_name == new_name {
            "move it back".to_owned()
        } else {
            format!(
                "restore the name, or add `option (onebox.{kind}) = {{ public_name: \
                 {old_name:?} }};`"
            )
        };
        let message = format!("{kind} {new} was released as {old}, {NAME_HARM}; {remedy}");
        Some(match enumeration {
            Some(enumeration) => enumeration.error(message),
            None => self.shapes.message(new).error(message),
        })
    }
}

const NAME_HARM: &str = "and clients, events, mirrors or scripts depend on that name";

/// Returns the first change of a field that breaks the outside, with its remedy.
fn changed_field(old: &LockedField, new: &LockedField, used: Use) -> Option<String> {
    let replace = "declare a new field, and reserve the number of this one";
    Some(if old.name != new.name {
        format!(
            "was released as `{}`, {NAME_HARM}; restore the name, or add `[(onebox.field) = {{ \
             public_name: {0:?} }}]`",
            old.name
        )
    } else if old.json_name() != new.json_name() {
        format!(
            "was released with the JSON name `{}`, {NAME_HARM}; set `json_name = {0:?}`",
            old.json_name()
        )
    } else if used.is_read && old.label != new.label {
        format!(
            "was released as {}; an optional field is absent in JSON and NULL in SQL where a \
             single field has its default; restore the label, or {replace}",
            old.label
        )
    } else if used.is_redacted && !old.api.secret && new.api.secret {
        format!(
            "was not secret in the release, so retries, replays and messages of other services \
             would lose its value; remove `secret`, or {replace}"
        )
    } else if old.api.prepared != new.api.prepared {
        format!(
            "has changed its option `prepared`, which decides whether clients set the field; \
             restore the option, or {replace}"
        )
    } else {
        return None;
    })
}
