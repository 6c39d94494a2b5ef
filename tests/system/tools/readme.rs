//! Runs the curl commands of the example service, of the tutorial, and of `capacity` and `ledger`, and compares their output.
//!
//! The commands are in blocks marked `console`. A line that begins with `$ ` is a command, which a
//! `\` at the end or an open quote continues on the next line. The following lines are its output. The output line
//! `...` matches any number of lines, and `"..."` any JSON string. Blocks without `curl` are skipped. All blocks run on one
//! server, which is empty at the start.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use test_harness::{Server, TestFolder, command_of};

use crate::setup::server::{INVENTORY, example_binary};

/// The server address in the README.
const ADDRESS_IN_README: &str = "127.0.0.1:8080";

/// A command with its line number and its expected output.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    line: usize,
    command: String,
    output: Vec<String>,
}

#[test]
fn the_page_of_the_example_shows_the_actual_output() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/start/demo.md");
    let text = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let steps = steps_of(&text);
    assert!(!steps.is_empty(), "the page has no ```console block with curl in it");
    if let Err(difference) = run("readme", INVENTORY, &steps) {
        panic!("docs/start/demo.md{difference}");
    }
}

#[test]
fn the_tutorial_shows_the_actual_output() {
    check_page("docs/start/tutorial.md", "lockers");
}

#[test]
fn the_readme_of_capacity_shows_the_actual_output() {
    check_page("services/capacity/README.md", "capacity");
}

#[test]
fn the_readme_of_ledger_shows_the_actual_output() {
    check_page("services/ledger/README.md", "ledger");
}

/// Runs the commands of a page on a new server of another service.
#[track_caller]
fn check_page(page: &str, service: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(page);
    let text = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let binary = example_binary(service);
    let steps = steps_of(&text);
    assert!(steps.len() > 4, "{page} has few commands: {steps:?}");
    if let Err(difference) = run(service, &binary.to_string_lossy(), &steps) {
        panic!("{page}{difference}");
    }
}

const SAMPLE: &str = r#"
```console
$ cargo run --release -p inventory -- serve
```
```sh
curl this is no session
```
```console
$ curl -s http://127.0.0.1:8080/v1/products \
    -H 'Content-Type: application/json' -d '{"skus": ["GPU"]}'; echo
{"products":["1"]}
$ curl -si http://127.0.0.1:8080/v1/locations/0/stock | tr -d '\r'
HTTP/1.1 200 OK
...

{"items":[]}
```
"#;

#[test]
fn a_session_is_parsed_run_and_compared() {
    let steps = steps_of(SAMPLE);
    assert_eq!(steps.iter().map(|step| step.line).collect::<Vec<_>>(), [9, 12]);
    assert_eq!(steps[0].output, ["{\"products\":[\"1\"]}"]);
    assert_eq!(run("readme-sample", INVENTORY, &steps), Ok(()));
    let wrong = steps_of(&SAMPLE.replace("[\"1\"]", "[\"2\"]"));
    let difference =
        run("readme-sample-wrong", INVENTORY, &wrong).expect_err("the difference is detected");
    assert!(difference.starts_with(":9: "), "{difference}");
    let wrong = steps_of(&SAMPLE.replace("200 OK", "404 Not Found"));
    assert!(run("readme-sample-wrong", INVENTORY, &wrong).is_err());
}

#[test]
fn three_dots_match_any_lines() {
    let fits = |pattern: &[&str], lines: &[&str]| {
        let (pattern, lines): (Vec<String>, Vec<String>) = (strings(pattern), strings(lines));
        matches(&pattern, &lines)
    };
    assert!(fits(&["a", "...", "d"], &["a", "b", "c", "d"]));
    assert!(fits(&["a", "...", "d"], &["a", "d"]));
    assert!(fits(&["..."], &[]));
    assert!(!fits(&["a", "...", "d"], &["a", "b"]));
    assert!(!fits(&["a"], &["a", "b"]));
    assert!(!fits(&[], &["a"]));
    assert!(fits(&["{\"a\":\"...\"}"], &["{\"a\":\"b\"}"]));
    assert!(!fits(&["{\"a\":\"...\"}"], &["{\"a\":\"b\",\"c\":1}"]));
}

