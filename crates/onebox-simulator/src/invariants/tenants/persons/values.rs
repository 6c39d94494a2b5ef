//! Reads the personal values of a stored message as they were written, whoever is erased since.

use std::collections::BTreeSet;

use onebox_service::TenantId;
use onebox_service::person::{Opened, Persons, Sealing, is_sealed, person_of};
use onebox_service::personal::{PersonalFields, Stored, open_with_keys, tokens};
use onebox_store::keys::Keys;

use crate::invariants::tenants::clear_values::ClearValues;

/// A sealed value.
#[derive(Debug, Clone, Default)]
pub(crate) struct Value {
    /// Empty if the value was not stored.
    pub(crate) text: Vec<u8>,
    /// The persons that the message names beside this text.
    pub(crate) declared: BTreeSet<String>,
    /// The persons whose keys the token needs.
    pub(crate) sealed_for: BTreeSet<String>,
}

/// Opens the tokens of a tenant with the keys of the checker, which no erasure destroys.
pub(crate) struct Unsealer {
    fields: &'static PersonalFields,
    keys: Persons,
    no_erasures: ClearValues,
}

impl Unsealer {
    pub(crate) fn new(fields: &'static PersonalFields, keys: &Keys, tenant: &str) -> Unsealer {
        let keys = Persons::named(TenantId::DEFAULT, tenant, &Sealing::default(), keys.persons());
        Unsealer { fields, keys, no_erasures: ClearValues::default() }
    }

    /// Returns the sealed values of a message, also those in the messages inside of it.
    pub(crate) fn values(&self, kind: Stored<'_>, bytes: &[u8]) -> Vec<Value> {
        let id = match kind {
            Stored::Row(name) => return self.values_in_fields(name, bytes),
            Stored::Body(name) => return self.values_in_envelope(name, bytes),
            Stored::Event(id) => id,
        };
        if let Some(name) = self.fields.event_name(id) {
            return self.values_in_fields(name, bytes);
        }
        let mut values = Vec::new();
        let visited = self.fields.edit_messages(id, bytes, &mut |name, message| {
            values.extend(self.values_in_envelope(name, message));
            Ok(())
        });
        visited.expect("a replica has applied the event");
        values
    }

    /// Returns the clear message of an envelope.
    pub(crate) fn clear(&self, stored: &[u8]) -> Vec<u8> {
        let opened = open_with_keys(&self.keys, &self.no_erasures, stored);
        opened.expect("the checker has the keys").unwrap_or_else(|| stored.to_vec())
    }

    /// Returns the full name of an event of the schema, or an empty name.
    pub(crate) fn event_name(&self, id: onebox_service::EventId) -> &'static str {
        self.fields.event_name(id).unwrap_or_default()
    }

    /// Returns the persons that a message names.
    pub(crate) fn named(&self, name: &str, stored: &[u8]) -> BTreeSet<String> {
        self.fields.persons(name, stored)
    }

    fn values_in_fields(&self, name: &str, bytes: &[u8]) -> Vec<Value> {
        let mut values = Vec::new();
        self.fields.visit(name, bytes, &mut |field| {
            // A value from before its mark is clear.
            if is_sealed(field.value) {
                let declared = field.person.map(str::to_owned).into_iter().collect();
                values.push(Value { declared, ..self.unseal(field.value.to_vec()) });
            }
        });
        values
    }

    fn values_in_envelope(&self, name: &str, bytes: &[u8]) -> Vec<Value> {
        let mut values = Vec::from_iter(tokens(bytes).into_iter().map(|it| self.unseal(it)));
        self.fields.visit(name, &self.clear(bytes), &mut |field| {
            for value in values.iter_mut().filter(|value| value.text == field.value) {
                value.declared.extend(field.person.map(str::to_owned));
            }
        });
        values
    }

    /// A value of several persons is a token in a token.
    fn unseal(&self, token: Vec<u8>) -> Value {
        let mut value = Value { text: token, ..Value::default() };
        while let Some(person) = person_of(&value.text) {
            value.sealed_for.insert(person);
            let opened = self.keys.open(&self.no_erasures, &value.text);
            value.text = match opened.expect("the checker has the keys") {
                Opened::Value(inner) => inner,
                Opened::Erased | Opened::NotSealed | Opened::Foreign => Vec::new(),
            };
        }
        value
    }
}
