//! Validates the option `timer`.
//!
//! Invariant: a key with personal data names its person, so that the key can be sealed.

use std::collections::BTreeSet;

use super::secrets::first_field;
use super::{Method, Model, contains_secret, inner_message};
use crate::declaration::Declaration;
use crate::{SchemaError, options};

impl Method {
    /// Returns the numbers of the fields in the key of the option `timer`. Without the option, no
    /// code can schedule the method, and the key of a stored timer is its whole request.
    pub fn timer_key(&self) -> Option<Vec<u32>> {
        let (key, request) =
            (options::method(&self.descriptor).timer?.key, self.descriptor.input());
        let fields = key.iter().filter_map(|name| request.get_field_by_name(name));
        Some(fields.map(|field| field.number()).collect())
    }
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    errors.extend(model.methods.iter().filter_map(|method| {
        let message = format!("method {}: {}", method.descriptor.name(), problem_of(method)?);
        Some(method.descriptor.option_error(options::METHOD, message))
    }));
}

fn problem_of(method: &Method) -> Option<String> {
    let (key, request) =
        (options::method(&method.descriptor).timer?.key, method.descriptor.input());
    if method.read_only || contains_secret(&request) {
        return Some(
            "a timer cannot execute a query, or store secret fields; remove `timer`".into(),
        );
    }
    let omitted_person = request
        .fields()
        .find(|it| options::field(it).person && key.iter().all(|name| name != it.name()));
    key.iter().enumerate().find_map(|(position, name)| {
        let Some(field) = request.get_field_by_name(name) else {
            let names = Vec::from_iter(request.fields().map(|it| it.name().to_owned()));
            return Some(format!(
                "the key of the timer has `{name}`, but {} has only the fields {names:?}",
                request.name()
            ));
        };
        let inner = inner_message(&field);
        let personal =
            inner.and_then(|it| first_field(&it, |it| it.personal, &mut BTreeSet::new()));
        if (options::field(&field).personal || personal.is_some())
            && let Some(person) = &omitted_person
        {
            return Some(format!(
                "`{name}` has personal data, so the key of the timer needs its person `{}`",
                person.name()
            ));
        }
        let is_repeated = key[..position].contains(name);
        is_repeated.then(|| format!("the key of the timer has `{name}` twice; remove one"))
    })
}
