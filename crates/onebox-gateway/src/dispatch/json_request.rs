//! Selects the handler of an HTTP/JSON request by its route.

use axum::body::Body;
use http::StatusCode;
use http::request::Parts;
use onebox_service::Code;
use tokio::time::Instant;

use crate::calls::{call_stream, json_call, live, webhook_call};
use crate::platform_routes::{
    admin, basic, consumers, events, messages, specs, subscriptions, traces, usage,
};
use crate::protocols::json::RoutedRequest;
use crate::request::body::RequestBody;
use crate::request::headers::shown;
use crate::request::problem::Problem;
use crate::request::routes::RouteError;
use crate::request::targets::Target;
use crate::state::gateway::{Content, Gateway, Reply};

pub(crate) async fn handle(
    gateway: &Gateway,
    parts: &Parts,
    body: Body,
    started: Instant,
) -> Reply {
    let body = RequestBody::new(parts, body);
    let route = match gateway.routes.find(&parts.method, parts.uri.path()) {
        Ok(route) => route,
        Err(error) => {
            return gateway.local_reply("unmatched", Err(route_problem(gateway, parts, error)));
        }
    };
    let (target, template) = (route.target, route.template);
    let request = RoutedRequest { parts, route, body, started };
    let result = match target {
        Target::Method { id, .. } if let Some(webhook) = gateway.service.webhook(id) => {
            Box::pin(webhook_call::call(gateway, request, id, webhook)).await
        }
        Target::Method { id, has_body } => json_call::call(gateway, request, id, has_body).await,
        Target::Index => {
            let index = Content { status: StatusCode::OK, bytes: gateway.index.to_vec() };
            Ok(Reply { replaceable: true, ..gateway.local_reply(template, Ok(index)) })
        }
        Target::Live => Ok(gateway.local_reply(template, Ok(basic::live(parts.uri.query())))),
        Target::Traces => traces::list(gateway, &request),
        Target::Ready => {
            Ok(gateway.local_reply(template, Ok(basic::ready(&gateway.backend.health()))))
        }
        Target::CreateTenant => Box::pin(basic::create_tenant(gateway, request)).await,
        Target::Usage => Box::pin(usage::report(gateway, request)).await,
        Target::ChangeQuota => Box::pin(usage::change_quota(gateway, request)).await,
        Target::RequestOutcome => Box::pin(basic::request_outcome(gateway, request)).await,
        Target::Events => Box::pin(events::page(gateway, request)).await,
        Target::Watches => gateway.parse_headers(&parts.headers).and(Err(live::usage())),
        Target::Calls => {
            gateway.parse_headers(&parts.headers).and(Err(call_stream::wrong_media_type()))
        }
        // These futures are large. Without a box, every request would move their bytes.
        Target::Subscription(route) => {
            Box::pin(subscriptions::handle(gateway, request, route)).await
        }
        Target::Message(route) => Box::pin(messages::handle(gateway, request, route)).await,
        Target::Receive => Box::pin(messages::receive(gateway, request)).await,
        Target::ReadEvents => Box::pin(messages::read_events(gateway, request)).await,
        Target::Consumer(route) => Box::pin(consumers::handle(gateway, request, route)).await,
        Target::Admin => Box::pin(admin::handle(gateway, request)).await,
        Target::Spec(method) => Box::pin(specs::handle_http(gateway, request, method)).await,
    };
    let operation = match target {
        Target::Method { id, .. } => gateway.schema().info(id).name,
        Target::Index
        | Target::Live
        | Target::Traces
        | Target::Ready
        | Target::CreateTenant
        | Target::Usage
        | Target::ChangeQuota
        | Target::RequestOutcome
        | Target::Events
        | Target::Watches
        | Target::Calls
        | Target::Subscription(_)
        | Target::Message(_)
        | Target::Receive
        | Target::ReadEvents
        | Target::Consumer(_)
        | Target::Admin
        | Target::Spec(_) => template,
    };
    result.unwrap_or_else(|problem| gateway.local_reply(operation, Err(problem)))
}

fn route_problem(gateway: &Gateway, parts: &Parts, error: RouteError) -> Box<Problem> {
    let path = parts.uri.path();
    match error {
        RouteError::InvalidUtf8 { variable } => Problem::invalid(format!(
            "path variable {variable}: the value is not UTF-8 after percent-decoding"
        )),
        RouteError::MethodNotAllowed { allow } => Problem::method_not_allowed(
            format!("{} does not support {}; use {allow}", shown(path), parts.method),
            allow,
        ),
        RouteError::UnknownPath { closest } => {
            let is_grpc = path
                .strip_prefix('/')
                .and_then(|path| path.strip_prefix(gateway.schema().service))
                .is_some_and(|rest| rest.starts_with('/'));
            let hint = if is_grpc {
                "this is a gRPC method: use HTTP/2 and content-type application/grpc".to_owned()
            } else {
                format!("the closest route is {closest}; GET / lists all routes")
            };
            Problem::new(Code::NotFound, format!("no route matches this path; {hint}"))
        }
    }
}
