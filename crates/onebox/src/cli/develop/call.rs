//! `call`: sends requests to a running service.

pub(crate) mod stream;

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::Settings;
use onebox_service::{MethodId, Schema};
use onebox_spec::{Catalogue, catalogue};
use prost_reflect::DynamicMessage;

use crate::cli::http_client::{Codec, HttpClient};
use crate::cli::terminal::print;

/// The time for the first connection, before a warning.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) fn command() -> Command {
    Command::new("call")
        .about("Sends a request to a running service, or all requests of a file")
        .arg(
            Arg::new("method")
                .value_name("METHOD")
                .required_unless_present_any(["file", "stream"])
                .help("Name of the method, as `schema` prints it"),
        )
        .arg(Arg::new("request").value_name("JSON").default_value("{}").help("The request"))
        .arg(
            Arg::new("file")
                .long("file")
                .value_name("FILE")
                .value_parser(value_parser!(PathBuf))
                .conflicts_with("method")
                .help(
                    "File with a method and a request on each line; a line that took effect \
                     earlier has no effect when the file is sent again",
                ),
        )
        .arg(
            Arg::new("stream")
                .long("stream")
                .action(ArgAction::SetTrue)
                .conflicts_with_all(["method", "file", "key"])
                .help("Sends the lines of standard input in batches; the format is that of --file"),
        )
        .args(connection_arguments())
        .arg(
            Arg::new("key").long("key").value_name("KEY").conflicts_with("file").help(
                "Idempotency key: a second request with the same key returns the first response",
            ),
        )
}

/// The options of commands that use the HTTP API.
pub(crate) fn connection_arguments() -> [Arg; 3] {
    [
        Arg::new("at")
            .long("at")
            .value_name("ADDR")
            .help("Address or URL of a node for clients [default: the setting listen]"),
        Arg::new("tenant").long("tenant").value_name("NAME").help("The tenant"),
        Arg::new("token")
            .long("token")
            .value_name("TOKEN")
            .env("ONEBOX_TOKEN")
            .hide_env_values(true)
            .help("API key or JWT"),
    ]
}

const SERVICE: &str = "service-on-port";

/// Returns a client for the node that `--at` or the setting `listen` names.
pub(crate) fn client_of(settings: &Settings, arguments: &ArgMatches) -> Result<HttpClient, String> {
    let at = arguments.get_one::<String>("at").cloned().unwrap_or(settings.listen.to_string());
    let client = client_at(settings, &at)?;
    // Any other host may name the service itself, and a proxy may need it.
    let is_anonymous = at.parse::<SocketAddr>().is_ok() || at.starts_with("localhost:");
    Ok(match arguments.try_get_one::<String>(SERVICE) {
        Ok(Some(service)) if is_anonymous => client.of_service(service),
        _ => client,
    })
}

/// Returns the hidden argument with which the commands of a service select it on a shared port.
pub(crate) fn service_argument(service: &'static str) -> Arg {
    Arg::new(SERVICE).long(SERVICE).default_value(service).global(true).hide(true)
}

/// Returns a client for the node with this address or URL.
pub(crate) fn client_at(settings: &Settings, at: &str) -> Result<HttpClient, String> {
    let default = if settings.gateway.tls_certificate.is_empty() { "http" } else { "https" };
    let at = at.trim_end_matches('/');
    let (scheme, host) = at.split_once("://").unwrap_or((default, at));
    let addresses = host.to_socket_addrs().ok().filter(|_| ["http", "https"].contains(&scheme));
    let addresses = addresses.ok_or_else(|| {
        format!(
            "--at {at:?} is not a known address like 127.0.0.1:8080 or https://shop.example:443"
        )
    })?;
    warn_if_unreachable(host, addresses);
    Ok(HttpClient::of_urls(Arc::new([format!("{scheme}://{host}")])))
}

