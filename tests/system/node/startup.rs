//! A start that must fail reports the reason and exits with code 1. The help lists every setting.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Output;

use test_harness::{Server, TestFolder, file_names};

use crate::setup::client::Request;
use crate::setup::server::{InventoryServer, command};

#[test]
fn a_command_sends_the_token_of_its_variable() {
    let folder = TestFolder::new("token-variable");
    let server = Server::start(&folder.join("data"), &[]);
    let called = command(&[("ONEBOX_TOKEN", "ob_1_2")])
        .args(["call", "ListReports", "--at", &server.address().to_string()])
        .output()
        .expect("the binary can be started");
    let error = String::from_utf8_lossy(&called.stderr);
    assert!(error.contains("the API key is unknown"), "{error}");
}

#[test]
fn a_second_process_on_the_same_data_is_rejected() {
    let folder = TestFolder::new("holder");
    let data = folder.join("data");
    let server = Server::start(&data, &[]);
    let (code, words) = Server::spawn(&data, "127.0.0.1:0", &[]).exit();
    assert_eq!(code, Some(1), "{words}");
    for named in [
        data.to_string_lossy().as_ref(),
        &format!("process {} ", server.pid()),
        &server.address().to_string(),
    ] {
        assert!(words.contains(named), "{named:?} is not named: {words}");
    }
    assert_eq!(server.connect().request(&Request::get("/health/live")).status, 200);
    server.stop();
    // The lock disappears with the process that held it.
    Server::start(&data, &[]).stop();
}

#[test]
fn a_busy_port_is_reported() {
    let folder = TestFolder::new("port");
    let holder = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = holder.local_addr().expect("a listener has an address").to_string();
    let (code, words) = Server::spawn(&folder.join("data"), &address, &[]).exit();
    assert_eq!(code, Some(1), "{words}");
    assert!(words.contains(&address) && words.contains("--listen"), "{words}");
    assert_eq!(
        file_names(&folder.join("data/log")),
        [""; 0],
        "a node that cannot listen writes no log"
    );
}

#[test]
fn invalid_settings_are_reported() {
    let folder = TestFolder::new("settings");
    let data = folder.join("data");
    let file = folder.join("settings.toml");
    let file_name = file.to_string_lossy().into_owned();
    check(&data, &[("ONEBOX_COLOUR", "red")], None, &["ONEBOX_COLOUR", "--help"]);
    check(&data, &[("ONEBOX_QUERY_THREADS", "many")], None, &["query_threads"]);
    check(&data, &[("ONEBOX_SEGMENT_BYTES", "100")], None, &["segment_bytes", "100"]);
    check(&data, &[("ONEBOX_LOG_FORMAT", "runes")], None, &["log_format", "runes"]);
    check(&data, &[("ONEBOX_LOG_LEVEL", "a=b=c")], None, &["log_level"]);
    check(&data, &[("ONEBOX_GATEWAY_CALLS_IN_FLIGHT_MAX", "0")], None, &["calls_in_flight_max"]);
    check(&data, &[("ONEBOX_SETTINGS", &file_name)], None, &[&file_name]);
    check(&data, &[], Some("colour = \"red\""), &["colour"]);
    check(&data, &[], Some("[gateway]\nconections_max = 5"), &["conections_max"]);
    check(&data, &[], Some("disk_free_min = \"much\""), &["disk_free_min"]);
    check(&data, &[], Some("listen = ["), &["settings.toml", "line 1"]);
    check(
        &data,
        &[("ONEBOX_DISK_FREE_MIN", "plenty")],
        Some("disk_free_min = 5"),
        &["disk_free_min"],
    );
    assert!(!data.exists(), "a start with bad settings makes no data directory");
}

/// Checks that a start with these settings fails, and that the error contains `words`.
fn check(data: &Path, variables: &[(&str, &str)], toml: Option<&str>, words: &[&str]) {
    let mut command = command(variables);
    command.arg("serve").arg("--data").arg(data).args(["--listen", "127.0.0.1:0"]);
    let file = data.with_file_name("settings.toml");
    if let Some(toml) = toml {
        fs::write(&file, toml).expect("the settings file can be written");
        command.arg("--settings").arg(&file);
    }
    let output = command.output().expect("the binary can be started");
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{variables:?} {toml:?}: {said}");
    for word in words {
        assert!(said.contains(word), "{variables:?} {toml:?}: {word:?} is not named: {said}");
    }
    if toml.is_some() {
        fs::remove_file(&file).expect("the settings file exists");
    }
}

