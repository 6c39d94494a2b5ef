//! Prepares the descriptors for prost and pbjson: only the used types, under their Rust names.

use std::collections::{BTreeMap, BTreeSet};

use heck::ToUpperCamelCase;
use prost_reflect::{EnumDescriptor, FileDescriptor, MessageDescriptor};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};

use super::literals::Literals;
use super::personal;
use crate::model::{Model, names};
use crate::public_names::{self, PublicName};

pub(super) struct Renamed<'m> {
    model: &'m Model,
    pub(super) files: Vec<FileDescriptorProto>,
    pub(super) literals: Literals,
    /// The full names in `files` of the fields with the type `Personal`, and prost's paths of them.
    pub(super) personal: BTreeMap<String, String>,
    /// The paths of the fields with the type `PersonalBytes`, for their attributes.
    pub(super) personal_bytes: Vec<String>,
}

impl Renamed<'_> {
    pub(super) fn of(model: &Model) -> Renamed<'_> {
        let mut renamed = Renamed {
            model,
            files: Vec::new(),
            literals: Literals::default(),
            personal: BTreeMap::new(),
            personal_bytes: Vec::new(),
        };
        for file in model.service.parent_pool().files() {
            if let Some(package) = model.generator_name(file.package_name()) {
                renamed.add_file(&file, package);
            }
        }
        renamed
    }

    fn add_file(&mut self, file: &FileDescriptor, package: &str) {
        let is_used = |name: &str| self.model.generator_name(name).is_some();
        let messages = Vec::from_iter(file.messages().filter(|it| is_used(it.full_name())));
        let enums = Vec::from_iter(file.enums().filter(|it| is_used(it.full_name())));
        let mut proto = with_plain_comments(file.file_descriptor_proto().clone());
        proto.package = Some(package.to_owned());
        proto.message_type = messages.iter().map(|it| self.message(it)).collect();
        proto.enum_type = enums.iter().map(|it| self.enumeration(it)).collect();
        // prost finds a comment by the position of its type.
        if let Some(info) = &mut proto.source_code_info {
            info.location.retain_mut(|location| {
                let path = &mut location.path;
                let position = messages.iter().position(|it| path.starts_with(it.path()));
                let position = position.or(enums.iter().position(|it| path.starts_with(it.path())));
                position.map(|position| path[1] = position as i32).is_some()
            });
        }
        self.files.push(proto);
    }

    fn message(&mut self, message: &MessageDescriptor) -> DescriptorProto {
        let mut proto = message.descriptor_proto().clone();
        let full_name = self.full_name(message.full_name());
        proto.name = Some(self.name(message.full_name()));
        self.literals.add_message(&full_name, message.public_full_name());
        for proto in &mut proto.field {
            let field = message.get_field_by_name(proto.name()).expect("the message has the field");
            let name = names::spellable(field.name());
            let public = field.public_name();
            if name != public || name != field.name() {
                let json_name = public_names::json_name(&field);
                proto.name = Some(self.literals.marked_field(&name, &public, &json_name));
                proto.json_name = Some(json_name);
            }
            if !field.is_map() && personal::has_type(&field) {
                let path = personal::path_of_type(message, &full_name, proto.name());
                self.personal.insert(format!("{full_name}.{}", proto.name()), path);
            }
            if personal::has_bytes_type(&field) {
                let oneof = field.containing_oneof().filter(|it| !it.is_synthetic());
                let oneof = oneof.map(|it| format!(".{}", self.name(it.full_name())));
                let path = format!(".{full_name}{}.{}", oneof.unwrap_or_default(), proto.name());
                self.personal_bytes.push(path);
            }
            if let Some(kind) = &mut proto.type_name {
                *kind = format!(".{}", self.full_name(kind.trim_start_matches('.')));
            }
        }
        for (proto, oneof) in proto.oneof_decl.iter_mut().zip(message.oneofs()) {
            proto.name = Some(self.name(oneof.full_name()));
        }
        proto.nested_type = message.child_messages().map(|it| self.message(&it)).collect();
        proto.enum_type = message.child_enums().map(|it| self.enumeration(&it)).collect();
        proto
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) -> EnumDescriptorProto {
        let mut proto = enumeration.enum_descriptor_proto().clone();
        let name = self.name(enumeration.full_name());
        let mut numbers = BTreeSet::new();
        let mut taken = BTreeSet::from(["Self".to_owned()]);
        // An alias gets no variant.
        for proto in proto.value.iter_mut().filter(|it| numbers.insert(it.number())) {
            let value =
                enumeration.get_value_by_name(proto.name()).expect("the enum has the value");
            let mut spelled = value.name().to_owned();
            let wanted = variant(enumeration.name(), &spelled);
            if wanted != variant(&name, &spelled) || !wanted.starts_with(char::is_uppercase) {
                spelled = format!("{name}_{}", names::type_name(&wanted));
            }
            while !taken.insert(variant(&name, &spelled)) {
                spelled += "_VALUE";
            }
            if spelled != value.public_name() {
                spelled = self.literals.marked(&spelled, &value.public_name());
            }
            proto.name = Some(spelled);
        }
        proto.name = Some(name);
        proto
    }

    fn full_name(&self, declared: &str) -> String {
        let message = self.model.service.parent_pool().get_message_by_name(declared);
        match (message, declared.rsplit_once('.')) {
            // An entry has no Rust type. The suffix separates it from all types that have one.
            (Some(entry), Some((outer, name))) if entry.is_map_entry() => {
                format!("{}.{name}_", self.full_name(outer))
            }
            _ => self.model.generator_name(declared).unwrap_or(declared).to_owned(),
        }
    }

    fn name(&self, declared: &str) -> String {
        self.full_name(declared).rsplit('.').next().unwrap_or_default().to_owned()
    }
}

/// Spells a value as the generators do, which remove the name of the enum from its beginning.
fn variant(enumeration: &str, value: &str) -> String {
    let whole = value.to_upper_camel_case();
    let rest = whole.strip_prefix(&enumeration.to_upper_camel_case());
    rest.filter(|rest| rest.starts_with(char::is_uppercase)).unwrap_or(&whole).to_owned()
}

/// Removes code block markers from comments. Comments become Rust doc comments, and `cargo test`
/// would compile code blocks as Rust.
fn with_plain_comments(mut file: FileDescriptorProto) -> FileDescriptorProto {
    let locations = file.source_code_info.iter_mut().flat_map(|info| &mut info.location);
    for location in locations {
        for comment in
            [&mut location.leading_comments, &mut location.trailing_comments].into_iter().flatten()
        {
            let plain = |line: &str| {
                format!(" {}\n", line.trim_start().replace("```", "").replace("~~~", ""))
            };
            *comment = comment.lines().map(plain).collect();
        }
        location.leading_detached_comments.clear();
    }
    file
}
