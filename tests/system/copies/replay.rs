//! `replay` reports the changes that `endless_service.rs` plants, and exports requests as specs.

use std::fs;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, command_of};

use crate::access::authentication::output_of;
use crate::node::endless_requests::{ENDLESS_SERVICE, add_product, create_tenant};
use crate::setup::client::{Request, text};
use crate::setup::server::{InventoryServer, example};

/// The archive of a node that has served some requests.
struct Recording {
    folder: TestFolder,
    url: String,
    /// The id and the time of the last event of the default tenant.
    last_event: (String, String),
}

fn record(name: &str, samples: &str) -> Recording {
    let folder = TestFolder::new(name);
    let url = folder.url("archive");
    let settings = [("ONEBOX_ARCHIVE", &url[..]), ("ONEBOX_ARCHIVE_SAMPLES", samples)];
    let server = Server::start(&folder.join("data"), &settings);
    let mut connection = server.connect();
    create_tenant(&mut connection);
    connection.succeed(&add_product("RAM"));
    let mut post = |path: &str, body| connection.request(&Request::post(path, &body)).status == 200;
    assert!(post(
        "/v1/locations",
        json!({ "locations": [{ "name": "Hall" }, { "name": "Yard" }] })
    ));
    assert!(post("/v1/products", json!({ "skus": ["GPU", "CPU"] })));
    for change in [7, 5, 0, -99, 7] {
        let body = json!({ "product": 3, "change": change });
        assert_eq!(post("/v1/locations/1/stock", body), change >= 0);
    }
    assert!(post("/v1/scripts/reserve", json!({ "script": "return { location = 1 }" })));
    let lines = json!([{ "sku": "GPU", "quantity": 2 }]);
    connection.succeed(&Request::post("/v1/reservations", &json!({ "code": "A", "lines": lines })));
    connection.succeed(&Request::get("/v1/locations/1/stock"));
    let events = connection.succeed(&Request::get("/onebox/v1/events"));
    let last = events["events"].as_array().and_then(|all| all.last()).expect("there are events");
    let last_event = (text(&last["id"]).to_owned(), text(&last["time"]).to_owned());
    drop(connection);
    server.stop();
    Recording { folder, url, last_event }
}

impl Recording {
    /// Runs a build with a planted change, checks the exit code, and returns the output.
    #[track_caller]
    fn run(&self, change: &str, words: &[&str], code: i32) -> String {
        let settings = [("PLANTED_CHANGE", change), ("ONEBOX_ARCHIVE", &self.url)];
        let output = command_of(&[], ENDLESS_SERVICE, &settings).args(words).output();
        let output = output.expect("the command can be started");
        let [out, errors] =
            [&output.stdout, &output.stderr].map(|all| String::from_utf8_lossy(all));
        eprintln!("{change} {words:?}\n{out}{errors}");
        assert_eq!(output.status.code(), Some(code));
        out.into_owned()
    }

    /// Exports a request, and checks that the spec passes. Returns the file and its text.
    fn export(&self, id: &str) -> (String, String) {
        let spec = self.run("", &["replay", "--export", id], 0);
        let file = self.folder.join("exported.spec").display().to_string();
        fs::write(&file, &spec).expect("the folder is writable");
        self.run("", &["spec", "--from", &file], 0);
        (file, spec)
    }
}

fn headings(report: &str) -> Vec<&str> {
    report
        .lines()
        .filter(|line| !line.starts_with(' ') && !line.starts_with("differences"))
        .collect()
}

