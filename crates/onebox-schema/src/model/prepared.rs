//! Validates fields marked `prepared`. A feature trusts such a field, so the option is an error
//! wherever onebox would not replace the caller's value.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::{Method, Model, contains_secret};
use crate::declaration::Declaration;
use crate::{SchemaError, options};

impl Method {
    /// Returns the `prepared` field of the request, and its type.
    pub(crate) fn prepared(&self) -> Option<(FieldDescriptor, MessageDescriptor)> {
        let field = self.descriptor.input().fields().find(is_prepared)?;
        let Kind::Message(output) = field.kind() else { return None };
        Some((field, output))
    }
}

pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    let features = model.methods.iter().filter(|method| !method.read_only);
    let valid: Vec<_> = features
        .filter_map(Method::prepared)
        .filter(|(field, output)| {
            let options = options::field(field);
            model.messages.contains(output)
                && field.containing_oneof().is_none()
                && !(field.is_list()
                    || options.has_rules()
                    || options.secret
                    || contains_secret(output))
        })
        .map(|(field, _)| field)
        .collect();
    for field in model.messages.iter().flat_map(MessageDescriptor::fields) {
        let name = field.name();
        if is_prepared(&field) && !valid.contains(&field) {
            errors.push(field.error(format!(
                "field `{name}` cannot be prepared; mark one field in the request of a feature: a \
                 single message of this package, without rules and secret fields"
            )));
        } else if let Kind::Message(inner) = field.kind()
            && inner.fields().any(|field| is_prepared(&field))
        {
            errors.push(field.error(format!(
                "field `{name}` contains a prepared field, which a caller could set; use another \
                 message"
            )));
        }
    }
}

fn is_prepared(field: &FieldDescriptor) -> bool {
    options::field(field).prepared
}
