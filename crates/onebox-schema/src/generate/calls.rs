//! Generates the trait of the requests of outside calls.

use crate::model::Model;
use crate::model::calls::{OutsideCall, nested_fields};
use crate::public_names::{PublicName, declares_json_name};

/// Implements `EndpointRequest`. `public` is `model` with the public names.
pub(crate) fn text(model: &Model, public: &Model) -> String {
    let text = |(call, public): (&OutsideCall, &OutsideCall)| {
        let OutsideCall { endpoint, verb, path, is_form, refusals, deadline_seconds, .. } = public;
        let OutsideCall {
            headers,
            retry_header,
            retry_if,
            at_most_once,
            key_seconds,
            needs_undo,
            lists,
            times,
            body,
            omit,
            ..
        } = public;
        let error = public.error.as_ref().map_or("", |error| error.full_name());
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
             error: {error:?}, headers: &{headers:?}, retry_header: {retry_header:?}, \
             retry_if: &{retry_if:?}, at_most_once: {at_most_once}, body: {body:?}, \
             key_seconds: {key_seconds}, needs_undo: {needs_undo}, \
             lists: onebox_private::Lists::{lists:?}, times: onebox_private::CallTimes::{times:?}, \
             omit: &{omit:?}, with_json_name: &{renamed:?} }}.encode(&CALL_DESCRIPTORS, self)\n}}\n}}\n{parser}",
            parser = error_parser(model, call, error),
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

fn error_parser(model: &Model, call: &OutsideCall, public_name: &str) -> String {
    let Some(error) = &call.error else { return String::new() };
    format!(
        "impl {request} {{\n\
         /// Reads the `reason` of a refusal like `http.402`. Other reasons give `None`.\n\
         pub fn parse_error(reason: &str) -> ::core::option::Option<{error}> {{\n\
         onebox_private::parse_call_error(&CALL_DESCRIPTORS, {public_name:?}, reason)\n}}\n}}\n",
        request = model.rust_path(call.request.full_name()),
        error = model.rust_path(error.full_name()),
    )
}