#[test]
fn environment_variables_override_the_settings_file() {
    let folder = TestFolder::new("file");
    let (file, data) = (folder.join("settings.toml"), folder.join("data"));
    fs::write(&file, "[gateway]\nbody_bytes_max = 100\n")
        .expect("the settings file can be written");
    let file = file.to_string_lossy().into_owned();
    let status = |settings: &[(&str, &str)]| {
        let server = Server::start(&data, settings);
        let status = server
            .connect()
            .request(&Request::post_text(
                "/v1/products",
                format!("{{\"skus\":[]}}{}", " ".repeat(200)),
            ))
            .status;
        server.stop();
        status
    };
    assert_eq!(status(&[("ONEBOX_SETTINGS", &file)]), 413);
    assert_eq!(
        status(&[("ONEBOX_SETTINGS", &file), ("ONEBOX_GATEWAY_BODY_BYTES_MAX", "1000")]),
        400
    );
}

#[test]
fn help_lists_every_setting() {
    let Output { status, stdout, .. } =
        command(&[]).args(["serve", "--help"]).output().expect("the binary can be started");
    let help = String::from_utf8_lossy(&stdout);
    assert_eq!(status.code(), Some(0), "{help}");
    let settings = help.split_once("Settings").map_or("", |(_, settings)| settings);
    for name in SETTINGS {
        assert!(
            settings.lines().any(|line| line.trim_start().split(' ').next() == Some(name)),
            "serve --help does not list {name}:\n{help}"
        );
    }
}

#[test]
fn an_invalid_command_line_exits_with_code_2() {
    for arguments in [&["serv"][..], &["serve", "--colour", "red"], &[]] {
        let output = command(&[]).args(arguments).output().expect("the binary can be started");
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
    }
}

/// The names of all settings. Operators depend on them, so they must not change. Add new settings
/// here.
const SETTINGS: [&str; 64] = [
    "services",
    "service_tokens",
    "endpoints",
    "endpoint_tokens",
    "endpoint_headers",
    "endpoint_oauth",
    "use_proxy",
    "endpoint_timeouts",
    "endpoint_concurrency",
    "webhook_timeout_ms",
    "trace_slow_ms",
    "otlp_endpoint",
    "otlp_headers",
    "ack_policy",
    "durability",
    "chaos",
    "gateway.responses_in_flight_bytes_max",
    "data",
    "listen",
    "log_format",
    "log_level",
    "network_threads",
    "query_threads",
    "prepare_threads",
    "gateway.oidc_client_id",
    "gateway.oidc_scope",
    "segment_bytes",
    "cache_bytes",
    "cache_percent",
    "flush_bytes",
    "dirty_bytes_max",
    "log_replay_bytes_max",
    "disk_free_min",
    "keyring",
    "master_key",
    "archive",
    "archive_interval_ms",
    "archive_checkpoint_bytes",
    "archive_samples",
    "history_bytes",
    "queue_requests_max",
    "queue_bytes_max",
    "tenants_max",
    "idempotency_keys_max",
    "idempotency_retention_seconds",
    "gateway.body_bytes_max",
    "gateway.bodies_in_flight_bytes_max",
    "gateway.calls_in_flight_max",
    "gateway.connections_max",
    "gateway.streams_per_connection_max",
    "gateway.request_timeout_default_ms",
    "gateway.request_timeout_max_ms",
    "gateway.connection_idle_ms_max",
    "gateway.drain_ms_max",
    "kafka.brokers",
    "kafka.tls",
    "kafka.tls_authority",
    "kafka.tls_certificate",
    "kafka.tls_key",
    "kafka.sasl_mechanism",
    "kafka.sasl_username",
    "kafka.sasl_password",
    "kafka.compression",
    "kafka.open_transaction_ms_max",
];
