//! Reads the marks `personal` and `person` from the descriptors of a schema. The types of
//! `prost_types` would drop these options.

use std::collections::BTreeMap;

use prost_types::field_descriptor_proto::{Label, Type};

use crate::values::encoding::{Value, fields};

/// Numbers of fields in `descriptor.proto`.
const SET_FILE: u32 = 1;
const NAME: u32 = 1;
const FILE_PACKAGE: u32 = 2;
const FILE_MESSAGE: u32 = 4;
const FILE_SERVICE: u32 = 6;
const SERVICE_METHOD: u32 = 2;
const SERVICE_OPTIONS: u32 = 3;
const METHOD_INPUT: u32 = 2;
const METHOD_OUTPUT: u32 = 3;
const MESSAGE_FIELD: u32 = 2;
const MESSAGE_NESTED: u32 = 3;
const MESSAGE_OPTIONS: u32 = 7;
const FIELD_NUMBER: u32 = 3;
const FIELD_LABEL: u32 = 4;
const FIELD_TYPE: u32 = 5;
const FIELD_TYPE_NAME: u32 = 6;
const FIELD_OPTIONS: u32 = 8;
const FIELD_ONEOF: u32 = 9;
const MAP_VALUE: u32 = 2;

/// Numbers of fields in `onebox/options.proto`.
const ONEBOX_FIELD: u32 = 52_704;
const ONEBOX_SERVICE: u32 = 52_705;
const ONEBOX_CALL: u32 = 52_710;
const RETURNS: u32 = 2;
const EDITION: u32 = 11;
const SECRET: u32 = 2;
const PERSONAL: u32 = 13;
const PERSON: u32 = 14;
const PERSONAL_SINCE: u32 = 15;
const PERSON_KIND: u32 = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    None,
    Secret,
    Person,
    Personal,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) full_name: String,
    pub(super) kind: Type,
    /// The full name of a message or an enum.
    pub(super) type_name: String,
    pub(super) has_presence: bool,
    pub(super) mark: Mark,
    pub(super) personal_since: u32,
    /// The option `person_kind`, or empty.
    pub(super) person_kind: String,
}

/// The declarations of a schema and its imports, by their full names.
#[derive(Debug, Default)]
pub(super) struct Declarations {
    pub(super) messages: BTreeMap<String, BTreeMap<u32, Field>>,
    /// The response for each request.
    pub(super) responses: BTreeMap<String, String>,
    /// The response for each outside call.
    pub(super) call_responses: BTreeMap<String, String>,
}

impl Declarations {
    pub(super) fn read(descriptors: &[u8]) -> Declarations {
        let mut all = Declarations::default();
        for file in parts(descriptors, SET_FILE) {
            let package = name(file, FILE_PACKAGE);
            for message in parts(file, FILE_MESSAGE) {
                all.add_message(&package, message);
                let call = parts(message, MESSAGE_OPTIONS).flat_map(|it| parts(it, ONEBOX_CALL));
                let call = Vec::from_iter(call).concat();
                let returns = name(&call, RETURNS);
                let request = format!("{package}.{}", name(message, NAME));
                if !returns.is_empty() {
                    all.call_responses.insert(request, format!("{package}.{returns}"));
                }
            }
            for method in parts(file, FILE_SERVICE).flat_map(|it| parts(it, SERVICE_METHOD)) {
                all.responses.insert(name(method, METHOD_INPUT), name(method, METHOD_OUTPUT));
            }
        }
        all
    }

    /// A stored schema from before edition 2027 has sealed each value for the plain id of its person,
    /// also where an imported message declares a kind. An erasure must name that same person.
    pub(super) fn with_sealed_kinds(mut self, descriptors: &[u8], service: &str) -> Declarations {
        if !names_edition(descriptors, service) {
            let fields = self.messages.values_mut().flat_map(BTreeMap::values_mut);
            fields.for_each(|field| field.person_kind.clear());
        }
        self
    }

    fn add_message(&mut self, scope: &str, message: &[u8]) {
        let full_name = format!("{scope}.{}", name(message, NAME));
        parts(message, MESSAGE_NESTED).for_each(|nested| self.add_message(&full_name, nested));
        let mut declared = BTreeMap::new();
        for encoded in parts(message, MESSAGE_FIELD) {
            let field = read_field(&full_name, encoded);
            // The mark of a map applies to the values of its entries.
            if field.mark != Mark::None
                && field.type_name.starts_with(&full_name)
                && field.type_name.ends_with("Entry")
                && let Some(entry) = self.messages.get_mut(&field.type_name)
                && let Some(value) = entry.get_mut(&MAP_VALUE)
            {
                value.full_name.clone_from(&field.full_name);
                value.mark = field.mark;
                value.personal_since = field.personal_since;
            }
            declared.insert(number(encoded, FIELD_NUMBER).unwrap_or(0), field);
        }
        self.messages.insert(full_name, declared);
    }
}

