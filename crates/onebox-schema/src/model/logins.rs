//! Validates the options `login_token` and `login_account`.
//!
//! Invariant: a stranger cannot try passwords without a limit.

use onebox_contract::logins::paths_with;
use prost_reflect::{Kind, MessageDescriptor};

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
