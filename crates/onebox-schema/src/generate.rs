//! Generates the Rust module of a schema: messages (by prost), their JSON form (by pbjson), and the
//! implementations of onebox's traits.
//!
//! Generated code is thin and calls `onebox::private` for shared logic. It depends only on the
//! `onebox` crate. Equal schemas generate identical bytes.
//!
//! Identifiers come from the names in the schema, and string literals from the public names.

use prost_build::Module;
use prost_reflect::ServiceDescriptor;
use prost_types::FileDescriptorProto;

use self::literals::Literals;
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::model::{Model, WELL_KNOWN, names};
use crate::source::Sources;

mod calls;
mod codecs;
mod debug;
mod declared;
mod functions;
mod json;
mod key_fields;
mod literals;
mod messages;
mod rules;
pub(crate) mod sendable;
mod service;
pub(crate) mod tables;
mod times;
mod workflows;

/// Path of prost in the generated module, which depends only on the `onebox` crate.
const PROST_PATH: &str = "::onebox::private::prost";
const PROST_WITH_TEXT_PATH: &str = "::onebox::private::prost_with_text";

/// Returns the source code of the generated module. `public` is `model` with the public names, and
/// `draft` is the number of the schema's draft.
pub(crate) fn module(
    model: &Model,
    public: &Model,
    sources: &Sources,
    draft: u32,
) -> Result<String, SchemaError> {
    let failed =
        |error: std::io::Error| sources.main.error(format!("cannot generate code: {error}"));
    let mut text = head(&model.package);
    for import in &model.imports {
        text.push_str(&import_text(import, sources).map_err(failed)?);
    }
    text.push_str(&types_text(model, sources).map_err(failed)?);
    text.push_str(&codecs::text(model));
    text.push_str(&messages::text(model));
    text.push_str(&(rules::text(model) + &times::text(model)));
    text.push_str(&sendable::text(model));
    text.push_str(&sendable::replies_text(model));
    text.push_str(&calls::text(model, public));
    text.push_str(&tables::text(model));
    text.push_str(&declared::text(model));
    text.push_str(&workflows::text(model));
    text.push_str(&functions::text(model));
    text.push_str(&service::text(model, public, draft));
    text.push_str("}\n#[allow(unused_imports)]\npub use schema::*;\n");
    Ok(text)
}

/// Returns the name of the file that contains the encoded descriptors. It is in the same folder as
/// the generated module.
pub(crate) fn descriptors_file(package: &str) -> String {
    format!("onebox.{package}.descriptors")
}

fn head(package: &str) -> String {
    format!(
        "// Generated from the schema {package} by onebox-schema. Do not edit.\n\
         /// Messages, tables, methods and the service of the schema `{package}`.\n\
         #[allow(missing_docs, unreachable_pub, unused, clippy::all, clippy::pedantic, \
         clippy::nursery, rustdoc::all)]\n\
         pub mod schema {{\n\
         use ::onebox::private as onebox_private;\n\
         use ::onebox::private::{{pbjson, prost, serde}};\n"
    )
}

/// Returns the module with the messages of an imported service.
fn import_text(import: &Model, sources: &Sources) -> std::io::Result<String> {
    Ok(format!(
        "/// The messages of the imported schema `{}`.\npub mod {} {{\n\
         use super::{{onebox_private, pbjson, prost, serde}};\n{}{}{}{}}}\n",
        import.package,
        import.name(),
        types_text(import, sources)?,
        messages::imported_text(import),
        rules::imported_text(import),
        sendable::text(import),
    ))
}

/// Returns the types of one package, with their JSON form.
fn types_text(model: &Model, sources: &Sources) -> std::io::Result<String> {
    let mut files = own_files(model, sources);
    let literals = Literals::mark(&mut files, &sources.pool);
    let types = prost_text(model, &files, sources)? + &pbjson_text(model, &files, sources)?;
    Ok(literals.replace(&types) + &debug::text(model))
}

fn own_files(model: &Model, sources: &Sources) -> Vec<FileDescriptorProto> {
    let own = sources.pool.files().filter(|file| file.package_name() == model.package);
    own.map(|file| with_plain_comments(file.file_descriptor_proto().clone())).collect()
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

fn prost_text(
    model: &Model,
    files: &[FileDescriptorProto],
    sources: &Sources,
) -> std::io::Result<String> {
    let module = Module::from_protobuf_package_name(&model.package);
    let external = external_files(model, sources)
        .into_iter()
        .map(|file| (Module::from_protobuf_package_name(file.package()), file));
    let own = files.iter().map(|file| (module.clone(), file.clone()));
    let requests = own.chain(external).collect();
    let mut config = prost_build::Config::new();
    for (proto, rust) in external_paths(model) {
        config.extern_path(proto, rust);
    }
    let prost = if model.has_inline_text { PROST_WITH_TEXT_PATH } else { PROST_PATH };
    config.prost_path(prost).btree_map(["."]).skip_debug(debug::without_derived(model));
    let mut modules = config.generate(requests)?;
    Ok(modules.remove(&module).unwrap_or_default())
}

/// Returns the files with the types of other packages. prost and pbjson look up the types of all
/// fields, and generate nothing for external ones.
fn external_files(model: &Model, sources: &Sources) -> Vec<FileDescriptorProto> {
    let is_external = |package: &str| {
        package == "google.protobuf"
            || other_services(model).any(|service| service.package_name() == package)
    };
    let files = sources.pool.files().filter(|file| is_external(file.package_name()));
    files.map(|file| file.file_descriptor_proto().clone()).collect()
}

/// Returns the proto path and the Rust path of each external type or package. The Rust paths are
/// absolute, because prost also uses them in the modules of nested messages.
fn external_paths(model: &Model) -> impl Iterator<Item = (String, String)> {
    let well_known = WELL_KNOWN.map(|name| (format!(".{name}"), rust_type(name)));
    let module = |service: ServiceDescriptor| {
        let path = format!("crate::schema::{}", names::service(&service));
        (format!(".{}", service.package_name()), path)
    };
    other_services(model).map(module).chain(well_known)
}

fn other_services(model: &Model) -> impl Iterator<Item = ServiceDescriptor> {
    model.service.parent_pool().services().filter(|service| *service != model.service)
}

/// Returns the Rust type of a google.protobuf type, for example `::onebox::Timestamp`.
fn rust_type(name: &str) -> String {
    format!("::onebox::{}", name.rsplit('.').next().unwrap_or(name))
}

fn pbjson_text(
    model: &Model,
    files: &[FileDescriptorProto],
    sources: &Sources,
) -> std::io::Result<String> {
    let package = format!(".{}", model.package);
    let mut builder = pbjson_build::Builder::new();
    builder.btree_map([package.as_str()]).emit_fields();
    for (proto, rust) in external_paths(model) {
        builder.extern_path(proto, rust);
    }
    for file in files.iter().cloned().chain(external_files(model, sources)) {
        builder.register_file_descriptor(file);
    }
    let mut text = String::new();
    for (module, bytes) in builder.generate(&[package.as_str()], |_| Ok(Vec::new()))? {
        // pbjson spells a package like a Rust module. `complete` finds a message by its full name.
        let [spelled, full] =
            [&module.to_string(), &model.package].map(|it| format!(".serialize_struct(\"{it}."));
        text += &String::from_utf8(bytes).map_err(std::io::Error::other)?.replace(&spelled, &full);
    }
    let text = json::complete(model, &text);
    Ok(text
        .replace(" ::pbjson::", " ::onebox::private::pbjson::")
        .replace("<::pbjson::", "<::onebox::private::pbjson::"))
}
