//! Describes the messages of a lock for [`onebox_difference`].

use onebox_difference::{EnumType, Field, Label, MessageType, Types};

use super::{Lock, LockedField, map_kinds};

impl Lock {
    pub(crate) fn types(&self) -> Types {
        let messages = self.messages.iter().map(|(name, it)| {
            let fields = it.fields.iter().map(|(number, it)| (*number, field_of(it))).collect();
            let reserved = it.reserved.iter().map(|&(first, last)| first.into()..=last.into());
            (name.clone(), MessageType { fields, reserved: reserved.collect() })
        });
        let enums = self.enums.iter().map(|(name, it)| {
            let reserved = it.reserved.iter().map(|&(first, last)| first.into()..=last.into());
            (name.clone(), EnumType { values: it.values.clone(), reserved: reserved.collect() })
        });
        Types { messages: messages.collect(), enums: enums.collect() }
    }
}

fn field_of(field: &LockedField) -> Field {
    let label = match (&field.label[..], map_kinds(&field.kind)) {
        (_, Some((key, _))) => Label::Map(key.to_owned()),
        ("single", None) => Label::Single,
        ("optional", None) => Label::Optional,
        ("repeated", None) => Label::Repeated,
        (oneof, None) => Label::Oneof(oneof.to_owned()),
    };
    Field {
        name: field.name.clone(),
        kind: field.value_kind().to_owned(),
        label,
        is_personal: field.personal,
        person_kind: field.person_kind.clone(),
        is_new_id: field.new_id,
    }
}