#[test]
fn a_planted_change_is_reported_alone_and_fails_its_exported_spec() {
    let recording = record("replay-changes", "2");
    let report = recording.run("", &["replay", "--from", &recording.url], 0);
    assert!(report.starts_with("differences: 0; logged requests: 8; samples: 3;"));
    for (change, heading) in [
        ("feature", "UpdateStock: other events (2)"),
        ("refusal", "UpdateStock: no longer refused (1)"),
        ("query", "GetStock: other response (1)"),
    ] {
        let report = recording.run(change, &["replay"], 1);
        assert_eq!(headings(&report), [heading]);
        let (file, spec) = recording.export(report.lines().nth(1).expect("an id follows").trim());
        assert!(spec.contains("Hall") && !spec.contains("Yard") && !spec.contains("CPU"));
        assert!(recording.run(change, &["spec", "--from", &file], 1).contains("FAILED"));
    }
    let report = recording.run("apply", &["replay"], 1);
    let skipped = "skipped: later requests of tenants with other rows (7)";
    assert_eq!(headings(&report), ["UpdateStock: other rows (1)", skipped]);
}

#[test]
fn flags_select_requests_and_a_setting_turns_samples_off() {
    let recording = record("replay-flags", "0");
    let (event, time) = &recording.last_event;
    assert!(recording.run("refusal", &["replay"], 0).contains("samples: 0;"));
    for [flag, value] in [["--tenant", "acme"], ["--since", time]] {
        assert!(recording.run("feature", &["replay", flag, value], 0).contains("requests: 1;"));
    }
    recording.run("", &["replay", "--tenant", "misspelled"], 1);
    let (_, spec) = recording.export(event);
    assert!(spec.contains("ScriptInstalled") && spec.contains("NEXT_ID 5"));
}

#[test]
fn an_exported_spec_has_the_recorded_caller_and_random_numbers() {
    let folder = TestFolder::new("replay-random");
    let (data, url) = (folder.join("data"), folder.url("archive"));
    let mut serve = command_of(&[], ENDLESS_SERVICE, &[("ONEBOX_ARCHIVE", &url)]);
    serve.env("PLANTED_CHANGE", "random").env("ONEBOX_GATEWAY_AUTHENTICATION", "required");
    serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(&data);
    let server = Server::run(serve).until_ready();
    let file = folder.join("exported.spec").display().to_string();
    let recording = Recording { folder, url, last_event: Default::default() };
    let create = ["keys", "create", "ann", "--role", "clerk", "--at", &data.display().to_string()];
    let key = format!("Bearer {}", recording.run("", &create, 0).trim());
    let request =
        Request::post("/v1/products", &json!({ "skus": ["GPU"] })).with("Authorization", key);
    await_condition("the feature refuses", || server.connect().request(&request).status == 404);
    server.stop();
    let report = recording.run("", &["replay"], 1);
    let id = report.lines().nth(1).expect("an id follows").trim();
    let spec = recording.run("random", &["replay", "--export", id], 0);
    assert!(spec.contains("CALLER ann [clerk]") && spec.contains("SEED "));
    fs::write(&file, spec).expect("the folder is writable");
    recording.run("random", &["spec", "--from", &file], 0);
}

#[test]
fn a_sampled_query_runs_again_with_its_caller() {
    let folder = TestFolder::new("replay-caller");
    let url = folder.url("archive");
    let settings = [("ONEBOX_ARCHIVE", &url[..]), ("ONEBOX_GATEWAY_AUTHENTICATION", "required")];
    let lockers = || example("lockers", &settings);
    let server = Server::serve(lockers(), folder.join("data")).until_ready();
    let run =
        |words: &str| output_of(lockers().args(words.split(' ')).current_dir(folder.join("")));
    let bearer = format!("Bearer {}", run("keys create ann --tenant default"));
    let send = |request: Request| server.connect().request(&request.with("Authorization", &bearer));
    await_condition("the node knows the key", || {
        send(Request::post("/v1/lockers", &json!({}))).status == 200
    });
    send(Request::post("/v1/parcels/book:reserve", &json!({ "recipient": "ann" })));
    assert_eq!(send(Request::get("/v1/me/parcels")).json()["parcels"][0]["id"], "book");
    server.stop();
    let report = run("replay");
    assert!(report.starts_with("differences: 0; logged requests: 2; samples: 1;"), "{report}");
}