fn strings(lines: &[&str]) -> Vec<String> {
    lines.iter().map(|line| (*line).to_owned()).collect()
}

fn steps_of(text: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut block: Option<Vec<(usize, &str)>> = None;
    for (number, line) in text.lines().enumerate() {
        match block.as_mut() {
            None if line.trim() == "```console" => block = Some(Vec::new()),
            None => {}
            Some(lines) if line.trim() != "```" => lines.push((number + 1, line)),
            Some(_) => steps.extend(steps_in(&block.take().unwrap_or_default())),
        }
    }
    assert!(block.is_none(), "a ```console block is not closed");
    steps
}

fn steps_in(lines: &[(usize, &str)]) -> Vec<Step> {
    if !lines.iter().any(|(_, line)| line.starts_with("$ ") && line.contains("curl")) {
        return Vec::new();
    }
    let mut steps: Vec<Step> = Vec::new();
    let mut continued = false;
    for &(number, line) in lines {
        if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { line: number, command: command.to_owned(), output: Vec::new() });
        } else {
            let step = steps
                .last_mut()
                .unwrap_or_else(|| panic!("line {number}: output before any command"));
            if continued {
                step.command.push('\n');
                step.command.push_str(line);
            } else {
                step.output.push(line.to_owned());
            }
        }
        let has_open_quote =
            steps.last().is_some_and(|step| step.command.matches('\'').count() % 2 == 1);
        continued =
            (continued || line.starts_with("$ ")) && (line.ends_with('\\') || has_open_quote);
    }
    steps
}

/// Runs the commands on a new server of the binary. Returns the first difference as an error.
fn run(name: &str, binary: &str, steps: &[Step]) -> Result<(), String> {
    let folder = TestFolder::new(name);
    let server = Server::serve(command_of(&[], binary, &[]), folder.join("data")).until_ready();
    for Step { line, command, output } in steps {
        let here = command.replace(ADDRESS_IN_README, &server.address().to_string());
        let ran = Command::new("sh")
            .arg("-c")
            .arg(&here)
            .current_dir(folder.join(""))
            .output()
            .expect("sh can be started");
        let said = String::from_utf8_lossy(&ran.stdout)
            .replace(&server.address().to_string(), ADDRESS_IN_README);
        let lines: Vec<String> =
            said.lines().map(|line| line.trim_end_matches('\r').to_owned()).collect();
        if !matches(output, &lines) {
            let mut difference = format!(
                ":{line}: $ {command}\n--- expected:\n{}\n--- actual:\n{said}",
                output.join("\n")
            );
            let _ = write!(
                difference,
                "\n--- on standard error ({}; is curl installed?):\n{}",
                ran.status,
                String::from_utf8_lossy(&ran.stderr)
            );
            return Err(difference);
        }
    }
    server.stop();
    Ok(())
}

fn matches(pattern: &[String], lines: &[String]) -> bool {
    match pattern.split_first() {
        None => lines.is_empty(),
        Some((first, rest)) if first == "..." => {
            (0..=lines.len()).any(|skipped| matches(rest, &lines[skipped..]))
        }
        Some((first, rest)) => {
            lines.first().is_some_and(|line| line_matches(first, line))
                && matches(rest, &lines[1..])
        }
    }
}

/// Compares a line, in which the pattern `"..."` matches any string.
fn line_matches(pattern: &str, mut line: &str) -> bool {
    let mut parts = pattern.split("\"...\"");
    let first = parts.next().unwrap_or_default();
    let Some(rest) = line.strip_prefix(first) else { return false };
    line = rest;
    for part in parts {
        let string = line.strip_prefix('"').and_then(|rest| rest.split_once('"'));
        let Some(rest) = string.and_then(|(_, rest)| rest.strip_prefix(part)) else { return false };
        line = rest;
    }
    line.is_empty()
}
