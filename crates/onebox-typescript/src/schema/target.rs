//! The requests that a script can address: those of its own methods, of imported services, and of
//! outside endpoints.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use onebox::private::{CallDeclaration, CallTimes, Lists, descriptors_of};
use onebox_schema::load::sendable_methods;
use onebox_schema::model::calls::nested_fields;
use onebox_schema::model::{Model, ReplyFields};
use onebox_schema::options::call_options;
use onebox_schema::public_names::{PublicName, declares_json_name, short_name};
use onebox_service::message::ReplyTemplate;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::timer::AnyRequest;
use onebox_service::{MethodId, Outcome, Schema};
use prost_reflect::{DescriptorPool, DynamicMessage};

use super::leak;
use crate::message::shape::{ShapeRef, Shapes};

pub(crate) struct Target {
    pub(crate) request: ShapeRef,
    pub(crate) response: ShapeRef,
    /// Present for a method of this service.
    pub(crate) method: Option<MethodId>,
    /// As `Request::TIMER_KEY`.
    pub(crate) timer_key: Option<Vec<u32>>,
    /// As `Request::FORBIDS_TIMERS`.
    pub(crate) forbids_timers: bool,
    /// The short name of the service, if the request can be a message.
    pub(crate) service: Option<String>,
    /// The received type and the numbers of its fields, if the request can be a reply.
    pub(crate) reply: Option<(ShapeRef, (u32, u32, u32))>,
    pub(crate) endpoint: Option<Endpoint>,
}

pub(crate) struct Endpoint {
    name: String,
    declaration: CallDeclaration,
    descriptors: OnceLock<DescriptorPool>,
}

/// Returns the targets by the full names of their requests.
pub(super) fn load(model: &Model, public: &Model, shapes: &mut Shapes) -> BTreeMap<String, Target> {
    let mut all = BTreeMap::new();
    for (owner, is_own) in model.imports.iter().map(|it| (it, false)).chain([(model, true)]) {
        let sendable = Vec::from_iter(sendable_methods(owner).map(|it| &it.descriptor));
        for (position, method) in (0..).zip(owner.methods.iter().map(|it| &it.descriptor)) {
            let is_sendable = sendable.contains(&method);
            let reply = ReplyFields::of(&method.input()).filter(|_| is_own && is_sendable);
            let target = Target {
                request: shapes.of(&method.input()),
                response: shapes.of(&method.output()),
                method: is_own.then_some(MethodId(position)),
                timer_key: owner.methods[usize::from(position)].timer_key(),
                forbids_timers: owner.methods[usize::from(position)].timer_key().is_none(),
                service: is_sendable.then(|| short_name(&owner.service)),
                reply: reply.map(|reply| (shapes.of(&reply.received), reply.numbers)),
                endpoint: None,
            };
            all.insert(method.input().full_name().to_owned(), target);
        }
    }
    for (call, public) in model.calls.iter().zip(&public.calls) {
        let renamed = nested_fields(&call.request).into_iter().filter(declares_json_name);
        let declaration = CallDeclaration {
            verb: public.verb,
            path: leak(&public.path),
            is_form: public.is_form,
            returns: leak(public.response.full_name()),
            refusals: public.refusals.clone().leak(),
            deadline_seconds: public.deadline_seconds,
            error: public.error.as_ref().map_or("", |error| leak(error.full_name())),
            headers: Vec::from_iter(public.headers.iter().map(|it| leak(it))).leak(),
            retry_header: leak(&public.retry_header),
            retry_if: Vec::from_iter(public.retry_if.iter().map(|it| leak(it))).leak(),
            at_most_once: public.at_most_once,
            key_seconds: public.key_seconds,
            needs_undo: public.needs_undo,
            lists: lists_of(public.lists),
            times: times_of(public.times),
            body: leak(&public.body),
            omit: Vec::from_iter(public.omit.iter().map(|it| leak(it))).leak(),
            with_json_name: Vec::from_iter(renamed.map(|it| leak(&it.public_full_name()))).leak(),
        };
        let endpoint = Some(Endpoint {
            name: public.endpoint.clone(),
            declaration,
            descriptors: OnceLock::new(),
        });
        let (request, response) = (shapes.of(&call.request), shapes.of(&call.response));
        let target = Target {
            request,
            response,
            method: None,
            timer_key: None,
            forbids_timers: false,
            service: None,
            reply: None,
            endpoint,
        };
        all.insert(call.request.full_name().to_owned(), target);
    }
    all
}

fn lists_of(option: call_options::Lists) -> Lists {
    match option {
        call_options::Lists::Indexed => Lists::Indexed,
        call_options::Lists::Repeated => Lists::Repeated,
        call_options::Lists::Brackets => Lists::Brackets,
        call_options::Lists::Commas => Lists::Commas,
    }
}

fn times_of(option: call_options::Times) -> CallTimes {
    match option {
        call_options::Times::Rfc3339 => CallTimes::Rfc3339,
        call_options::Times::Rfc3339Seconds => CallTimes::Rfc3339Seconds,
        call_options::Times::UnixSeconds => CallTimes::UnixSeconds,
    }
}

impl Endpoint {
    pub(crate) fn call(
        &self,
        schema: &Schema,
        request: AnyRequest,
        reply: ReplyTemplate,
    ) -> Outcome<EndpointCalled> {
        let pool = self.descriptors.get_or_init(|| descriptors_of(schema));
        let descriptor = pool.get_message_by_name(request.name()).expect("the schema has the call");
        let message = DynamicMessage::decode(descriptor, &request.value[..]);
        let http =
            message.map_err(|it| it.to_string()).and_then(|it| self.declaration.http_call(&it));
        EndpointCalled::encoded(&self.name, request, http, reply)
    }
}
