//! Reads methods, and checks their messages and their callers.

use prost_reflect::MethodDescriptor;

use super::{Method, Model, callers, imports, routes, well_known};
use crate::declaration::Declaration;
use crate::options::{self, MethodOptions};
use crate::{SchemaError, keep};

pub(super) fn read(method: MethodDescriptor) -> Result<Method, SchemaError> {
    let MethodOptions { read_only, function, limits, public, .. } = options::method(&method);
    let (allow, is_public) = (callers::roles(&method), public == Some(true));
    let follows = imports::followed_service(&method);
    Ok(Method {
        routes: routes::read(&method)?,
        allow: follows.as_ref().map_or(allow, |service| vec![format!("service:{service}")]),
        limits: limits.unwrap_or_default(),
        descriptor: method,
        read_only,
        is_public,
        follows,
        function,
    })
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    let valid = model.methods.iter().filter(|method| keep(check_one(method), errors).is_some());
    let valid = Vec::from_iter(valid);
    check_requests(&valid, errors);
}

fn check_one(method: &Method) -> Result<(), SchemaError> {
    let Method { descriptor, allow, is_public, .. } = method;
    let name = descriptor.name();
    if descriptor.is_client_streaming() || descriptor.is_server_streaming() {
        return Err(descriptor.error(format!(
            "method {name}: streaming is not supported; remove `stream`, and return long results \
             in pages"
        )));
    }
    if method.follows.is_some() {
        imports::check_follower(descriptor)?;
    }
    for message in [descriptor.input(), descriptor.output()] {
        well_known::check_whole_message(&message)
            .map_err(|problem| descriptor.error(format!("method {name}: {problem}")))?;
    }
    routes::check(method)?;
    if *is_public && !allow.is_empty() {
        let message = format!(
            "method {name} is public, but also requires the role {}; remove one of the two",
            allow.join(" or ")
        );
        return Err(descriptor.option_error(options::METHOD, message));
    }
    Ok(())
}

/// Rejects two methods that follow the same event. The type of a request must identify its
/// method, because specs and `google.protobuf.Any` contain only the message.
fn check_requests(methods: &[&Method], errors: &mut Vec<SchemaError>) {
    for (position, method) in methods.iter().enumerate() {
        let request = method.descriptor.input();
        if let Some(other) =
            methods[..position].iter().find(|other| other.descriptor.input() == request)
        {
            errors.push(method.descriptor.error(format!(
                "methods {} and {} have the same request message {}; follow each event with one \
                 method",
                other.descriptor.name(),
                method.descriptor.name(),
                request.name()
            )));
        }
    }
}
