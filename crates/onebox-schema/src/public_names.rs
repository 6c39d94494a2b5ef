//! Public names: the names that declarations have outside of the service's Rust code. The option
//! `public_name` sets one; the default is the name in the schema.
//!
//! Invariant: the embedded descriptors, `schema.lock` and the string literals of the generated code
//! contain only public names. No code at run time therefore handles a rename.

use prost_reflect::{
    DescriptorPool, EnumDescriptor, EnumValueDescriptor, FieldDescriptor, MessageDescriptor,
    MethodDescriptor, ServiceDescriptor,
};

use crate::SchemaError;
use crate::declaration::Declaration;
use crate::model::names;
use crate::options;
use crate::source::Sources;

pub(crate) mod descriptors;
pub(crate) mod validation;

/// The number of the field `json_name` in a `FieldDescriptorProto`.
const JSON_NAME: i32 = 10;

/// A declaration that can have a public name.
pub trait PublicName {
    /// Returns the public name, without the package and the enclosing declarations.
    fn public_name(&self) -> String;

    /// Returns the public full name of the package or the declaration that contains the name.
    fn public_scope(&self) -> String;

    fn public_full_name(&self) -> String {
        format!("{}.{}", self.public_scope(), self.public_name())
    }
}

/// Returns the descriptors with the public names in place of the names. Their declarations have the
/// same order and the same lines as those of `sources`.
pub(crate) fn sources(sources: &Sources) -> Result<Sources, SchemaError> {
    let descriptors = descriptors::with_public_names(sources);
    let pool = DescriptorPool::decode(&descriptors[..]).map_err(|error| {
        noted(SchemaError {
            file: error.file().unwrap_or(sources.main.name()).to_owned(),
            line: error.line().map_or(0, |line| line + 1),
            message: format!("{error}; choose another name"),
        })
    })?;
    let main = pool.get_file_by_name(sources.main.name()).expect("files keep their names");
    Ok(Sources { pool, main, descriptors, files: Vec::new() })
}

/// Marks an error whose text has public names.
pub(crate) fn noted(error: SchemaError) -> SchemaError {
    SchemaError { message: format!("with the public names: {}", error.message), ..error }
}

/// Returns the value of an option `public_name`, or `name` if the option is not set.
pub(crate) fn or_name(option: String, name: &str) -> String {
    if option.is_empty() { name.to_owned() } else { option }
}

/// Returns the name by which other services and operators address a service.
pub fn short_name(service: &ServiceDescriptor) -> String {
    service.public_name().to_ascii_lowercase()
}

/// Returns the name of a field in JSON: its `json_name`, or its public name in lowerCamelCase.
pub fn json_name(field: &FieldDescriptor) -> String {
    let name = field.public_name();
    if name == field.name() || declares_json_name(field) {
        return field.json_name().to_owned();
    }
    names::lower_camel(&name)
}

/// Each descriptor has a JSON name, so only the source shows whether the author has declared it.
pub fn declares_json_name(field: &FieldDescriptor) -> bool {
    let (file, path) = field.location();
    let path = [path, &[JSON_NAME]].concat();
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    info.is_some_and(|info| info.location.iter().any(|location| location.path == path))
}

fn scope(parent: Option<MessageDescriptor>, package: &str) -> String {
    parent.map_or_else(|| package.to_owned(), |parent| parent.public_full_name())
}

impl PublicName for MessageDescriptor {
    fn public_name(&self) -> String {
        // Protobuf requires that the entry of a map is named after its field.
        let parent = self.parent_message().filter(|_| self.is_map_entry());
        let is_map = |field: &FieldDescriptor| field.kind().as_message() == Some(self);
        match parent.and_then(|parent| parent.fields().find(is_map)) {
            Some(map) => format!("{}Entry", names::upper_camel(&map.public_name())),
            None => or_name(options::message(self).public_name, self.name()),
        }
    }

    fn public_scope(&self) -> String {
        scope(self.parent_message(), self.package_name())
    }
}

impl PublicName for FieldDescriptor {
    fn public_name(&self) -> String {
        or_name(options::field(self).public_name, self.name())
    }

    fn public_scope(&self) -> String {
        self.parent_message().public_full_name()
    }
}

impl PublicName for EnumDescriptor {
    fn public_name(&self) -> String {
        or_name(options::enumeration(self).public_name, self.name())
    }

    fn public_scope(&self) -> String {
        scope(self.parent_message(), self.package_name())
    }
}

impl PublicName for EnumValueDescriptor {
    fn public_name(&self) -> String {
        or_name(options::enum_value(self).public_name, self.name())
    }

    /// In protobuf, a value is a sibling of its enum.
    fn public_scope(&self) -> String {
        self.parent_enum().public_scope()
    }
}

impl PublicName for ServiceDescriptor {
    fn public_name(&self) -> String {
        or_name(options::service(self).public_name, self.name())
    }

    fn public_scope(&self) -> String {
        self.package_name().to_owned()
    }
}

impl PublicName for MethodDescriptor {
    fn public_name(&self) -> String {
        or_name(options::method(self).public_name, self.name())
    }

    fn public_scope(&self) -> String {
        self.parent_service().public_full_name()
    }
}
