//! Rejects public names that protobuf does not allow: invalid, duplicate and reserved ones.

use std::collections::BTreeMap;

use prost_reflect::DescriptorPool;

use super::PublicName;
use crate::SchemaError;
use crate::declaration::Declaration;

pub(crate) fn check(pool: &DescriptorPool) -> Result<(), Vec<SchemaError>> {
    let mut names = Names::default();
    for message in pool.all_messages().filter(|message| !message.is_map_entry()) {
        names.add(&message, message.name(), &[]);
        let reserved: Vec<&str> = message.reserved_names().collect();
        message.fields().for_each(|field| names.add(&field, field.name(), &reserved));
    }
    for enumeration in pool.all_enums() {
        names.add(&enumeration, enumeration.name(), &[]);
        let reserved: Vec<&str> = enumeration.reserved_names().collect();
        enumeration.values().for_each(|value| names.add(&value, value.name(), &reserved));
    }
    for service in pool.services() {
        names.add(&service, service.name(), &[]);
        service.methods().for_each(|method| names.add(&method, method.name(), &[]));
    }
    if names.errors.is_empty() { Ok(()) } else { Err(names.errors) }
}

#[derive(Default)]
struct Names {
    /// The name in the schema, by public full name.
    taken: BTreeMap<String, String>,
    errors: Vec<SchemaError>,
}

impl Names {
    fn add(
        &mut self,
        declaration: &(impl PublicName + Declaration),
        name: &str,
        reserved: &[&str],
    ) {
        let public = declaration.public_name();
        let other = self.taken.insert(declaration.public_full_name(), name.to_owned());
        // Equal names collide only inside colliding parents, which have their own error.
        let problem = if let Some(other) = other.filter(|other| other != name) {
            format!(
                "`{name}` and `{other}` have the same public name `{public}`; give the newer one \
                 another public name"
            )
        } else if public == name {
            return;
        } else if !is_identifier(&public) {
            format!(
                "the public name {public:?} of `{name}` is invalid; write only the old name, \
                 without its package"
            )
        } else if reserved.contains(&public.as_str()) {
            format!("the public name `{public}` of `{name}` is reserved; remove it from `reserved`")
        } else {
            return;
        };
        self.errors.push(declaration.error(problem));
    }
}

fn is_identifier(name: &str) -> bool {
    !name.starts_with(|first: char| first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
