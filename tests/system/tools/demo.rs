//! `inventory demo`: the leader is killed under load, every write is counted once, and no process
//! and no file remains.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use onebox_harness::http::{Connection, Request, text};
use onebox_harness::{Process, Signal};
use test_harness::{TestFolder, await_condition, file_names};

use crate::setup::server::command;
use crate::{exclusive_turn, turn};

#[test]
fn a_short_demo_loses_nothing_and_leaves_nothing_behind() {
    let _turn = turn();
    let folder = TestFolder::new("demo");
    let output = demo(&folder.join("")).args(["--duration", "7s"]).output();
    let output = output.expect("the binary can be started");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{text}{errors}");
    let lines: Vec<&str> = text.lines().collect();
    let [acknowledged, lost, doubled, pause, counts, replicas] = lines[lines.len() - 6..] else {
        panic!("the summary has six lines:\n{text}");
    };
    let count = acknowledged.strip_prefix("acknowledged   ").expect("the first line");
    assert_ne!(count, "0", "{text}");
    assert_eq!(lost, "lost           0", "{text}");
    assert_eq!(doubled, "doubled        0", "{text}");
    assert!(pause.starts_with("longest pause  ") && !pause.contains("with 0 kills"), "{text}");
    let both = format!("writes         {count} counted by the clients, {count} by the service");
    assert_eq!(counts, both, "{text}");
    assert!(replicas.starts_with("replicas       equal: "), "{text}");
    assert_nothing_remains(&folder.join(""));
}

#[test]
fn a_demo_that_is_interrupted_twice_leaves_nothing_behind() {
    let _turn = turn();
    let folder = TestFolder::new("demo-interrupted");
    let mut demo = demo(&folder.join(""));
    demo.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut process = Process::start(&mut demo, Signal::KILL).expect("the binary exists");
    let output = BufReader::new(process.stdout.take().expect("standard output is piped"));
    let mut lines = output.lines().map_while(Result::ok);
    // The first signal arrives during the load, the second during the checks.
    for line in ["   1 s  ", "Checking "] {
        assert!(lines.any(|printed| printed.starts_with(line)), "the demo prints {line:?}");
        process.signal(Signal::INT).expect("the demo is a child");
    }
    lines.for_each(drop);
    process.wait().expect("the process ends");
    assert_nothing_remains(&folder.join(""));
}

#[test]
fn a_surge_appears_as_a_problem_and_loses_nothing() {
    let _turn = exclusive_turn();
    let folder = TestFolder::new("demo-surge");
    let mut demo = demo(&folder.join(""));
    demo.args(["--manual", "--duration", "5m", "--rate", "20"]).stdout(Stdio::piped());
    let mut process = Process::start(&mut demo, Signal::KILL).expect("the binary exists");
    let output = BufReader::new(process.stdout.take().expect("standard output is piped"));
    let mut lines = output.lines().map_while(Result::ok);
    let page = lines.find_map(|line| Some(line.strip_prefix("Live page: http://")?.to_owned()));
    let page = page.expect("the demo prints its page");
    assert!(lines.any(|line| line.starts_with("   1 s  ")), "the load begins");
    let send = |address: &str, method: &'static str, path: &str| {
        let request = Request { method, ..Request::get(path) };
        Connection::open(address.parse().unwrap()).unwrap().succeed(&request)
    };

    let timeline = send(&page, "PUT", "/surge");
    let node = text(&timeline["nodes"][0]["address"]);
    await_condition("the console shows the overload", || {
        let cluster = send(node, "GET", "/onebox/v1/admin/cluster");
        cluster["problems"].as_array().unwrap().iter().any(|it| it["kind"] == "overloaded")
    });
    send(&page, "DELETE", "/load");
    let summary = Vec::from_iter(lines).join("\n");
    assert!(process.wait().expect("the process ends").success(), "{summary}");
}

/// Returns the command `demo`, with `directory` for its temporary files.
fn demo(directory: &Path) -> Command {
    let mut command = command(&[]);
    command.arg("demo").env("TMPDIR", directory);
    command
}

/// Checks that the directory is empty, and that no process has its path among its arguments.
#[track_caller]
fn assert_nothing_remains(directory: &Path) {
    assert_eq!(file_names(directory), Vec::<String>::new());
    let path = directory.to_string_lossy().into_owned();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    for process in processes {
        let arguments = fs::read(process.path().join("cmdline")).unwrap_or_default();
        let arguments = String::from_utf8_lossy(&arguments).replace('\0', " ");
        assert!(!arguments.contains(&path), "still running: {arguments}");
    }
}
