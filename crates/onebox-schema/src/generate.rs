//! Generates the Rust module of a schema: messages (by prost), their JSON form (by pbjson), and the
//! implementations of onebox's traits.
//!
//! Generated code is thin and calls `onebox::private` for shared logic. It depends only on the
//! `onebox` crate. Equal schemas generate identical bytes.
//!
//! Identifiers come from the names in the schema, and string literals from the public names.

use crate::SchemaError;
use crate::model::Model;
use crate::source::own_requests::RequestCopy;

mod amounts;
mod calls;
mod codecs;
mod contract_rules;
mod debug;
mod declared;
mod functions;
mod json;
mod key_fields;
mod literals;
mod messages;
mod personal;
mod renamed;
mod rules;
pub(crate) mod sendable;
mod service;
mod sums;
pub(crate) mod tables;
mod times;
mod types;
mod webhooks;
mod well_known;
mod workflows;

/// Returns the source code of the generated module. `public` is `model` with the public names, and
/// `draft` is the number of the schema's draft.
pub(crate) fn module(
    model: &Model,
    public: &Model,
    copies: &[RequestCopy],
    draft: u32,
) -> Result<String, SchemaError> {
    let mut text = head(&model.package);
    for (package, code) in types::by_package(model)? {
        text += &if package == model.package { code } else { package_text(model, &package, code) };
    }
    text.push_str(&(debug::text(model) + &well_known::text(model) + &amounts::text(model)));
    text.extend(copies.iter().filter_map(|copy| conversion_text(model, copy)));
    text.push_str(&codecs::text(model));
    text.push_str(&messages::text(model));
    text.push_str(&(rules::text(model) + &times::text(model)));
    text.push_str(&sendable::text(model));
    text.push_str(&sendable::replies_text(model));
    text.push_str(&calls::text(model, public));
    text.push_str(&tables::text(model, public));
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
         clippy::nursery, rustdoc::all, deprecated, non_snake_case)]\n\
         pub mod schema {{\n\
         use ::onebox::private as onebox_private;\n\
         use ::onebox::private::{{StoredBytes as _, StoredText as _}};\n\
         use ::onebox::private::{{pbjson, prost, serde}};\n"
    )
}

/// Returns the module of an imported service or of a shared package.
fn package_text(model: &Model, package: &str, mut code: String) -> String {
    if let Some(import) = model.imports.iter().find(|import| import.package == package) {
        code += &debug::text(import);
        code += &messages::imported_text(import);
        code += &rules::imported_text(import);
        code += &sendable::text(import);
    }
    let name = model.generator_name(package).and_then(|name| name.rsplit('.').next());
    format!(
        "/// The messages of the imported package `{package}`.\npub mod {} {{\n\
         use super::{{onebox_private, pbjson, prost, serde}};\n\
         use ::onebox::private::{{StoredBytes as _, StoredText as _}};\n{code}}}\n",
        name.expect("each generated package has a name"),
    )
}

/// Converts the request of a method to the message from which it is copied, if that has code.
fn conversion_text(model: &Model, RequestCopy { original, copy }: &RequestCopy) -> Option<String> {
    model.generator_name(original)?;
    Some(format!(
        "impl ::core::convert::From<{copy}> for {original} {{\nfn from(request: {copy}) -> Self \
         {{ onebox_private::original_of(&request) }}\n}}\n",
        copy = model.rust_path(copy),
        original = model.rust_path(original),
    ))
}
