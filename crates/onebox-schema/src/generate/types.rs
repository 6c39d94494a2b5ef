//! Runs prost and pbjson, which generate the messages and enums with their JSON form.

use std::collections::BTreeMap;
use std::io;

use prost_build::Module;
use prost_reflect::{FieldDescriptor, MessageDescriptor};
use prost_types::{DescriptorProto, FileDescriptorProto};

use super::renamed::Renamed;
use super::{debug, json, personal};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::model::well_known::{self, BUILT_IN, Form};
use crate::model::{Model, is_optional, is_scalar, is_singular, names, value_kind};

/// Returns the code of the own, the imported and the shared types, by the name of their package.
pub(super) fn by_package(model: &Model) -> Result<BTreeMap<String, String>, SchemaError> {
    all_messages(model).try_for_each(check_accessors)?;
    personal::check(model)?;
    let failed =
        |error| model.service.parent_file().error(format!("cannot generate code: {error}"));
    generate(model).map_err(failed)
}

pub(super) fn all_messages(model: &Model) -> impl Iterator<Item = &MessageDescriptor> {
    model.imports.iter().flat_map(|import| &import.messages).chain(&model.messages)
}

fn generate(model: &Model) -> io::Result<BTreeMap<String, String>> {
    let Renamed { mut files, literals, personal, personal_bytes, .. } = Renamed::of(model);
    let pool = model.service.parent_pool();
    // The generators look up the types of all fields, and generate nothing for external ones.
    let built_in = pool.files().filter(|file| file.package_name() == well_known::PACKAGE);
    files.extend(built_in.map(|file| file.file_descriptor_proto().clone()));
    let mut json = pbjson_texts(model, &files)?;
    let retyped = personal.keys().cloned().collect();
    for file in &mut files {
        let package = file.package().to_owned();
        personal::retype(&mut file.message_type, &package, &retyped);
        state_packing(&mut file.message_type);
    }
    let requests =
        files.into_iter().map(|it| (Module::from_protobuf_package_name(it.package()), it));
    let mut config = prost_config(model);
    for path in &personal_bytes {
        config.field_attribute(path, personal::BYTES_MARK);
    }
    let mut types = config.bytes(personal.values()).generate(requests.collect())?;
    let mut packages = BTreeMap::new();
    for file in pool.files() {
        let package = file.package_name();
        let Some(name) = model.generator_name(package) else { continue };
        packages.entry(package.to_owned()).or_insert_with(|| {
            let types = types.remove(&Module::from_protobuf_package_name(name)).unwrap_or_default();
            let types = personal::with_bytes_type(&types, prost_path(model));
            let mut json = json.remove(name).unwrap_or_default();
            if !personal_bytes.is_empty() {
                json =
                    json.replace("pbjson::private::base64::encode", "::onebox::private::base64_of");
            }
            let json = json::complete(model, package, &json)
                .replace(" ::pbjson::", " ::onebox::private::pbjson::")
                .replace("<::pbjson::", "<::onebox::private::pbjson::");
            literals.replace(&types) + &literals.replace(&json)
        });
    }
    Ok(packages)
}

/// A list with any option is stored without packing, unless it has `packed = true`. Digests cover
/// these bytes, and the default of prost-build depends on its version.
fn state_packing(messages: &mut [DescriptorProto]) {
    for message in messages {
        for options in message.field.iter_mut().filter_map(|field| field.options.as_mut()) {
            options.packed.get_or_insert(false);
        }
        state_packing(&mut message.nested_type);
    }
}

fn prost_config(model: &Model) -> prost_build::Config {
    let mut config = prost_build::Config::new();
    for (name, _) in BUILT_IN {
        config.extern_path(format!(".{name}"), model.rust_path(name));
    }
    let without_debug = paths(model, debug::lacks_derived);
    config.prost_path(prost_path(model)).btree_map(["."]).skip_debug(without_debug);
    config
}

/// The generated module depends only on the crate `onebox`.
fn prost_path(model: &Model) -> &'static str {
    match (model.has_inline_text, model.has_personal_fields()) {
        (false, false) => "::onebox::private::prost",
        (true, false) => "::onebox::private::prost_with_text",
        (false, true) => "::onebox::private::prost_with_personal",
        (true, true) => "::onebox::private::prost_with_text_and_personal",
    }
}

/// Returns the JSON code by the name that its package has in `files`.
fn pbjson_texts(
    model: &Model,
    files: &[FileDescriptorProto],
) -> io::Result<BTreeMap<String, String>> {
    let mut builder = pbjson_build::Builder::new();
    builder.btree_map(["."]).emit_fields();
    builder.exclude(paths(model, |message| Form::of(message) != Form::Object));
    for file in files {
        builder.register_file_descriptor(file.clone());
    }
    let root = model.generator_name(&model.package).map(|name| format!(".{name}"));
    let texts = builder.generate(root.as_slice(), |_| Ok(Vec::new()))?.into_iter();
    let texts = texts.map(|(name, code)| (name.to_string(), String::from_utf8_lossy(&code).into()));
    Ok(texts.collect())
}

/// Returns some messages in the path syntax of the generators.
fn paths(model: &Model, is_meant: impl Fn(&MessageDescriptor) -> bool) -> Vec<String> {
    let meant = all_messages(model).filter(|message| is_meant(message));
    meant.filter_map(|it| Some(format!(".{}", model.generator_name(it.full_name())?))).collect()
}

/// prost derives functions like `set_mode` from an enum field, and a getter from an optional one.
fn check_accessors(message: &MessageDescriptor) -> Result<(), SchemaError> {
    let mut owners = BTreeMap::new();
    for field in message.fields() {
        for function in accessors(&field) {
            if let Some(other) = owners.insert(function.clone(), field.name().to_owned()) {
                return Err(field.error(format!(
                    "fields `{other}` and `{}` both get the Rust function `{function}`; rename \
                     one, and keep its old name as `public_name`",
                    field.name()
                )));
            }
        }
    }
    Ok(())
}

fn accessors(field: &FieldDescriptor) -> Vec<String> {
    let prefixes: &[&str] = match value_kind(field).as_enum() {
        Some(_) if field.is_map() => &["get_", "insert_"],
        Some(_) if field.is_list() => &["", "push_"],
        Some(_) if is_singular(field) => &["", "set_"],
        None if is_optional(field) && is_scalar(field) => &[""],
        Some(_) | None => &[],
    };
    prefixes.iter().map(|prefix| format!("{prefix}{}", names::snake(field.name()))).collect()
}
