//! Validates the use of imported services: their names, their types, and followed events.
//!
//! Events and rows contain no imported types. A change of an imported schema thus never changes
//! the result of `apply`.

use std::collections::BTreeSet;

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

use super::{Model, Packages, is_time, names, value_kind};
use crate::declaration::Declaration;
use crate::{SchemaError, options, public_names};

/// Returns the public short name of the service that a package declares.
pub(super) fn service_of(pool: &DescriptorPool, package: &str) -> Option<String> {
    super::services::imported(pool, package).first().map(public_names::short_name)
}

/// Returns the short name of the service whose event is the request of this method.
pub(super) fn followed_service(method: &MethodDescriptor) -> Option<String> {
    let input = method.input();
    if input.package_name() == method.parent_service().package_name() {
        return None;
    }
    service_of(method.parent_pool(), input.package_name())
}

/// Checks a method whose request belongs to another service.
pub(super) fn check_follower(method: &MethodDescriptor) -> Result<(), SchemaError> {
    let input = method.input();
    let problem = if options::event(&input).is_none() {
        "the message is not an event; follow an event, or declare a request in this package"
    } else if options::method(method).read_only {
        "the method is read-only; remove `read_only`"
    } else if options::http(method).is_some() {
        "the method has an HTTP route; remove `google.api.http`"
    } else if !options::method(method).allow.is_empty() {
        "only the followed service may call the method; remove `allow`"
    } else {
        return Ok(());
    };
    Err(method.error(format!(
        "method {} cannot follow {}: {problem}",
        method.name(),
        input.full_name()
    )))
}

/// Rejects an import whose name or package conflicts with the schema or with an earlier import.
pub(super) fn check_names(packages: &Packages) -> Result<(), SchemaError> {
    let all = Vec::from_iter(packages.all());
    (1..all.len()).try_for_each(|at| check_name(&all[..at], all[at]))
}

fn check_name(earlier: &[&Model], import: &Model) -> Result<(), SchemaError> {
    let name = import.name();
    let known = || earlier.iter().copied();
    let is_nested = |other: &&Model| {
        names::is_inside(&other.package, &import.package)
            || names::is_inside(&import.package, &other.package)
    };
    let problem = if let Some(other) = known().find(|other| other.name() == name) {
        format!("{} has the same short name; rename one service", other.service.full_name())
    } else if let Some(other) = known().find(is_nested) {
        format!("its package and package {} are nested; rename one package", other.package)
    } else {
        return Ok(());
    };
    Err(import.service.error(format!("cannot import {}: {problem}", import.service.full_name())))
}

/// Rejects imported types in events and rows, at any depth.
pub(super) fn check_stored(model: &Model, errors: &mut Vec<SchemaError>) {
    let events = model.events.iter().map(|event| ("event", &event.message));
    let rows = model.tables.iter().map(|table| ("table row", &table.row));
    for (role, message) in events.chain(rows) {
        if let Some(field) = imported_field(&model.package, message, &mut BTreeSet::new()) {
            errors.push(field.error(format!(
                "field `{}` has a type that another service can change, but {role} {} would \
                 store it; declare the type in package {}",
                field.name(),
                message.name(),
                model.package
            )));
        }
    }
}

fn imported_field(
    own_package: &str,
    message: &MessageDescriptor,
    seen: &mut BTreeSet<String>,
) -> Option<FieldDescriptor> {
    if !seen.insert(message.full_name().to_owned()) {
        return None;
    }
    let is_imported = |package: &str| {
        package != own_package && service_of(message.parent_pool(), package).is_some()
    };
    message.fields().find_map(|field| match value_kind(&field) {
        Kind::Enum(inner) if is_imported(inner.package_name()) => Some(field),
        Kind::Message(inner) if is_imported(inner.package_name()) => Some(field),
        Kind::Message(inner) if !is_time(&inner) => imported_field(own_package, &inner, seen),
        _ => None,
    })
}
