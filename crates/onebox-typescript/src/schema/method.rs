//! A method of a loaded schema, and the conversions of its requests and responses.

use std::borrow::Cow;

use onebox_schema::model::workflows::RunFields;
use onebox_schema::model::{self, Model};
use onebox_service::webhook::WebhookInfo;
use onebox_service::{BadRequest, MethodInfo, MethodLimits, Route, Verb};

use super::declared::Declared;
use super::leak;
use super::prepared::Prepared;
use crate::message::shape::{Shape, ShapeRef, Shapes};
use crate::message::{Message, Value};

pub(crate) struct Method {
    /// The names of the method and of its request in the schema.
    pub(crate) name: String,
    pub(crate) request_name: String,
    pub(crate) request: ShapeRef,
    pub(crate) response: ShapeRef,
    pub(crate) body: Body,
    pub(crate) prepared: Option<Prepared>,
    pub(crate) webhook: Option<&'static WebhookInfo>,
    /// The position of the method that reads the run in the response.
    pub(crate) query_of_runs: Option<usize>,
    /// A followed event is already committed, so no rule rejects it.
    has_rules: bool,
    has_json_numbers: bool,
}

/// The implementation of a method.
pub(crate) enum Body {
    Feature,
    Query,
    Workflow { output: ShapeRef, fields: [u32; 5] },
    GetRun { workflow: usize, fields: [u32; 5] },
    Declared(Declared),
    Sql,
}

impl Method {
    pub(super) fn new(model: &Model, method: &model::Method, shapes: &mut Shapes) -> Method {
        let (descriptor, of_runs) = (&method.descriptor, method.workflow_of_runs());
        let workflow = model.methods.iter().position(|it| it.descriptor.name() == of_runs);
        let body = match (RunFields::of(&descriptor.output()), workflow) {
            (Some(run), Some(workflow)) => Body::GetRun { workflow, fields: run.numbers },
            (Some(run), None) if method.is_workflow() => {
                Body::Workflow { output: shapes.of(&run.output), fields: run.numbers }
            }
            _ if !method.read_only => Body::Feature,
            _ if method.is_sql() => Body::Sql,
            _ => Declared::of(model, method, shapes).map_or(Body::Query, Body::Declared),
        };
        let reads_runs = |it: &model::Method| match workflow {
            Some(_) => it.descriptor == *descriptor,
            None => it.workflow_of_runs() == descriptor.name(),
        };
        Method {
            name: descriptor.name().to_owned(),
            request_name: descriptor.input().full_name().to_owned(),
            request: shapes.of(&descriptor.input()),
            response: shapes.of(&descriptor.output()),
            body,
            prepared: Prepared::of(&descriptor.input(), shapes),
            webhook: method.webhook().as_ref().map(super::webhook::info),
            query_of_runs: model.methods.iter().position(reads_runs),
            has_rules: method.follows.is_none(),
            has_json_numbers: model.json_numbers,
        }
    }

    /// Returns the function of a script that implements the method.
    pub(crate) fn role(&self) -> &'static str {
        match self.body {
            Body::Feature => "feature",
            Body::Query => "query",
            Body::Workflow { .. } => "workflow",
            Body::GetRun { .. } | Body::Declared(_) | Body::Sql => "declared",
        }
    }

    pub(crate) fn request_from_json(
        &self,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        self.checked(&self.request.parse(body, variables)?)
    }

    pub(crate) fn request_from_binary(&self, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        let invalid = |problem| BadRequest { problem, ..BadRequest::default() };
        self.checked(&self.request.decode(body).map_err(invalid)?)
    }

    pub(crate) fn check_times(&self, request: &[u8]) -> Result<(), BadRequest> {
        self.request.decode(request).map_or(Ok(()), |request| self.request.check_times(&request))
    }

    pub(crate) fn response_to_json(&self, response: &[u8]) -> Result<Vec<u8>, String> {
        self.response.to_json(response, self.has_json_numbers)
    }

    fn checked(&self, request: &Message) -> Result<Vec<u8>, BadRequest> {
        if self.has_rules {
            self.request.check_rules(request)?;
        }
        Ok(self.request.encode(request))
    }
}

/// Removes the secret fields. Bytes that cannot be decoded may contain secrets, too.
pub(crate) fn redact<'b>(shape: &Shape, bytes: &'b [u8]) -> Cow<'b, [u8]> {
    if !shape.has_secrets {
        return Cow::Borrowed(bytes);
    }
    let mut message = Value::Message(shape.decode(bytes).unwrap_or_default());
    shape.clear_secrets(&mut message);
    Cow::Owned(shape.encode(message.fields()))
}

/// Describes a method of the model with the public names.
pub(super) fn info(method: &model::Method) -> MethodInfo {
    let route = |route: &model::Route| {
        let verb = match route.verb {
            model::Verb::Get => Verb::Get,
            model::Verb::Post => Verb::Post,
            model::Verb::Put => Verb::Put,
            model::Verb::Patch => Verb::Patch,
            model::Verb::Delete => Verb::Delete,
        };
        Route { verb, path: leak(&route.path), body: route.body }
    };
    let (limits, default) = (&method.limits, MethodLimits::DEFAULT);
    MethodInfo {
        name: leak(method.descriptor.name()),
        read_only: method.read_only,
        allow: Vec::from_iter(method.allow.iter().map(|role| leak(role))).leak(),
        is_public: method.is_public,
        routes: Vec::from_iter(method.routes.iter().map(route)).leak(),
        request: leak(method.descriptor.input().full_name()),
        response: leak(method.descriptor.output().full_name()),
        limits: Box::leak(Box::new(MethodLimits {
            rows_read: limits.rows_read.unwrap_or(default.rows_read),
            rows_scanned: limits.rows_scanned.unwrap_or(default.rows_scanned),
            rows_written: limits.rows_written.unwrap_or(default.rows_written),
            bytes: limits.bytes.unwrap_or(default.bytes),
            events: limits.events.unwrap_or(default.events),
            ..default
        })),
        function: None,
    }
}

impl Method {
    /// Returns the result of a workflow.
    pub(crate) fn output(&self) -> Option<&crate::message::shape::Shape> {
        if let Body::Workflow { output, .. } = &self.body { Some(output) } else { None }
    }
}
