//! `call`: sends requests to a running service.

mod file;
mod request;
mod stream;
mod wait;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::SystemTime;

use onebox_api::http_client::Codec;
use onebox_service::personal::PersonalFields;
use onebox_service::{MethodId, Schema, Service};

use self::request::Request;
use super::row_calls::ImportName;
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::print;
use crate::values;

/// The exit code of shells after Ctrl-C.
pub(super) const INTERRUPTED: u8 = 130;
/// The log must contain no hash of a secret, so an import cannot notice that one has changed.
pub(super) const SECRETS_WARNING: &str =
    "an import does not compare secret fields; to send a changed secret, use a new --name";

/// Without its personal fields, a row would often equal the row of another person.
pub(super) const PERSONAL_WARNING: &str = "warning: the log keeps a hash of each row, which confirms \
    a guess of its personal fields even after an erasure; use `import --key` with a column that is \
    not personal";

/// Sends requests to a running service
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Name of the method, as `schema` prints it
    #[arg(required_unless_present_any = ["file", "stream"])]
    method: Option<String>,
    /// The request
    #[arg(value_name = "JSON", default_value = "{}")]
    request: String,
    /// File with a method and a request on each line; lines that write need --name
    #[arg(long, conflicts_with = "method", value_parser = values::path())]
    file: Option<PathBuf>,
    /// Sends the lines of standard input in batches; the format is that of --file
    #[arg(long, conflicts_with_all = ["method", "file"])]
    stream: bool,
    #[command(flatten)]
    target: TenantTarget,
    /// Idempotency key: a second request with the same key returns the first response; for --file
    /// and --stream, the beginning of the keys of all lines
    #[arg(long)]
    key: Option<String>,
    /// Name of an import, within which each line of --file or --stream takes effect once, without a
    /// time limit
    #[arg(long, conflicts_with = "method")]
    name: Option<String>,
    /// Waits for the end of a workflow's run; exits with 1 if the run has failed
    #[arg(long, conflicts_with_all = ["file", "stream"])]
    wait: bool,
}

/// A valid call.
struct Call {
    request: Request,
    is_write: bool,
    /// The canonical request without its secret fields.
    content: Vec<u8>,
    has_secrets: bool,
    is_personal: bool,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, codec) = (&*context.service, Codec::new(context.schema()));
    let (key, connect) = (arguments.key.as_deref(), || AdminApi::new(context, &arguments.target));
    if let Some(path) = &arguments.file {
        let parse = |method: &str, json: &str| parse(service, &codec, method, json);
        let calls = file::read(path, (key, arguments.name.as_deref()), parse)?;
        if calls.depends_on_line_numbers() {
            return Err(file::advise_name(path));
        }
        return calls.send(&connect()?);
    }
    let Some(method) = &arguments.method else {
        if key.is_some() && arguments.name.is_some() {
            return Err("--key has no effect on a stream with --name; remove it".to_owned());
        }
        let name = arguments.name.as_deref().map(ImportName::new).transpose()?;
        let import = name.map(|name| stream::Import::new(name, Arc::clone(&context.service)));
        let api = connect()?;
        return stream::run(key, import, move |request| api.exchange(request, None));
    };
    let Call { request, is_write, .. } = parse(service, &codec, method, &arguments.request)?;
    let key = key.map_or_else(|| format!("call-{:?}", SystemTime::now()), str::to_owned);
    if arguments.wait {
        let (query, api) = (wait::query_of(service, method)?, connect()?.awaiting_runs());
        let response = request.send(&api, is_write.then_some(&key))?.body;
        return wait::until_done((service, &codec), &api, query, response);
    }
    print_response(&request.send(&connect()?, is_write.then_some(&key))?.body)?;
    Ok(ExitCode::SUCCESS)
}

/// Parses a request as the gateway does.
fn parse(service: &dyn Service, codec: &Codec, method: &str, json: &str) -> Result<Call, String> {
    let schema = service.schema();
    if method.starts_with('{') {
        return Err("a call begins with its method: METHOD JSON".to_owned());
    }
    let id = find_method(schema, method)?;
    if service.webhook(id).is_some() {
        return Err(format!("{method} accepts only signed requests; use `webhook send`"));
    }
    let encoded = service.request_from_json(id, json.as_bytes(), &[]).map_err(|mut bad| {
        // In a request of one line, the field is enough.
        bad.at = bad.at.filter(|_| json.contains('\n') || bad.field.is_empty());
        format!("the request of {method} is invalid: {bad}{}", onebox_input::text::look_alike(json))
    })?;
    let content = service.redact_request(id, &encoded).into_owned();
    Ok(Call {
        request: match schema.info(id).routes {
            [] => Request::without_route(method, json),
            [..] => Request::Route(codec.request(id, &encoded)?),
        },
        is_write: !schema.info(id).read_only,
        has_secrets: content != encoded,
        is_personal: has_personal_fields(service, id),
        content,
    })
}

pub(super) fn has_personal_fields(service: &dyn Service, method: MethodId) -> bool {
    let schema = service.schema();
    PersonalFields::of(schema).is_some_and(|fields| fields.has(schema.info(method).request))
}

pub(super) fn find_method(schema: &Schema, method: &str) -> Result<MethodId, String> {
    schema.method(method).ok_or_else(|| {
        let names: Vec<&str> = schema.methods.iter().map(|method| method.name).collect();
        format!("there is no method {method:?}; the methods are {}", names.join(", "))
    })
}

/// Returns the method and the request of a line, or `None` for an empty line or a comment.
fn split_line(line: &str) -> Option<(&str, &str)> {
    let line = onebox_input::text::text_without_mark(line).trim();
    let is_call = !line.is_empty() && !line.starts_with('#');
    is_call.then(|| line.split_once(char::is_whitespace).unwrap_or((line, "{}")))
}

fn print_response(body: &[u8]) -> Result<(), String> {
    print(&format!("{}\n", String::from_utf8_lossy(body)))
}
