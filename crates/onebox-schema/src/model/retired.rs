//! Validates the options `retired_*` of a service, which list names that were removed on purpose.

use std::fmt;

use super::{Model, Route};
use crate::declaration::Declaration;
use crate::public_names::PublicName;
use crate::{SchemaError, options};

/// A kind of declaration that has no number, which `reserved` could keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Retirable {
    Method,
    Route,
    Refusal,
    Hook,
}

impl Retirable {
    pub(crate) const ALL: [Retirable; 4] =
        [Retirable::Method, Retirable::Route, Retirable::Refusal, Retirable::Hook];
}

impl fmt::Display for Retirable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Retirable::Method => "method",
            Retirable::Route => "route",
            Retirable::Refusal => "refusal",
            Retirable::Hook => "hook",
        })
    }
}

impl Model {
    pub(crate) fn retired(&self) -> impl Iterator<Item = (Retirable, String)> {
        let options = options::service(&self.service);
        let lists = [
            (Retirable::Method, options.retired_methods),
            (Retirable::Route, options.retired_routes),
            (Retirable::Refusal, options.retired_refusals),
            (Retirable::Hook, options.retired_hooks),
        ];
        lists.into_iter().flat_map(|(kind, names)| names.into_iter().map(move |name| (kind, name)))
    }

    /// Returns the public names of the declarations of a kind. Paths have the names of the schema.
    fn declared(&self, kind: Retirable) -> Vec<String> {
        let (methods, refusals) = (self.methods.iter(), self.refusals.iter());
        match kind {
            Retirable::Method => methods.map(|method| method.descriptor.public_name()).collect(),
            Retirable::Route => methods.flat_map(|it| &it.routes).map(Route::name).collect(),
            Retirable::Refusal => refusals.map(|refusal| refusal.message.public_name()).collect(),
            Retirable::Hook => self.hooks.iter().map(|hook| hook.name.clone()).collect(),
        }
    }
}

pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for (kind, name) in model.retired() {
        let problem = if !is_well_formed(kind, &name) {
            match kind {
                Retirable::Route => "is no route; write a verb and a path, like \"GET /v1/items\"",
                Retirable::Method | Retirable::Refusal | Retirable::Hook => {
                    "is no name; write one name in each string, without its package"
                }
            }
        } else if model.declared(kind).contains(&name) {
            "the schema declares; remove the declaration, or choose another name for a new one"
        } else {
            continue;
        };
        let message = format!("`retired_{kind}s` contains {name:?}, which {problem}");
        errors.push(model.service.option_error(options::SERVICE, message));
    }
}

fn is_well_formed(kind: Retirable, name: &str) -> bool {
    match kind {
        Retirable::Route => name.split_once(" /").is_some_and(|(verb, path)| {
            ["GET", "POST", "PUT", "PATCH", "DELETE"].contains(&verb)
                && !path.contains(char::is_whitespace)
        }),
        Retirable::Method | Retirable::Refusal | Retirable::Hook => {
            !name.is_empty() && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_')
        }
    }
}
