//! Reads the options of requests, and of the messages in them, into a plan.
//!
//! Invariant: each member of a rule becomes a part of the plan or a finding.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use super::common_types;
use super::expression::{self, Expression, Subject};
use super::findings::{Finding, Place, behaviors};
use super::plan::{Element, Field, Group, Message, Need, Plan, Update};
use super::value::{self, Unsupported};
use super::wire::Encoding;
use crate::options::{self, flag, items, member};
use crate::routes::nested_message;

const EXPRESSIONS: [&str; 2] = ["cel", "cel_expression"];

/// The plan begins with the first of the requests.
pub(super) fn plan(requests: impl IntoIterator<Item = MessageDescriptor>) -> (Plan, Vec<Finding>) {
    let mut reader = Reader { types: Vec::from_iter(requests), findings: Vec::new() };
    let mut messages = Vec::new();
    while let Some(next) = reader.types.get(messages.len()).cloned() {
        messages.push(reader.message(next));
    }
    (Plan::new(messages), reader.findings)
}

/// Returns the plan with the checks of [`common_types`]. Of the options, it has only the secrets.
pub(super) fn plan_of_types(request: MessageDescriptor) -> Plan {
    let mut reader = Reader { types: vec![request], findings: Vec::new() };
    let mut messages = Vec::new();
    while let Some(next) = reader.types.get(messages.len()).cloned() {
        let fields = next.fields().filter(|field| !is_from_platform(field)).map(|field| {
            let mut field = reader.field_without_rules(field);
            field.value.checks = common_types::checks(field.value.encoding.kind());
            field
        });
        messages.push(Message { fields: fields.collect(), ..Message::without_rules(next) });
    }
    Plan::new(messages)
}

struct Reader {
    /// The types that were found so far, in the order of the plan.
    types: Vec<MessageDescriptor>,
    findings: Vec<Finding>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ignore {
    IfAbsent,
    IfZero,
    Always,
}

impl Reader {
    fn message(&mut self, descriptor: MessageDescriptor) -> Message {
        let mut message =
            Message { update: update(&descriptor), ..Message::without_rules(descriptor) };
        let descriptor = &message.descriptor;
        message.groups = self.declared_groups(descriptor);
        for field in descriptor.fields() {
            let is_grouped = message.groups.iter().any(|group| group.fields.contains(&field));
            let ignore = if is_grouped { Ignore::IfZero } else { Ignore::IfAbsent };
            if !is_from_platform(&field) {
                let field = self.field(field, ignore);
                message.expressions.extend(self.expressions(descriptor, Some(&field)));
                message.fields.push(field);
            }
        }
        message.expressions.extend(self.expressions(descriptor, None));
        for oneof in descriptor.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            if flag(&oneof.options(), "buf.validate.oneof", "required") {
                message.groups.push(group(oneof.fields().collect(), Need::Always));
            } else if oneof.fields().any(|field| has_behavior(&field, "REQUIRED")) {
                message.groups.push(group(oneof.fields().collect(), Need::IfInMask));
            }
        }
        message
    }

    /// Reads the rules in CEL of a message, or of one of its fields.
    fn expressions(
        &mut self,
        message: &MessageDescriptor,
        field: Option<&Field>,
    ) -> Vec<Expression> {
        let skips_absent = field.is_some_and(|it| it.skips_absent || it.is_output_only);
        let field = field.map(|it| &it.descriptor);
        let (options, name, place) = match field {
            Some(field) => (field.options(), "buf.validate.field", Place::of_field(field)),
            None => (message.options(), "buf.validate.message", Place::of_message(message)),
        };
        let rules =
            options::message(&options, name).filter(|it| ignore(it) != Some(Ignore::Always));
        let Some(rules) = rules else { return Vec::new() };
        let has_secret =
            reaches_secret(field.map_or_else(|| message.fields().collect(), |it| vec![it.clone()]));
        let all = expression::read(rules, Subject { message, field, skips_absent, has_secret });
        let mut report = |problem: &str| self.findings.push(place.invalid("cel", problem));
        all.into_iter().filter_map(|it| it.map_err(|it| report(&it.to_string())).ok()).collect()
    }

    /// Reads the option `buf.validate.message`.
    fn declared_groups(&mut self, message: &MessageDescriptor) -> Vec<Group> {
        let options = message.options();
        let Some(rules) = options::message(&options, "buf.validate.message") else {
            return Vec::new();
        };
        let place = Place::of_message(message);
        let others =
            members(rules).filter(|(name, _)| name != "oneof" && !EXPRESSIONS.contains(&&name[..]));
        self.findings.extend(others.map(|(name, _)| place.unsupported(&name)));
        let mut groups = Vec::new();
        for rule in items(member(rules, "oneof")).iter().filter_map(Value::as_message) {
            let names = items(member(rule, "fields"));
            let is_named = |it: &FieldDescriptor| names.contains(&Value::String(it.name().into()));
            let fields = Vec::from_iter(message.fields().filter(is_named));
            if fields.is_empty() || fields.len() != names.len() {
                let problem = "must list fields of the message, each once and by its public name";
                self.findings.push(place.invalid("oneof", problem));
            }
            let need = if is_true(rule, "required") { Need::Always } else { Need::Optional };
            groups.push(group(fields, need));
        }
        groups
    }

