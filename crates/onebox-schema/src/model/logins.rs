//! Validates the options `login_token` and `login_account`, and the fields with password hashes.
//!
//! Invariants: a stranger cannot try passwords without a limit. An erasure removes the hash of its
//! person.

use std::collections::BTreeSet;

use onebox_contract::logins::paths_with;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{Method, Model, contains_secret, is_singular};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options;

pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for field in model.messages.iter().flat_map(MessageDescriptor::fields) {
        let own = options::field(&field);
        let problem = if !own.login_token && !own.login_account {
            continue;
        } else if field.kind() != Kind::String || !is_singular(&field) {
            "must be a single string, outside of a oneof"
        } else if own.login_token && (own.secret || own.personal) {
            "needs neither `secret` nor `personal`, because onebox stores no token; remove that option"
        } else {
            continue;
        };
        errors.push(field.error(format!("the field `{}` of a login {problem}", field.name())));
    }
    for method in &model.methods {
        errors.extend(problem(method).map(|problem| {
            method.descriptor.error(format!("method {}: {problem}", method.descriptor.name()))
        }));
    }
}

/// Demands the mark `personal` for a password hash that an event or a row stores beside its person,
/// and for its copy in a prepared field. Only the name of a field shows that: it mentions a password,
/// or a step `prepare` with a secret has a hash of that name.
pub(crate) fn check_hashes(model: &Model, errors: &mut Vec<SchemaError>) {
    let with_secrets = model.methods.iter().filter(|it| contains_secret(&it.descriptor.input()));
    let prepared = Vec::from_iter(with_secrets.filter_map(|it| Some(it.prepared()?.1)));
    let is_hash = |field: &FieldDescriptor| {
        let name = field.name();
        let is_prepared = prepared.iter().any(|it| it.get_field_by_name(name).is_some());
        let is_password = name.split('_').any(|word| ["password", "passwd", "pw"].contains(&word));
        matches!(field.kind(), Kind::String | Kind::Bytes)
            && (is_password || (is_prepared && name.contains("hash")))
    };
    let events = model.events.iter().map(|event| &event.message);
    let stored = events.chain(model.tables.iter().map(|table| &table.row));
    let of_persons = stored.filter(|it| it.fields().any(|field| options::field(&field).person));
    let with_inner = of_persons.flat_map(MessageDescriptor::fields).flat_map(|field| {
        let inner = field.kind().as_message().map(|it| Vec::from_iter(it.fields()));
        inner.unwrap_or_else(|| vec![field])
    });
    let mut hashes = Vec::from_iter(with_inner.filter(is_hash));
    // The log stores the prepared field with its request.
    let is_stored = !hashes.is_empty();
    let fields = prepared.iter().flat_map(MessageDescriptor::fields);
    hashes.extend(fields.filter(|field| is_stored && is_hash(field)));
    let mut seen = BTreeSet::new();
    hashes.retain(|field| seen.insert(field.full_name().to_owned()));
    errors.extend(hashes.iter().filter(|field| !options::field(field).personal).map(|field| {
        field.error(format!(
            "the password hash `{}` would survive the erasure of its person; mark it with \
             `(onebox.field).personal = true`",
            field.name()
        ))
    }));
}

fn problem(method: &Method) -> Option<String> {
    let request = method.descriptor.input();
    let tokens = paths_with(&method.descriptor.output(), "login_token");
    let accounts = paths_with(&request, "login_account");
    for (paths, option) in [(&tokens, "login_token"), (&accounts, "login_account")] {
        if paths.len() > 1 || paths.iter().flatten().any(|it| it.is_list() || it.is_map()) {
            return Some(format!(
                "it can have only one field with `{option}`, outside of any list"
            ));
        }
    }
    let own = options::method(&method.descriptor);
    if !tokens.is_empty() && (own.workflow || !own.get_run.is_empty()) {
        let advice = "let it record the verified user, and call `logIn` in a feature";
        return Some(format!("a workflow cannot return a field with `login_token`; {advice}"));
    }
    let is_login = method.is_public && !method.read_only && !tokens.is_empty();
    (is_login && contains_secret(&request) && accounts.is_empty()).then(|| {
        "strangers could guess its secret without a limit; mark the field that names the account \
         with `(onebox.field).login_account = true`"
            .to_owned()
    })
}
