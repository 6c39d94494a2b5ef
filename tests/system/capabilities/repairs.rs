//! `repair` with a file, for a service in Rust.

use std::fs;

use serde_json::{Value, json};
use test_harness::{Server, succeed};

use super::erasure::Site;
use crate::setup::client::{Request, text};

fn renamed(sku: &str) -> String {
    json!({ "type": "ProductAdded", "data": { "product": 1, "sku": sku } }).to_string()
}

#[test]
fn a_repair_takes_effect_once_and_as_previewed_and_reaches_the_readers() {
    let site = Site::new("repair-once");
    let archive = format!("file://{}", site.path("archive"));
    let mut command = site.command("a", "serve --listen 127.0.0.1:0");
    command.env("ONEBOX_ARCHIVE", &archive).env("ONEBOX_PARTITIONS", "2");
    let node = Server::run(command).until_ready();
    let mut client = node.connect();
    client
        .succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme", "partition": 0 })));
    let add = Request::post("/v1/products", &json!({ "skus": ["CLOA"] }));
    client.succeed(&add.with("Onebox-Tenant", "acme"));
    let token = site.run("a", "keys create ann --role admin --role events --at data").unwrap();
    let run = |line: &str| {
        site.run("a", &format!("{line} --tenant acme --at data --token {}", token.trim()))
    };
    let plan = || {
        let preview = run("repair fix --reason typo --dry-run --json").unwrap();
        text(&preview.parse::<Value>().unwrap()["plan"]).to_owned()
    };
    let confirm = |plan: &str| run(&format!("repair fix --reason typo --plan {plan}"));

    fs::write(site.path("fix"), renamed("COLA")).unwrap();
    assert!(run("repair fix --reason typo").unwrap_err().contains("nothing was recorded"));
    let of_other_row = plan();
    fs::write(site.path("between"), renamed("COKE")).unwrap();
    let shown = run("repair between --reason race --yes").unwrap();
    let rows =
        "- products {\"id\":\"1\",\"sku\":\"CLOA\"}\n  + products {\"id\":\"1\",\"sku\":\"COKE\"}";
    assert!(shown.contains(rows), "{shown}");
    assert!(confirm(&of_other_row).unwrap_err().contains("differ from the preview"));
    let current = plan();
    fs::write(site.path("fix"), renamed("FANTA")).unwrap();
    assert!(confirm(&current).unwrap_err().contains("differ from the preview"));
    fs::write(site.path("fix"), renamed("COLA")).unwrap();
    let recorded = confirm(&current).unwrap();

    site.run("a", "tenant move acme --to-partition 1 --at data").unwrap();
    assert_eq!(confirm(&current).unwrap(), recorded);
    assert!(run("repair fix --reason again --yes").unwrap().starts_with("nothing to do"));
    assert!(
        run("repair between --name fix --reason x --yes").unwrap_err().contains("other content")
    );
    let list: Value = run("repair --list --json").unwrap().parse().unwrap();
    let newest = ["name", "caller", "reason", "firstEvent"].map(|field| &list[0][field]);
    assert_eq!(json!(newest), json!(["fix", "ann", "typo", 3]));
    assert_eq!(run("events").unwrap().matches("COLA").count(), 1);
    let log = site.run("a", "log --at data").unwrap();
    assert!(
        log.contains(r#"onebox.Repair {"caller":"ann","name":"fix","reason":"typo"}"#),
        "{log}"
    );
    site.run("a", "backup --to @archive --at data").unwrap();
    for verb in ["archive verify", "replay", "archive compact"] {
        succeed(site.command("a", verb).env("ONEBOX_ARCHIVE", &archive));
    }
}

#[test]
fn a_wrong_file_names_its_fault_and_records_nothing() {
    let site = Site::new("repair-files");
    let _node = site.serve("plain", "--data data");
    let run = |content: &[u8], flag: &str| {
        fs::write(site.path("fix"), content).unwrap();
        site.run("plain", &format!("repair fix --reason test --at data {flag}"))
    };
    let valid = renamed("Größe");
    for (second, expected) in [
        (
            valid.replace("ProductAdded", "Added"),
            "event 2 in line 2: the active schema has no event",
        ),
        (valid.replace("sku", "name"), "ProductAdded has product, sku"),
        (valid.replace('1', "1.5"), "field product"),
        (valid.replacen('{', r#"{"tenant":"acme","#, 1), "unknown field `tenant`"),
        (valid.replace(r#""sku""#, r#""product":2,"sku""#), "product occurs twice"),
        (valid.replace('"', "”"), "no plain quote"),
        (valid.replace('1', "2"), "event 2 (ProductAdded): "),
        (renamed("other").replace('1', "99999999"), "far above"),
        (valid.repeat(2_000), "the limit is 2000"),
    ] {
        let error = run(format!("{valid}\n{second}").as_bytes(), "--yes").unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert!(run(b"[]", "--yes").unwrap_err().contains("there are no events"));
    let windows = format!("\u{feff}[\r\n{valid}\r\n]");
    let windows = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    assert!(run(&windows, "--dry-run").unwrap().contains(r#"+ products {"id":"1","sku":"Größe"}"#));
    assert_eq!(site.run("plain", "events --at data").unwrap(), "");
    assert_eq!(site.run("plain", "repair --list --at data").unwrap(), "none\n");
}