    fn field(&mut self, descriptor: FieldDescriptor, default: Ignore) -> Field {
        let options = descriptor.options();
        let rules = options::message(&options, "buf.validate.field");
        let ignore = rules.and_then(ignore).unwrap_or(default);
        let is_in_oneof = descriptor.containing_oneof().is_some_and(|it| !it.is_synthetic());
        let is_required = has_behavior(&descriptor, "REQUIRED") && !is_in_oneof;
        let mut field = Field {
            need: if is_required { Need::IfInMask } else { Need::Optional },
            needs_content: is_required && has_inputs(&descriptor),
            is_output_only: has_behavior(&descriptor, "OUTPUT_ONLY"),
            skips_absent: descriptor.supports_presence() || ignore != Ignore::IfAbsent,
            ..self.field_without_rules(descriptor)
        };
        match rules {
            Some(_) if ignore == Ignore::Always => field.value.message = None,
            Some(rules) => self.add_field_rules(&mut field, rules),
            None => {}
        }
        field
    }

    fn field_without_rules(&mut self, descriptor: FieldDescriptor) -> Field {
        let (key, value) = match descriptor.kind() {
            Kind::Message(entry) if descriptor.is_map() => {
                (Some(entry.map_entry_key_field().kind()), entry.map_entry_value_field().kind())
            }
            kind => (None, kind),
        };
        Field {
            need: Need::Optional,
            needs_content: false,
            is_output_only: false,
            is_secret: is_secret(&descriptor),
            skips_absent: true,
            count: Vec::new(),
            is_unique: false,
            key: key.map(|kind| self.element(&kind)),
            value: self.element(&value),
            descriptor,
        }
    }

    fn element(&mut self, kind: &Kind) -> Element {
        let message = kind.as_message().map(|message| {
            self.types.iter().position(|known| known == message).unwrap_or_else(|| {
                self.types.push(message.clone());
                self.types.len() - 1
            })
        });
        Element { encoding: Encoding::of(kind), skips_zero: false, checks: Vec::new(), message }
    }

    fn add_field_rules(&mut self, field: &mut Field, rules: &DynamicMessage) {
        let place = &Place::of_field(&field.descriptor);
        if is_true(rules, "required") {
            field.need = Need::Always;
        }
        if field.descriptor.is_list() || field.descriptor.is_map() {
            self.add_collection_rules(field, rules, place);
        } else {
            self.add_checks(&mut field.value, rules, place);
        }
        if field.is_secret && field.value.checks.iter().any(|check| check.depends_on_time) {
            self.findings.push(place.invalid("timestamp", "cannot compare a secret with the time"));
        }
    }

    fn add_collection_rules(&mut self, field: &mut Field, rules: &DynamicMessage, place: &Place) {
        let family = if field.key.is_some() { "map" } else { "repeated" };
        for (name, value) in self.rules_of_type(rules, family, place).into_iter().flat_map(members)
        {
            match (name.as_str(), value, &mut field.key) {
                ("min_items" | "max_items" | "min_pairs" | "max_pairs", ..) => {
                    field.count.push(value::count(&name, value));
                }
                ("unique", Value::Bool(is_unique), _) => field.is_unique = *is_unique,
                ("keys", Value::Message(rules), Some(key)) => {
                    self.add_item_rules(key, rules, place)
                }
                ("items" | "values", Value::Message(rules), _) => {
                    self.add_item_rules(&mut field.value, rules, place);
                }
                _ => self.findings.push(place.unsupported(&format!("{family}.{name}"))),
            }
        }
    }

    fn add_item_rules(&mut self, item: &mut Element, rules: &DynamicMessage, place: &Place) {
        item.skips_zero = ignore(rules) == Some(Ignore::IfZero);
        if members(rules).any(|(name, _)| EXPRESSIONS.contains(&&name[..])) {
            let problem = "cannot apply to single items; write `this.all(item, …)` for the field";
            self.findings.push(place.invalid("cel", problem));
        }
        if ignore(rules) == Some(Ignore::Always) {
            item.message = None;
        } else {
            self.add_checks(item, rules, place);
        }
    }

