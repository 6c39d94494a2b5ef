//! Checks that each stored personal value has a declared owner.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, MessageDescriptor};

use super::calls::{OutsideCall, nested_fields};
use super::personal::error;
use super::secrets::first_field;
use super::{Model, inner_message, names};
use crate::declaration::Declaration;
use crate::public_names::or_name;
use crate::{SchemaError, options};

/// The kind that has the ids and keys of persons whose data is older than kinds.
pub(crate) const FIRST_KIND: &str = "person";
const KIND_BYTES_MAX: usize = 32;
/// The HTTP request of a call is sealed for each of its persons in turn.
const PERSONS_PER_CALL_MAX: usize = 4;

impl Model {
    /// Returns the values of the option `person_kind` in the schema and its imports. The mark
    /// `person` of an import or of a stored schema adds the kind `person`.
    pub fn person_kinds(&self) -> BTreeSet<String> {
        let fields =
            self.service.parent_pool().all_messages().flat_map(|it| Vec::from_iter(it.fields()));
        let marks = fields.map(|it| options::field(&it)).filter(|it| it.person);
        marks.map(|it| or_name(it.person_kind, FIRST_KIND)).collect()
    }
}

/// Checks the parts on which an importing schema relies: the names of the kinds, and the events.
pub(super) fn check_events(model: &Model, errors: &mut Vec<SchemaError>) {
    for field in model.own_messages().flat_map(MessageDescriptor::fields) {
        let kind = options::field(&field).person_kind;
        if !kind.is_empty() && (!names::is_snake_case(&kind) || kind.len() > KIND_BYTES_MAX) {
            let problem = format!(
                "needs a person_kind in lower_snake_case, of at most {KIND_BYTES_MAX} letters"
            );
            errors.push(error(&field, &problem));
        }
    }
    errors.extend(model.events.iter().filter_map(|it| missing_owner(model, "event", &it.message)));
}

/// Checks that each person has a kind, and that the other stored messages name their persons.
pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for field in model.own_messages().flat_map(MessageDescriptor::fields) {
        let marks = options::field(&field);
        if marks.person && marks.person_kind.is_empty() {
            let problem = format!(
                "has `person = true`, but each kind of person has its own ids; write `{}`",
                suggested_mark(model)
            );
            errors.push(error(&field, &problem));
        }
    }
    errors.extend(model.calls.iter().filter_map(|call| check_call(model, call)));
    let stored = other_stored_messages(model);
    errors.extend(stored.iter().filter_map(|(role, message)| missing_owner(model, role, message)));
}

/// Returns the error for a stored message that has a personal field without a person.
pub(crate) fn missing_owner(
    model: &Model,
    role: &str,
    message: &MessageDescriptor,
) -> Option<SchemaError> {
    let field = without_person(message, &mut BTreeSet::new())?;
    let name = message.name();
    let mark = suggested_mark(model);
    let remedy = match role {
        "refusal" => format!("remove the field, or add the id of its owner with `{mark}`"),
        "call" => format!(
            "add a field with the id and `{mark}`, and list it in `omit` of (onebox.call) if \
                 the provider must not receive it"
        ),
        _ => format!("mark the field with the id `{mark}`"),
    };
    let problem = format!("is personal, but {role} {name} does not name its person; {remedy}");
    Some(error(&field, &problem))
}

fn suggested_mark(model: &Model) -> String {
    let mut fields = model.messages.iter().flat_map(MessageDescriptor::fields);
    let kind =
        fields.find_map(|it| Some(options::field(&it).person_kind).filter(|it| !it.is_empty()));
    format!("[(onebox.field).person_kind = {:?}]", kind.as_deref().unwrap_or("customer"))
}

