//! The alerts and the dashboard in `deploy/monitoring`, with promtool and a real Prometheus.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use onebox_harness::{Log, Process, Signal};
use regex_lite::Regex;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, succeed};

use crate::api::call_streams::Stream;
use crate::setup::programs;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const RULE_TESTS: [&str; 2] =
    ["deploy/monitoring/rules.test.yml", "deploy/monitoring/week.test.yml"];

fn project(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

fn read(path: &str) -> String {
    fs::read_to_string(project(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn captured(pattern: &str, text: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).unwrap();
    pattern.captures_iter(text).map(|found| found[1].to_owned()).collect()
}

fn program(name: &str) -> Command {
    Command::new(programs::installed("prometheus", &format!("usr/bin/{name}")))
}

#[test]
fn each_alert_has_a_test_a_remedy_and_metrics_that_exist() {
    let rules = read("deploy/monitoring/rules.yml");
    let alerts = captured(r"alert: (\w+)", &rules);
    let tested = captured(r#"alertname="(\w+)""#, &RULE_TESTS.map(read).concat());
    assert_eq!(BTreeSet::from_iter(&alerts), BTreeSet::from_iter(&tested));

    let remedies = captured(r"remedy: (\S+)", &rules);
    assert_eq!(remedies.len(), alerts.len());
    for remedy in remedies {
        let (page, anchor) = remedy.split_once('#').unwrap_or((&remedy, ""));
        let headings = captured(r"(?m)^#+ (.+)", &read(page));
        let is_linked = |heading: &String| heading.to_lowercase().replace(' ', "-") == anchor;
        assert!(anchor.is_empty() || headings.iter().any(is_linked), "{remedy}");
    }

    let known = captured(r"\| `(onebox_\w+)`", &read("docs/reference/metrics.md"));
    let used = rules + &read("deploy/monitoring/dashboard.json");
    let used = captured(r"(onebox_\w+?)(?:_sum|_count|_bucket)?\b", &used);
    assert_eq!(used.iter().find(|metric| !known.contains(metric)), None);
    let stuck = known.iter().filter(|metric| metric.ends_with("_stuck"));
    assert_eq!(stuck.count(), alerts.iter().filter(|alert| alert.ends_with("Stuck")).count());
}

#[test]
#[ignore = "needs Prometheus; run tests/all"]
fn promtool_passes_the_tests_of_the_alerts() {
    let mut promtool = program("promtool");
    let _turn = turn();
    succeed(promtool.args(["test", "rules"]).args(RULE_TESTS.map(project)));
}

fn start_prometheus(
    mut prometheus: Command,
    folder: &TestFolder,
    targets: &[SocketAddr],
) -> (Process, SocketAddr) {
    let settings = json!({
        "global": {"scrape_interval": "250ms", "evaluation_interval": "250ms"},
        "rule_files": [project("deploy/monitoring/rules.yml")],
        "scrape_configs": [{"job_name": "onebox", "static_configs": [{"targets": targets}]}],
    });
    fs::write(folder.join("prometheus.yml"), settings.to_string()).unwrap();
    prometheus.current_dir(folder.join("")).stderr(Stdio::piped()).args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=prometheus",
        "--web.listen-address=127.0.0.1:0",
    ]);
    let mut process = Process::start(&mut prometheus, Signal::KILL).unwrap();
    let log = Log::follow(process.stderr.take().unwrap());
    log.await_line("Server is ready").unwrap_or_else(|| panic!("{}", log.text()));
    let line = log.await_line("Listening on").unwrap();
    (process, captured(r"address=(\S+)", &line)[0].parse().unwrap())
}

/// Uses curl, because Prometheus sends long responses in chunks.
fn get(prometheus: SocketAddr, path: &str) -> Value {
    let url = format!("http://{prometheus}/api/v1/{path}");
    let ran = Command::new("curl").args(["-sS", "--noproxy", "*", &url]).output().unwrap();
    let found: Value = serde_json::from_slice(&ran.stdout).unwrap_or_default();
    assert_eq!(found["status"], "success", "{ran:?}");
    found
}

#[test]
#[ignore = "needs Prometheus; run tests/all"]
fn each_query_of_the_dashboard_returns_data_and_a_healthy_cluster_has_no_alert() {
    let prometheus = program("prometheus");
    let (_turn, folder) = (turn(), TestFolder::new("monitoring"));
    let archive = folder.url("archive");
    fs::create_dir(folder.join("archive")).unwrap();
    let settings = [("ONEBOX_ARCHIVE", &archive[..]), ("ONEBOX_ARCHIVE_INTERVAL_MS", "100")];
    let node = Server::start(&folder.join("node"), &settings);
    await_condition("the archive exists", || folder.join("archive/timelines").exists());
    let mut site = command(&settings);
    site.args(["serve", "--listen", "127.0.0.1:0", "--follow", &archive, "--data"]);
    site.arg(folder.join("site"));
    let site = Server::run_until_it_listens(site);
    let (_process, address) =
        start_prometheus(prometheus, &folder, &[node.address(), site.address()]);

    let mut written = 0;
    let mut stream = Stream::open(&node, "");
    let dashboard: Value = serde_json::from_str(&read("deploy/monitoring/dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = Vec::from_iter(panels.filter_map(|panel| panel["targets"].as_array()).flatten());
    assert!(!targets.is_empty());
    for target in targets {
        let query = target["expr"].as_str().unwrap();
        let query = query.replace("$job", "onebox").replace("$__rate_interval", "1m");
        let encoded = String::from_iter(query.bytes().map(|byte| format!("%{byte:02x}")));
        await_condition(&format!("{query} returns a number"), || {
            written += 1;
            let request = json!({"skus": [format!("sku-{written}")]});
            let call = json!({"method": "AddProducts", "request": request}).to_string() + "\n";
            stream.send(&call);
            assert!(stream.next().unwrap().get("response").is_some());
            let found = get(address, &format!("query?query={encoded}"));
            found["data"]["result"][0]["value"][1].as_str().is_some_and(|value| value != "NaN")
        });
    }
    await_condition("all rules are evaluated, and none holds", || {
        let found = get(address, "rules");
        let groups = found["data"]["groups"].as_array().unwrap().iter();
        let mut rules = groups.flat_map(|group| group["rules"].as_array().unwrap());
        // The disk of a busy test machine may be slow, and fill.
        rules.all(|rule| {
            let is_about_disk = rule["name"].as_str().unwrap().starts_with("OneboxDisk");
            rule["health"] == "ok" && (rule["state"] == "inactive" || is_about_disk)
        })
    });
}