    fn add_checks(&mut self, element: &mut Element, rules: &DynamicMessage, place: &Place) {
        let family = value::family(element.encoding.kind());
        let Some(rules) = self.rules_of_type(rules, &family, place) else { return };
        let mut all = Vec::from_iter(members(rules));
        // A limit of the length then bounds the time of the pattern.
        all.sort_by_key(|(name, _)| name == "pattern");
        for (name, value) in all {
            let rule = format!("{family}.{name}");
            match value::read(element.encoding.kind(), rules, &name, value) {
                Ok(check) => element.checks.extend(check),
                Err(Unsupported::Unknown) => self.findings.push(place.unsupported(&rule)),
                Err(Unsupported::Pattern(error)) => {
                    self.findings.push(place.unsupported(&format!("{rule} ({error})")));
                }
            }
        }
    }

    /// Returns the member `family`, and reports the members that no other function reads.
    fn rules_of_type<'r>(
        &mut self,
        rules: &'r DynamicMessage,
        family: &str,
        place: &Place,
    ) -> Option<&'r DynamicMessage> {
        for (name, value) in members(rules) {
            let others = [family, "required", "ignore", "ignore_empty", "skipped"];
            if others.contains(&&name[..]) || EXPRESSIONS.contains(&&name[..]) {
                continue;
            }
            self.findings.push(match value {
                Value::Message(_) => {
                    place.invalid(&name, &format!("does not fit the type; use rules for {family}"))
                }
                _ => place.unsupported(&name),
            });
        }
        member(rules, family)?.as_message()
    }
}

/// Includes the predefined rules, which are extensions.
fn members(rules: &DynamicMessage) -> impl Iterator<Item = (String, &Value)> {
    let extensions = rules.extensions().map(|(it, value)| (format!("({})", it.full_name()), value));
    rules.fields().map(|(field, value)| (field.name().to_owned(), value)).chain(extensions)
}

fn is_true(rules: &DynamicMessage, name: &str) -> bool {
    member(rules, name) == Some(&Value::Bool(true))
}

/// `skipped`, `ignore_empty` and the number 2 are from versions of `buf.validate` before 1.0.
fn ignore(rules: &DynamicMessage) -> Option<Ignore> {
    match member(rules, "ignore").and_then(Value::as_enum_number) {
        _ if is_true(rules, "skipped") => Some(Ignore::Always),
        _ if is_true(rules, "ignore_empty") => Some(Ignore::IfZero),
        Some(1 | 2) => Some(Ignore::IfZero),
        Some(3) => Some(Ignore::Always),
        other => other.map(|_| Ignore::IfAbsent),
    }
}

fn has_behavior(field: &FieldDescriptor, name: &str) -> bool {
    behaviors(&field.options()).iter().any(|behavior| behavior == name)
}

/// Returns true if a field has a message in which a caller can set something.
fn has_inputs(field: &FieldDescriptor) -> bool {
    let is_input = |it| !has_behavior(&it, "OUTPUT_ONLY") && !has_behavior(&it, "IDENTIFIER");
    nested_message(field).is_some_and(|message| message.fields().any(is_input))
}

fn reaches_secret(mut pending: Vec<FieldDescriptor>) -> bool {
    let mut seen = Vec::new();
    while let Some(field) = pending.pop() {
        if is_secret(&field) {
            return true;
        }
        if let Some(message) = field.kind().as_message().filter(|it| !seen.contains(*it)) {
            pending.extend(message.fields());
            seen.push(message.clone());
        }
    }
    false
}

fn is_secret(field: &FieldDescriptor) -> bool {
    flag(&field.options(), "onebox.field", "secret")
}

/// Returns true for a prepared field, and for the response within a reply.
pub(super) fn is_from_platform(field: &FieldDescriptor) -> bool {
    let is_reply = field.name() == "response"
        && field.kind().as_message().is_some()
        && field.parent_message().get_field_by_name("refusal").is_some();
    is_reply || flag(&field.options(), "onebox.field", "prepared")
}

fn group(fields: Vec<FieldDescriptor>, need: Need) -> Group {
    Group { has_secret: fields.iter().any(is_secret), fields, need }
}

fn update(request: &MessageDescriptor) -> Option<Update> {
    let is_update = ["Update", "Patch"].iter().any(|verb| request.name().contains(verb));
    let masks = request.fields().filter(|it| value::family(&it.kind()) == "field_mask");
    let mask = masks
        .filter(|it| it.name() == "update_mask" || (is_update && it.name() != "read_mask"))
        .min_by_key(|it| it.name() != "update_mask")?;
    let messages = request.fields().filter_map(|it| Some((it.number(), nested_message(&it)?)));
    let (resource, _) = messages.min_by_key(|(_, it)| !request.name().contains(it.name()))?;
    Some(Update { mask: mask.number(), resource })
}
