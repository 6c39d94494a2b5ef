//! The page of metrics, from `/metrics` of a node, a gateway node and a second site.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::TcpStream;

use onebox_harness::http::Request;
use test_harness::{Server, TestFolder, await_condition};

use super::{check, header, row, wrapped};
use crate::copies::backup::run;
use crate::setup::server::command;
use crate::turn;

#[derive(Default)]
struct Metric {
    kind: String,
    help: String,
    labels: BTreeSet<String>,
    processes: Vec<&'static str>,
}

#[test]
fn the_page_of_metrics_is_current() {
    let (_turn, folder) = (turn(), TestFolder::new("reference"));
    let path = |name: &str| folder.join(name).display().to_string();
    let archive = format!("file://{}", path("archive"));
    let start = |settings: &[(&str, &str)], words: &[&str]| {
        let mut command = command(settings);
        command.args(words).args(["--listen", "127.0.0.1:0"]);
        Server::run(command)
    };
    let words = ["serve", "--data", &path("node"), "--peer-listen", "127.0.0.1:0"];
    let node = start(&[("ONEBOX_ARCHIVE", &archive)], &words);
    node.create_cluster(command(&[]));
    let peer = node.peer_address().to_string();
    run(&["backup", "--to", &archive, "--at", &peer]).unwrap();
    let gateway = start(&[], &["gateway", "--peers", &peer]);
    let site = start(&[], &["serve", "--data", &path("site"), "--follow", &archive]);

    let mut metrics = BTreeMap::new();
    for (process, server) in [("node", &node), ("gateway", &gateway), ("site", &site)] {
        collect(&mut metrics, process, &scrape(server));
    }
    let mut page = wrapped(
        "",
        "`GET /metrics` returns these metrics in the OpenMetrics format. The column `from` names \
         the processes that report a metric: a node with data, a gateway node, or a second site. \
         A node reports the metrics `onebox_archive_*` only if it has an archive. A node of a \
         TypeScript service also has the metrics of the first table.",
    );
    page += &format!("\n{}", header(&["metric", "type", "meaning"]));
    page += "| `onebox_pushed_version` | gauge | 1, with the label `version` that the node serves |\n\
             | `onebox_pushed_code_outdated` | gauge | 1 if this release cannot run that version |\n";
    page += &format!("\n{}", header(&["metric", "type", "labels", "from", "meaning"]));
    for (name, Metric { kind, help, labels, processes }) in metrics {
        let name = format!("`{name}{}`", if kind == "counter" { "_total" } else { "" });
        let labels = Vec::from_iter(labels).join(", ");
        let from = if processes.len() == 3 { "all".to_owned() } else { processes.join(", ") };
        page += &row(&[&name, &kind, &labels, &from, &help]);
    }
    check("metrics.md", "Metrics", &page);
}

/// Returns the metrics after a stream with one call, because a family without samples is omitted.
fn scrape(server: &Server) -> String {
    server.await_ready();
    let call = "{\"method\": \"ListLocations\"}\n";
    let head = "POST /onebox/v1/calls HTTP/1.1\r\nHost: localhost\r\nOnebox-Read: stale\r\n\
                Content-Type: application/x-ndjson";
    let mut stream = TcpStream::connect(server.address()).unwrap();
    write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{call}", call.len()).unwrap();
    let mut text = String::new();
    await_condition("the call and a request are counted", || {
        server.connect().request(&Request::get("/v1/locations/0").with("Onebox-Read", "stale"));
        text = String::from_utf8(server.connect().request(&Request::get("/metrics")).body).unwrap();
        text.contains("onebox_streamed_calls_total{") && text.contains("onebox_request_duration")
    });
    text
}

fn collect(metrics: &mut BTreeMap<String, Metric>, process: &'static str, text: &str) {
    for family in text.split("# HELP ").skip(1) {
        let (first, rest) = family.split_once('\n').expect("a family has several lines");
        let (name, help) = first.split_once(' ').expect("a family has a description");
        let metric = metrics.entry(name.to_owned()).or_default();
        metric.processes.push(process);
        if metric.help.is_empty() {
            help.trim_end_matches('.').clone_into(&mut metric.help);
        }
        for line in rest.lines() {
            if let Some(kind) = line.strip_prefix(&format!("# TYPE {name} ")) {
                kind.clone_into(&mut metric.kind);
            } else if let Some((_, labels)) = line.split_once('{') {
                let names = labels.split(',').filter_map(|it| Some(it.split_once("=\"")?.0));
                metric.labels.extend(names.filter(|it| *it != "le").map(str::to_owned));
            }
        }
    }
}
