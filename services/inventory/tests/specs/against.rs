//! Runs the specs on other implementations: one in Python, and this service over HTTP.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use onebox_harness::http::{Connection, Request};
use onebox_harness::{Log, Process, Signal};
use serde_json::Value;
use tempfile::TempDir;
use test_harness::Server;

use crate::binary::{inventory, stdout};

/// An implementation in a process that is killed at the end of the test.
struct Remote {
    _python: Option<Process>,
    _node: Option<(Server, TempDir)>,
    address: SocketAddr,
}

impl Remote {
    fn python(arguments: &[&str]) -> Remote {
        let mut command = Command::new("python3");
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/conformance/second.py"));
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::start(&mut command, Signal::KILL).unwrap();
        let line = Log::follow(process.stdout.take().unwrap()).await_line("listening on ").unwrap();
        let address = line.trim_start_matches("listening on ").parse().unwrap();
        Remote { _python: Some(process), _node: None, address }
    }

    fn own(arguments: &[&str]) -> Remote {
        let data = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_inventory"));
        command
            .args(["serve", "--dev", "--listen", "127.0.0.1:0", "--data"])
            .arg(data.path().join("data"));
        command.args(arguments).env("ONEBOX_SEGMENT_BYTES", "67108864");
        let node = Server::run(command);
        Remote { address: node.address(), _python: None, _node: Some((node, data)) }
    }

    fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Sends an HTTP request. Returns the status and the body.
    fn post(&self, path: &str, body: &str) -> (u16, Value) {
        let reply =
            Connection::open(self.address).unwrap().request(&Request::post_text(path, body));
        (reply.status, reply.json())
    }
}

#[test]
fn a_second_implementation_passes_the_same_specs() {
    let second = Remote::python(&[]);
    let output = inventory(&["spec", "--against", &second.url(), "UpdateStock", "can be reserved"]);
    let stdout = stdout(&output);
    assert!(output.status.success(), "{stdout}{}", String::from_utf8_lossy(&output.stderr));
    let passed: usize = stdout.lines().last().unwrap().split(' ').next().unwrap().parse().unwrap();
    assert!(passed >= 25, "{stdout}");
}

#[test]
fn specs_detect_a_mistake_in_a_second_implementation() {
    let second = Remote::python(&["--broken"]);
    let output = inventory(&["spec", "--against", &second.url(), crate::binary::EXAMPLE_SPEC]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        stdout(&output).contains("response.on_hand: expected 12, got 13\n"),
        "{}",
        stdout(&output)
    );
    let output = inventory(&["spec", "--against", &second.url(), "AddProducts"]);
    assert!(
        stdout(&output).contains("UNIMPLEMENTED"),
        "the missing method is reported: {}",
        stdout(&output)
    );
}

#[test]
fn this_implementation_passes_the_specs_over_http() {
    let own = Remote::own(&["--specs"]);
    let output = inventory(&["spec", "--against", &own.url()]);
    assert!(output.status.success(), "{}", stdout(&output));
    let given = r#"{"@type": "type.googleapis.com/inventory.v1.ProductAdded", "product": "7", "sku": "GPU"}"#;
    let when =
        r#"{"@type": "type.googleapis.com/inventory.v1.AddProductsRequest", "skus": ["CPU"]}"#;
    let (status, ran) =
        own.post("/onebox/v1/specs:run", &format!(r#"{{"given": [{given}], "when": {when}}}"#));
    assert_eq!(
        (status, &ran["response"]["products"][0], &ran["events"][0]["product"]),
        (200, &Value::from("8"), &Value::from("8"))
    );
    let (_, ran) = own.post(
        "/onebox/v1/specs:run",
        &format!(r#"{{"given": [{given}], "when": {when}, "nextId": "100"}}"#),
    );
    assert_eq!(ran["events"][0]["product"], "100");
    let again = when.replace("CPU", "GPU");
    let (status, ran) =
        own.post("/onebox/v1/specs:run", &format!(r#"{{"given": [{given}], "when": {again}}}"#));
    assert_eq!(
        (status, ran["status"]["code"].as_u64(), ran["status"]["details"][0]["sku"].as_str()),
        (200, Some(6), Some("GPU"))
    );
    // The specs did not change the data of the node.
    let (status, _) = own.post("/v1/locations/7/stock", r#"{"product": "7", "change": "1"}"#);
    assert_eq!(status, 404);
    let (_, added) = own.post("/v1/products", r#"{"skus": ["GPU"]}"#);
    assert_eq!(added["products"][0], "1");
}

#[test]
fn an_invalid_spec_is_rejected_with_the_position_of_the_error() {
    let own = Remote::own(&["--specs"]);
    let refused = |body: &str, expected: &str| {
        let (status, response) = own.post("/onebox/v1/specs:run", body);
        assert_eq!(status, 400, "{response}");
        assert!(response.to_string().contains(expected), "{response} does not contain {expected}");
    };
    let when = r#""when": {"@type": "type.googleapis.com/inventory.v1.CancelRequest"}"#;
    refused("{", "EOF");
    refused("{}", "the request to run is missing");
    refused(
        r#"{"when": {"@type": "type.googleapis.com/inventory.v1.Cancelled"}}"#,
        "is not the request of a method",
    );
    refused(r#"{"when": {"@type": "type.googleapis.com/inventory.v1.Nothing"}}"#, "Nothing");
    refused(r#"{"whenever": 1}"#, "whenever");
    refused(
        &format!(
            r#"{{"given": [{{"@type": "type.googleapis.com/inventory.v1.Location"}}], {when}}}"#
        ),
        "given[0]",
    );
    let nowhere = r#"{"@type": "type.googleapis.com/inventory.v1.StockUpdated", "location": "9", "change": "1"}"#;
    refused(&format!(r#"{{"given": [{nowhere}], {when}}}"#), "location 9 does not exist");
    refused(&format!(r#"{{"nextId": "0", {when}}}"#), "ids start at 1");
    refused(&format!(r#"{{"at": "1900-01-01T00:00:00Z", {when}}}"#), "before 1970");
    // An invalid spec does not affect the next one.
    let output = inventory(&["spec", "--against", &own.url(), "cancel"]);
    assert!(output.status.success(), "{}", stdout(&output));
}

#[test]
fn a_node_runs_specs_only_with_the_option_specs() {
    let own = Remote::own(&[]);
    let (status, _) = own.post("/onebox/v1/specs:run", "{}");
    assert_eq!(status, 404);
    let output = inventory(&["spec", "--against", &own.url(), "cancel"]);
    assert!(!output.status.success());
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(errors.contains("404"), "{errors}");
    let output = inventory(&["spec", "--against", "http://127.0.0.1:1", "cancel"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot be reached"), "{output:?}");
    let output = inventory(&["spec", "--against", "https://127.0.0.1:1", "cancel"]);
    assert!(String::from_utf8_lossy(&output.stderr).contains("only http://"), "{output:?}");
}