/// Prints a warning if nothing listens on the address, because the client retries for a long time.
fn warn_if_unreachable(address: &str, resolved: impl Iterator<Item = SocketAddr>) {
    let attempts = resolved.map(|address| TcpStream::connect_timeout(&address, CONNECT_TIME_MAX));
    if let Some(Err(error)) = attempts.reduce(Result::or) {
        eprintln!(
            "cannot connect to {address}: {error}; retrying for 30 seconds. Is the service running? \
             `--at` selects another address"
        );
    }
}

/// A request with its idempotency key.
struct Request<'r> {
    method: &'r str,
    json: &'r str,
    key: String,
}

pub(crate) fn run(
    schema: &'static Schema,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let given = |name: &str| arguments.get_one::<String>(name).map(String::as_str);
    let file = arguments.get_one::<PathBuf>("file");
    let text = file.map(|path| {
        fs::read_to_string(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
    });
    let text = text.transpose()?.unwrap_or_default();
    let requests = match given("method") {
        Some(method) => {
            let json = given("request").expect("it has a default");
            let key =
                given("key").map_or_else(|| format!("call-{:?}", SystemTime::now()), str::to_owned);
            vec![Request { method, json, key }]
        }
        None => requests_of(&text),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    let client = client_of(settings, arguments)?;
    let (codec, catalogue) = (Codec::new(schema), Catalogue::new(schema));
    if arguments.get_flag("stream") {
        return super::call::stream::run(|mut request| {
            request.tenant = given("tenant").map(str::to_owned);
            request.token = given("token").map(str::to_owned);
            Ok(runtime.block_on(client.send(&request, None, &mut 0))?.body)
        });
    }
    for Request { method, json, key } in requests {
        let id = find(schema, method)?;
        let mut request = codec.request(id, &encode(&catalogue, id, json)?)?;
        request.tenant = given("tenant").map(str::to_owned);
        request.token = given("token").map(str::to_owned);
        let key = (!schema.info(id).read_only).then_some(&*key);
        let response = runtime.block_on(client.send(&request, key, &mut 0))?;
        print(&format!("{}\n", String::from_utf8_lossy(&response.body)))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads the requests of a file. The key of a request depends on its line and its content.
fn requests_of<'t>(text: &'t str) -> Vec<Request<'t>> {
    let lines = (1..).zip(text.lines().map(str::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let request = |(number, line): (u32, &'t str)| {
        let (method, json) = line.split_once(char::is_whitespace).unwrap_or((line, "{}"));
        let mut hash = DefaultHasher::new();
        line.hash(&mut hash);
        Request { method, json, key: format!("line-{number}-{:016x}", hash.finish()) }
    };
    lines.map(request).collect()
}

fn find(schema: &Schema, method: &str) -> Result<MethodId, String> {
    schema.method(method).ok_or_else(|| {
        let names: Vec<&str> = schema.methods.iter().map(|method| method.name).collect();
        format!("there is no method {method:?}; the methods are {}", names.join(", "))
    })
}

fn encode(catalogue: &Catalogue, method: MethodId, json: &str) -> Result<Vec<u8>, String> {
    let mut json = serde_json::Deserializer::from_str(json);
    let name = catalogue.schema.info(method).name;
    let message = DynamicMessage::deserialize(catalogue.request(method), &mut json);
    let message = message.and_then(|message| json.end().map(|()| message));
    let message = message.map_err(|error| format!("the request of {name} is invalid: {error}"))?;
    Ok(catalogue::encode(&message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_a_line_depends_on_its_number_and_content() {
        let text =
            "# comment\n\nAddItem {\"name\": \"a b\"}\nAddItem {\"name\": \"a b\"}\nListItems\n";
        let requests = requests_of(text);
        let parts: Vec<(&str, &str)> = requests.iter().map(|r| (r.method, r.json)).collect();
        let item = ("AddItem", r#"{"name": "a b"}"#);
        assert_eq!(parts, [item, item, ("ListItems", "{}")]);
        assert_ne!(requests[0].key, requests[1].key);
        assert_eq!(requests[0].key, requests_of(text)[0].key);
        assert_ne!(requests[0].key, requests_of(&text.replace("a b", "c"))[0].key);
    }
}
