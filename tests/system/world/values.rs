//! Times, tokens and text files as people write them, and users' text in a terminal.

use std::fs;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use super::{assert_contains, run, run_at};
use crate::setup::client::Request;
use crate::setup::server::InventoryServer;

/// Returns a text as Notepad, PowerShell 5 and old Macs save it.
pub(super) fn as_editors_save(text: &str) -> [Vec<u8>; 3] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    [windows.into(), utf16, text.replace('\n', "\r").into()]
}

#[test]
fn a_time_needs_its_zone_and_has_the_usual_spellings() {
    let zoneless = "2026-12-26T05:57:12";
    let restore =
        run(&[("TZ", "CET-1")], &["restore", "--from", "file:///none", "--until", zoneless]);
    assert_contains(restore.unwrap_err(), "a time with its zone");
    assert_contains(run(&[], &["replay", "--since", zoneless]).unwrap_err(), "with its zone");
    let folder = TestFolder::new("world-times");
    let server = Server::start(&folder.join("data"), &[]);
    let create = |name, start| run_at(&server, &["subscription", "create", name, "--start", start]);
    create("a", "2020-01-01 10:00:00+02:00").unwrap();
    assert_contains(create("b", zoneless).unwrap_err(), "with its zone");
}

#[test]
fn settings_keys_and_certificates_are_read_as_editors_save_them() {
    let folder = TestFolder::new("world-files");
    let path = |name: &str| folder.join(name).display().to_string();
    let tls = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let settings = format!(
        "log_level = 'info'\nkeyring = '{}'\nmaster_key = 'file:{}'\n[gateway]\n\
         jwt_keys = '{}'\njwt_audience = 7\ntls_certificate = '{}'\ntls_key = '{}'\n",
        path("keyring"),
        path("master"),
        path("jwks"),
        path("pem"),
        path("key"),
    );
    let files = [
        ("onebox.toml", settings),
        ("master", format!("{}=\n", "A".repeat(43))),
        ("jwks", "{\"keys\": []}\n".to_owned()),
        ("pem", tls.cert.pem()),
        ("key", tls.signing_key.serialize_pem()),
    ];
    let settings = [("ONEBOX_SETTINGS", &path("onebox.toml")[..])];
    for way in 0..3 {
        for (name, text) in &files {
            fs::write(path(name), &as_editors_save(text)[way]).unwrap();
        }
        if way == 0 {
            run(&settings, &["keyring", "create"]).unwrap();
        }
        Server::start(&folder.join("data"), &settings).stop();
    }
    fs::write(path("onebox.toml"), b"host = 'a'\n# gr\xf6\xdfe\n").unwrap();
    assert_contains(run(&settings, &["serve"]).unwrap_err(), "onebox.toml: line 2 is not UTF-8");
    fs::write(path("onebox.toml"), "host =\u{a0}'a'\n").unwrap();
    assert_contains(run(&settings, &["serve"]).unwrap_err(), "U+00A0, which is no plain space");
}

#[test]
fn a_file_of_specs_is_read_or_named() {
    let folder = TestFolder::new("world-specs");
    let file = folder.join("own.spec").display().to_string();
    let text = run(&[], &["spec", "--text", "Cancel"]).unwrap();
    for bytes in as_editors_save(&text) {
        fs::write(&file, bytes).unwrap();
        assert_eq!(run(&[], &["spec", "--text", "--from", &file]), Ok(text.clone()));
    }
    fs::write(&file, "").unwrap();
    assert_contains(run(&[], &["spec", "--from", &file]).unwrap_err(), "own.spec contains no spec");
}

#[test]
fn a_token_is_trimmed_or_refused_at_once() {
    let folder = TestFolder::new("world-token");
    let data = folder.join("data").display().to_string();
    let server =
        Server::start(data.as_ref(), &[("ONEBOX_GATEWAY_CORS_ORIGINS", "https://a.example")]);
    server.await_line("requests need a token, because `listen` or gateway.cors_origins");
    let key = run(&[], &["keys", "create", "ann", "--role", "admin", "--at", &data]).unwrap();
    let with = |token: String, verb: &[&str]| {
        run(&[("ONEBOX_TOKEN", &token), ("ONEBOX_URL", &server.url())], verb)
    };
    for verb in [&["call", "ListLocations"][..], &["keys", "list"]] {
        let is_accepted = || with(format!("{}\r", key.trim()), verb).is_ok();
        await_condition("the key is valid", is_accepted);
        let error = with(format!("“{}”", key.trim()), verb).unwrap_err();
        assert!(error.contains("character 1 of the token") && !error.contains("ob_"), "{error}");
    }
}

#[test]
fn flags_take_lists_sizes_and_durations() {
    let folder = TestFolder::new("world-flags");
    let server = Server::start(&folder.join("data"), &[]);
    let create =
        |days| run_at(&server, &["keys", "create", "k", "--role", "clerk, events", "--days", days]);
    assert_contains(create("36h").unwrap_err(), "whole number");
    create("7d").unwrap();
    let keys = run_at(&server, &["keys", "list", "--json"]).unwrap();
    assert_contains(keys.replace(['\n', ' '], ""), r#"["clerk","events"]"#);
    assert_contains(keys, r#""events""#);
    let quota = run_at(&server, &["tenant", "quota", "default", "--bytes", "1.5GB"]).unwrap();
    assert_eq!(
        run_at(&server, &["tenant", "quota", "default", "--bytes", "1500000000"]),
        Ok(quota)
    );
}

#[test]
fn users_text_cannot_control_a_terminal() {
    let folder = TestFolder::new("world-terminal");
    let data = folder.join("data").display().to_string();
    let server = Server::start(data.as_ref(), &[]);
    let request = json!({ "skus": ["a\u{202e}b\u{9b}2J"] });
    server.connect().succeed(&Request::post("/v1/products", &request));
    for output in [
        run_at(&server, &["events"]).unwrap(),
        run_at(&server, &["events", "--json"]).unwrap(),
        run(&[], &["log", "--at", &data]).unwrap(),
        run_at(&server, &["call", "AddProducts", &request.to_string()]).unwrap_err(),
    ] {
        assert_contains(output, r"a\u202eb\u009b2J");
    }
}
