//! Puts public names into the string literals that prost and pbjson generate.
//!
//! Both generators derive an identifier and a literal from the same name. They drop punctuation
//! from identifiers, and keep it in literals. A renamed field or enum value therefore gets a unique
//! suffix of punctuation, which marks exactly its literals in the generated code.

use std::collections::BTreeMap;

use prost_reflect::{DescriptorPool, EnumDescriptor, MessageDescriptor};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};

use crate::public_names::{self, PublicName};

/// The replacements for the code that is generated from marked files.
#[derive(Default)]
pub(super) struct Literals {
    /// The content of a literal, and its replacement.
    replaced: BTreeMap<String, String>,
    /// The marked names of fields whose public name is also their JSON name. pbjson lists both
    /// names, and one is enough.
    removed: Vec<String>,
}

impl Literals {
    /// Marks the renamed declarations in some files of `pool`.
    pub(super) fn mark(files: &mut [FileDescriptorProto], pool: &DescriptorPool) -> Literals {
        let mut literals = Literals::default();
        for proto in files {
            let file = pool.get_file_by_name(proto.name()).expect("the files are from this pool");
            for (proto, message) in proto.message_type.iter_mut().zip(file.messages()) {
                literals.mark_message(proto, &message);
            }
            for (proto, enumeration) in proto.enum_type.iter_mut().zip(file.enums()) {
                literals.mark_enum(proto, &enumeration);
            }
        }
        literals
    }

    /// Returns the generated code with the public names.
    pub(super) fn replace(&self, code: &str) -> String {
        let mut code = code.to_owned();
        for name in &self.removed {
            code = code.replace(&format!(" | \"{name}\""), "").replace(&format!("\"{name}\","), "");
        }
        let public = |piece| self.replaced.get(piece).map_or(piece, String::as_str);
        code.split('"').map(public).collect::<Vec<_>>().join("\"")
    }

    fn mark_message(&mut self, proto: &mut DescriptorProto, message: &MessageDescriptor) {
        // The errors for invalid JSON name the message.
        let (name, public) = (message.full_name(), message.public_full_name());
        self.replaced.insert(format!("struct {name}"), format!("struct {public}"));
        self.replaced.insert(name.to_owned(), public);
        for proto in &mut proto.field {
            let field = message.get_field_by_name(proto.name()).expect("the message has the field");
            let (public, json_name) = (field.public_name(), public_names::json_name(&field));
            if public != field.name() {
                let marked = self.marked(field.name(), &public);
                self.removed.extend((public == json_name).then(|| marked.clone()));
                (proto.name, proto.json_name) = (Some(marked), Some(json_name));
            }
        }
        for (proto, inner) in proto.nested_type.iter_mut().zip(message.child_messages()) {
            self.mark_message(proto, &inner);
        }
        for (proto, inner) in proto.enum_type.iter_mut().zip(message.child_enums()) {
            self.mark_enum(proto, &inner);
        }
    }

    fn mark_enum(&mut self, proto: &mut EnumDescriptorProto, enumeration: &EnumDescriptor) {
        for proto in &mut proto.value {
            let value =
                enumeration.get_value_by_name(proto.name()).expect("the enum has the value");
            if value.public_name() != value.name() {
                proto.name = Some(self.marked(value.name(), &value.public_name()));
            }
        }
    }

    /// Returns `name` with a new suffix, and records the replacement of the result.
    fn marked(&mut self, name: &str, public: &str) -> String {
        let mut marked = format!("{name}@");
        while self.replaced.contains_key(&marked) {
            marked.push('@');
        }
        self.replaced.insert(marked.clone(), public.to_owned());
        marked
    }
}
