//! Generates the trait of the requests of outside calls.

use crate::model::Model;
use crate::model::calls::{OutsideCall, nested_fields};
use crate::public_names::{PublicName, declares_json_name};

/// Implements `EndpointRequest`. `public` is `model` with the public names.
pub(crate) fn text(model: &Model, public: &Model) -> String {
    let text = |(call, public): (&OutsideCall, &OutsideCall)| {
        let OutsideCall { endpoint, verb, path, is_form, refusals, deadline_seconds, .. } = public;
        let renamed = nested_fields(&call.request).into_iter().filter(declares_json_name);
        format!(
            "impl onebox_private::EndpointRequest for {request} {{\n\
             const FULL_NAME: &'static str = {full_name:?};\n\
             const ENDPOINT: &'static str = {endpoint:?};\n\
             type Response = {response};\n\
             fn http_call(&self) -> \
             ::core::result::Result<onebox_private::HttpCall, ::std::string::String> {{\n\
             onebox_private::CallDeclaration {{ verb: {verb:?}, path: {path:?}, is_form: {is_form}, \
             returns: {returns:?}, refusals: &{refusals:?}, deadline_seconds: {deadline_seconds}, \
             with_json_name: &{renamed:?} }}.encode(&CALL_DESCRIPTORS, self)\n}}\n}}\n",
            request = model.rust_path(call.request.full_name()),
            response = model.rust_path(call.response.full_name()),
            full_name = public.request.full_name(),
            returns = public.response.full_name(),
            renamed = Vec::from_iter(renamed.map(|field| field.public_full_name())),
        )
    };
    let mut all: String = model.calls.iter().zip(&public.calls).map(text).collect();
    if !all.is_empty() {
        all += "static CALL_DESCRIPTORS: onebox_private::CallDescriptors = \
                onebox_private::CallDescriptors::new(|| onebox_private::descriptors_of(&SCHEMA));\n";
    }
    all
}