/// Returns the messages besides events that onebox keeps for later requests, each with its role.
///
/// The request of a caller is exempt, because a sign-up has no id yet. The rows of an upgraded service
/// are exempt, because its versions of `apply` cannot change, and each sealed value has its owner.
/// `compatibility::personal::check_rows` limits that to the tables that it has had.
fn other_stored_messages(model: &Model) -> Vec<(&'static str, MessageDescriptor)> {
    let is_upgraded = model.person_kinds().iter().eq([FIRST_KIND]);
    let rows = model.tables.iter().map(|it| it.row.clone());
    let mut stored = Vec::from_iter(rows.clone().filter(|_| !is_upgraded).map(|it| ("row", it)));
    stored.extend(model.refusals.iter().map(|it| ("refusal", it.message.clone())));
    stored.extend(model.calls.iter().map(|it| ("call", it.request.clone())));
    let mut used = Vec::from_iter(model.events.iter().map(|it| it.message.clone()).chain(rows));
    for method in &model.methods {
        let [request, response] = [method.descriptor.input(), method.descriptor.output()];
        if method.is_workflow() {
            stored.push(("the workflow's request", request.clone()));
        } else if method.timer_key().is_some() {
            stored.push(("the timer's request", request.clone()));
        }
        // The run of one person can return the handles of that person.
        if !(method.read_only || (method.is_workflow() && names_person(&request))) {
            stored.push(("the stored response", response.clone()));
        }
        used.extend([request, response]);
    }
    used.extend(stored.iter().map(|(_, message)| message.clone()));
    used.extend(model.calls.iter().flat_map(|it| it.error.iter().chain([&it.response]).cloned()));
    used.extend(model.hooks.iter().flat_map(|it| [it.input.clone(), it.output.clone()]));
    let fields = model.messages.iter().flat_map(MessageDescriptor::fields);
    used.extend(fields.filter_map(|field| inner_message(&field)));
    // A message without another use is the result of a transaction in a workflow.
    if model.methods.iter().any(super::Method::is_workflow) {
        let unused = model.messages.iter().filter(|it| !used.contains(it));
        stored.extend(unused.map(|message| ("message", message.clone())));
    }
    stored
}

/// Returns a personal field for which neither its message nor an enclosing one names a person.
fn without_person(
    message: &MessageDescriptor,
    seen: &mut BTreeSet<String>,
) -> Option<FieldDescriptor> {
    if !seen.insert(message.full_name().to_owned()) || names_person(message) {
        return None;
    }
    message.fields().find_map(|field| match options::field(&field).personal {
        true => Some(field),
        false => without_person(&inner_message(&field)?, seen),
    })
}

fn names_person(message: &MessageDescriptor) -> bool {
    message.fields().any(|field| options::field(&field).person)
}

fn personal_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    first_field(message, |it| it.personal, &mut BTreeSet::new())
}

fn check_call(model: &Model, call: &OutsideCall) -> Option<SchemaError> {
    let name = call.request.name();
    if let Some(field) = call.error.as_ref().and_then(personal_field) {
        let problem = format!(
            "is personal, but the error of call {name} becomes the text `reason`, which no erasure \
             reaches; remove the field"
        );
        return Some(error(&field, &problem));
    }
    if !names_person(&call.request)
        && let Some(field) = without_person(&call.response, &mut BTreeSet::new())
    {
        let problem = format!(
            "is personal, but call {name} does not name the person of its result; add a field with \
             the id and `{}` to {name}, and list it in `omit` of (onebox.call) if the provider must \
             not receive it",
            suggested_mark(model)
        );
        return Some(error(&field, &problem));
    }
    let has_person = |field: &FieldDescriptor| {
        let inner = inner_message(field).filter(|it| personal_field(it).is_some());
        inner.is_some_and(|it| first_field(&it, |it| it.person, &mut BTreeSet::new()).is_some())
    };
    let mut fields = nested_fields(&call.request).into_iter();
    let has_list = fields.any(|it| (it.is_list() || it.is_map()) && has_person(&it));
    (has_list || count_persons(&call.request, 0) > PERSONS_PER_CALL_MAX).then(|| {
        let message = format!(
            "call {name} can have the values of more than {PERSONS_PER_CALL_MAX} persons, and the \
             erasure of one would stop it for all; make one call for each person"
        );
        call.request.option_error(options::CALL, message)
    })
}

/// A recursive message counts as too many persons.
fn count_persons(message: &MessageDescriptor, depth: usize) -> usize {
    let has = |is_meant| first_field(message, is_meant, &mut BTreeSet::new()).is_some();
    if !has(|it| it.personal) || !has(|it| it.person) {
        return 0;
    }
    if depth > PERSONS_PER_CALL_MAX * 2 {
        return PERSONS_PER_CALL_MAX + 1;
    }
    let inner = message.fields().filter_map(|field| inner_message(&field));
    usize::from(names_person(message))
        + inner.map(|it| count_persons(&it, depth + 1)).sum::<usize>()
}
