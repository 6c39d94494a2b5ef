//! Validates the fields marked `personal`, and those that name a person.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::secrets::first_field;
use super::{Method, Model, Table, value_kind};
use crate::declaration::Declaration;
use crate::{SchemaError, keep, options};

impl Model {
    /// Returns true if the schema or one of its imports has a personal field.
    pub fn has_personal_fields(&self) -> bool {
        let mut messages = self.service.parent_pool().all_messages();
        messages.any(|message| message.fields().any(|field| options::field(&field).personal))
    }
}

pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for field in model.messages.iter().flat_map(|message| message.fields()) {
        errors.extend(problem_of(model, &field).map(|problem| error(&field, problem)));
    }
    for table in &model.tables {
        keep(check_table(model, table), errors);
    }
    for method in &model.methods {
        keep(check_function(model, method), errors);
    }
}

fn problem_of(model: &Model, field: &FieldDescriptor) -> Option<&'static str> {
    let marks = options::field(field);
    let is_id = !field.is_list()
        && !matches!(
            field.kind(),
            Kind::Message(_) | Kind::Enum(_) | Kind::Bool | Kind::Float | Kind::Double
        );
    let is_second_person = || {
        let mut others = field.parent_message().fields();
        others.any(|other| other.number() < field.number() && options::field(&other).person)
    };
    Some(if marks.personal && !matches!(value_kind(field), Kind::String | Kind::Bytes) {
        "is personal, but only strings and bytes can be sealed; mark the fields inside a message, \
         and store a date or a number as a string"
    } else if marks.personal && marks.person {
        "is both `person` and `personal`, but the id of a person is never erased; name the person \
         by an id without a meaning"
    } else if marks.secret && (marks.personal || marks.person) {
        "is secret, so onebox never stores it; remove `personal` and `person`"
    } else if marks.person && !is_id {
        "names a person, and must be one integer, string or bytes; give each person a message"
    } else if marks.person && is_second_person() {
        "is the second `person` of its message; move each person and its personal fields into a \
         nested message"
    } else if marks.personal_since > 0 && !marks.personal {
        "has personal_since, but is not personal; add `personal: true`"
    } else if marks.personal_since > model.versions.1 {
        "has a personal_since above newest_version of the service; raise newest_version"
    } else {
        return None;
    })
}

fn check_table(model: &Model, table: &Table) -> Result<(), SchemaError> {
    for field in table.row.fields() {
        let is_personal = options::field(&field).personal;
        if is_personal && table.key.iter().any(|key| key.name == field.name()) {
            let problem = "is personal, and cannot be in the key of a table, because a row keeps \
                           its key after an erasure; use an id as the key, and a unique index for \
                           this field";
            return Err(error(&field, problem));
        }
        let old = model.source_of(table).and_then(|it| it.row.get_field_by_name(field.name()));
        if old.is_some_and(|old| options::field(&old).personal != is_personal) {
            let problem = "is personal in only one table of a conversion, which copies sealed \
                           values; mark it in both tables";
            return Err(error(&field, problem));
        }
    }
    Ok(())
}

fn check_function(model: &Model, method: &Method) -> Result<(), SchemaError> {
    let Some(function) = &method.function else { return Ok(()) };
    let events = model.events.iter().map(|event| event.message.clone());
    let recorded = events.filter(|event| function.records.iter().any(|it| it == event.name()));
    let mut messages = recorded.chain([method.descriptor.input(), method.descriptor.output()]);
    let personal = |it: MessageDescriptor| first_field(&it, |it| it.personal, &mut BTreeSet::new());
    let Some(field) = messages.find_map(personal) else { return Ok(()) };
    let message = format!(
        "method {}: a function cannot have the personal field {}, because its canvases and traces \
         are not sealed; remove `function`, or move the field to another method",
        method.descriptor.name(),
        field.full_name()
    );
    Err(method.descriptor.option_error(options::METHOD, message))
}

pub(super) fn error(field: &FieldDescriptor, problem: &str) -> SchemaError {
    field.error(format!("field `{}` {problem}", field.name()))
}
