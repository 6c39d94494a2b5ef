//! `GET /onebox/v1/traces`: the traces that the node keeps. See docs/operate/traces.md.

use std::time::Duration;

use http::StatusCode;
use onebox_admin::{ListTraces, Operation, TextFields};
use onebox_service::Code;

use crate::platform_routes::admin::check_input;
use crate::protocols::json::RoutedRequest;
use crate::request::permissions::check_admin;
use crate::request::problem::Problem;
use crate::request::targets::TRACES_PATH;
use crate::state::gateway::{Content, Gateway, Reply};

/// Handles `GET /onebox/v1/traces`.
pub(crate) fn list(gateway: &Gateway, request: &RoutedRequest<'_>) -> Result<Reply, Box<Problem>> {
    check_admin(&gateway.authenticate(&request.parts.headers)?)?;
    check_input(ListTraces::DECLARATION, &request.parts.headers, &TextFields::new())?;
    let query = request.parts.uri.query().unwrap_or("slow_ms=0");
    let slow_ms = query.strip_prefix("slow_ms=").and_then(|digits| digits.parse().ok());
    let slow_ms = slow_ms.ok_or_else(|| {
        Problem::invalid("the only query parameter is slow_ms, a whole number of milliseconds")
    })?;
    let bytes = gateway.backend.traces(Duration::from_millis(slow_ms)).ok_or_else(|| {
        Problem::new(Code::FailedPrecondition, "this node is in no cluster, and keeps no traces")
    })?;
    let content = Content { status: StatusCode::OK, bytes };
    Ok(Reply { replaceable: true, ..gateway.local_reply(TRACES_PATH, Ok(content)) })
}