fn names_edition(descriptors: &[u8], service: &str) -> bool {
    let (package, own) = service.rsplit_once('.').unwrap_or_default();
    let files = parts(descriptors, SET_FILE).filter(|file| name(file, FILE_PACKAGE) == package);
    let services = files.flat_map(|it| parts(it, FILE_SERVICE)).filter(|it| name(it, NAME) == own);
    let options = services.flat_map(|it| parts(it, SERVICE_OPTIONS));
    options.flat_map(|it| parts(it, ONEBOX_SERVICE)).any(|it| number(it, EDITION) >= Some(2027))
}

fn read_field(message: &str, field: &[u8]) -> Field {
    let options = parts(field, FIELD_OPTIONS).flat_map(|it| parts(it, ONEBOX_FIELD));
    let options = Vec::from_iter(options).concat();
    let marks = [(SECRET, Mark::Secret), (PERSONAL, Mark::Personal), (PERSON, Mark::Person)];
    let mark = marks.into_iter().find(|(option, _)| number(&options, *option) == Some(1));
    let person_kind = name(&options, PERSON_KIND);
    let unmarked = if person_kind.is_empty() { Mark::None } else { Mark::Person };
    let kind = number(field, FIELD_TYPE).and_then(|it| Type::try_from(it as i32).ok());
    Field {
        full_name: format!("{message}.{}", name(field, NAME)),
        kind: kind.unwrap_or(Type::Message),
        type_name: name(field, FIELD_TYPE_NAME),
        has_presence: number(field, FIELD_LABEL) == Some(Label::Repeated as u32)
            || number(field, FIELD_ONEOF).is_some(),
        mark: mark.map_or(unmarked, |(_, mark)| mark),
        person_kind,
        personal_since: number(&options, PERSONAL_SINCE).unwrap_or(0),
    }
}

fn parts(message: &[u8], wanted: u32) -> impl Iterator<Item = &[u8]> {
    fields(message).filter_map(move |field| match field {
        (number, Value::Delimited(part)) if number == wanted => Some(part),
        _ => None,
    })
}

fn name(message: &[u8], wanted: u32) -> String {
    let name = String::from_utf8_lossy(parts(message, wanted).next().unwrap_or_default());
    name.trim_start_matches('.').to_owned()
}

fn number(message: &[u8], wanted: u32) -> Option<u32> {
    fields(message).find_map(|field| match field {
        (number, Value::Number(value)) if number == wanted => Some(value as u32),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use prost::encoding::{bytes, uint32};

    use super::*;

    fn nested(number: u32, parts: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        bytes::encode(number, &parts.concat(), &mut out);
        out
    }

    #[test]
    fn a_stored_schema_from_before_the_kinds_has_plain_ids_in_imported_messages() {
        for (edition, expected) in [(0, ""), (2026, ""), (2027, "customer")] {
            let mut option = Vec::new();
            uint32::encode(EDITION, &edition, &mut option);
            let options = nested(SERVICE_OPTIONS, &[&nested(ONEBOX_SERVICE, &[&option])]);
            let service = nested(FILE_SERVICE, &[&nested(NAME, &[b"Shop"]), &options]);
            let kind = nested(ONEBOX_FIELD, &[&nested(PERSON_KIND, &[b"customer"])]);
            let id = nested(MESSAGE_FIELD, &[&nested(FIELD_OPTIONS, &[&kind])]);
            let message = nested(FILE_MESSAGE, &[&nested(NAME, &[b"Address"]), &id]);
            let descriptors = [
                nested(SET_FILE, &[&nested(FILE_PACKAGE, &[b"crm"]), &message]),
                nested(SET_FILE, &[&nested(FILE_PACKAGE, &[b"shop"]), &service]),
            ]
            .concat();
            let declared =
                Declarations::read(&descriptors).with_sealed_kinds(&descriptors, "shop.Shop");
            assert_eq!(declared.messages["crm.Address"][&0].person_kind, expected);
        }
    }
}
