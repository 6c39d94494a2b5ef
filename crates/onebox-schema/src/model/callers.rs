//! Decides who may call each method, and demands that decision where a default would be unsafe.
//!
//! Invariant: a client can call a method for timers or replies only if the method opens itself.

use prost_reflect::MethodDescriptor;

use super::{Method, Model, ReplyFields};
use crate::declaration::Declaration;
use crate::{SchemaError, options, public_names};

/// These entries of a list of roles equal the constants of `MethodInfo` in `onebox-service`.
const ANY_TOKEN: &str = "(token)";
const NO_CLIENT: &str = "(platform)";
/// The role of the records of a consumer, which only an administrator can create.
const CONSUMERS: &str = "service:kafka";

/// The work of the platform that a method's schema shows.
#[derive(Clone, Copy)]
enum Purpose {
    Timer,
    Reply,
}

impl Purpose {
    fn of(method: &MethodDescriptor) -> Option<Purpose> {
        let own = options::method(method);
        if own.read_only || own.webhook.is_some() {
            return None;
        }
        let reply = || ReplyFields::of(&method.input()).map(|_| Purpose::Reply);
        own.timer.map(|_| Purpose::Timer).or_else(reply)
    }
}

/// Returns the roles that may call a method. The list is empty if the method is public or a webhook,
/// or if the schema has no decision.
pub(super) fn roles(method: &MethodDescriptor) -> Vec<String> {
    let (own, service) = (options::method(method), options::service(method.parent_service()));
    if !own.allow.is_empty() || own.public == Some(true) || own.webhook.is_some() {
        // Roles for clients must not lock out the replies themselves.
        let is_reply = !own.allow.is_empty() && ReplyFields::of(&method.input()).is_some();
        let itself = is_reply.then(|| own_role(method)).filter(|it| !own.allow.contains(it));
        return own.allow.into_iter().chain(itself).collect();
    }
    let role = match Purpose::of(method).filter(|_| options::http(method).is_none()) {
        Some(Purpose::Timer) => {
            return vec![NO_CLIENT.to_owned(), own_role(method), CONSUMERS.to_owned()];
        }
        Some(Purpose::Reply) => own_role(method),
        None if own.public.or(service.public).is_none() => {
            // A default for clients must not stop the messages that a service sends to itself.
            let itself = (!service.allow.is_empty()).then(|| own_role(method));
            return service.allow.into_iter().chain(itself).collect();
        }
        None => ANY_TOKEN.to_owned(),
    };
    vec![role]
}

fn own_role(method: &MethodDescriptor) -> String {
    format!("service:{}", public_names::short_name(method.parent_service()))
}

impl Model {
    /// Returns true if the service has an option that decides for its methods.
    pub fn has_default_callers(&self) -> bool {
        let service = options::service(&self.service);
        !service.allow.is_empty() || service.public.is_some()
    }
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    let service = options::service(&model.service);
    if service.public.is_some_and(|is_public| is_public || !service.allow.is_empty()) {
        let problem = "a service can have either `allow` or `public: false`; write `public: true` \
                       at each method that strangers may call";
        errors.push(model.service.option_error(options::SERVICE, problem));
    }
    let has_logins = onebox_contract::logins::has_logins(&model.service);
    errors.extend(model.methods.iter().filter_map(|method| {
        let (name, problem) = (method.descriptor.name(), problem_of(method, has_logins)?);
        let message = format!("method {name} {problem} (see docs/build/callers.md)");
        Some(method.descriptor.error(message))
    }));
}

fn problem_of(method: &Method, has_logins: bool) -> Option<String> {
    let own = options::method(&method.descriptor);
    if !own.allow.is_empty() || own.public.is_some() || own.webhook.is_some() {
        return None;
    }
    let choices =
        "add the option `allow: [\"ROLE\"]`, or `public: false` for every caller with a token";
    let purpose = match Purpose::of(&method.descriptor).filter(|_| !method.routes.is_empty()) {
        Some(Purpose::Timer) => "executes timers",
        Some(Purpose::Reply) => "receives replies",
        None if has_logins && method.allow.is_empty() => {
            return Some(format!(
                "would be open to each user who logs in; {choices}, to the method or to the service"
            ));
        }
        None => return None,
    };
    Some(format!("{purpose}, and has a route for clients; remove the route, or {choices}"))
}
