//! The running service: its process, and the process that prints its events.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::{Event, print};

/// A part of the error if the data was written with another schema.
const OTHER_SCHEMA: &str = "cannot read it; delete";

/// The result of a start.
pub(super) enum Start {
    Ready(Running),
    /// The data was written with another schema.
    OtherSchema,
    /// The service has printed the reason.
    Failed,
}

/// A service that accepts requests. Dropping it stops the service.
pub(super) struct Running {
    binary: PathBuf,
    address: String,
    service: Child,
    events: Child,
}

impl Running {
    /// Starts the service, and waits until it accepts requests.
    pub(super) fn start(
        binary: &Path,
        data: &Path,
        events: &Sender<Event>,
    ) -> Result<Start, String> {
        let has_data = data.exists();
        let mut service = Command::new(binary)
            .arg("serve")
            .arg("--data")
            .arg(data)
            .arg("--stop-at-end-of-input")
            .env("ONEBOX_LOG_FORMAT", "json")
            .env(
                "ONEBOX_LOG_LEVEL",
                "warn,onebox_node::node=info,onebox::functions=info,onebox_gateway=debug",
            )
            .env("ONEBOX_INTERPRET_FUNCTIONS", "true")
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("cannot start {}: {error}", binary.display()))?;
        let log = service.stderr.take().expect("standard error is piped");
        let (started, start) = mpsc::channel();
        let sender = events.clone();
        thread::spawn(move || {
            print_requests(log, &started);
            // The command has ended if nobody receives this.
            let _ = sender.send(Event::ServiceEnded);
        });
        // The channel closes when the service ends.
        let address = match start.recv() {
            Ok(Ok(address)) => address,
            Ok(Err(error)) => {
                wait(&mut service);
                let is_other_schema = error.contains(OTHER_SCHEMA);
                return Ok(if is_other_schema { Start::OtherSchema } else { Start::Failed });
            }
            Err(_) => {
                wait(&mut service);
                return Ok(Start::Failed);
            }
        };
        let mut log = Command::new(binary);
        log.args(["log", "--json", "--follow", "--at"]).arg(data);
        if !has_data {
            log.args(["--from", "1"]);
        }
        let events = log.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut events = events.map_err(|error| format!("cannot print the events: {error}"))?;
        let lines = events.stdout.take().expect("standard output is piped");
        thread::spawn(move || print_events(lines));
        Ok(Start::Ready(Running { binary: binary.to_owned(), address, service, events }))
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns how the service ended, or `None` if it still runs. Call this after the end of its
    /// log, which comes shortly before the end of the process.
    pub(super) fn ended(&mut self) -> Option<ExitStatus> {
        (0..20).find_map(|_| {
            let ended = self.service.try_wait().ok().flatten();
            if ended.is_none() {
                thread::sleep(Duration::from_millis(5));
            }
            ended
        })
    }

    /// Sends the requests of a file.
    pub(super) fn send_requests(&self, file: &Path) -> Result<(), String> {
        let mut call = Command::new(&self.binary);
        call.args(["call", "--at", &self.address, "--file"]).arg(file).stdout(Stdio::null());
        // The command has printed its error.
        call.status().map(drop).map_err(|error| format!("cannot send the requests: {error}"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The service stops at the end of its input.
        drop(self.service.stdin.take());
        wait(&mut self.service);
        // The other process may have ended already.
        let _ = self.events.kill();
        wait(&mut self.events);
    }
}

fn wait(process: &mut Child) {
    // The only possible error is that the process is not a child of this one.
    let _ = process.wait();
}

/// Prints the requests and the problems of the service. Sends its address, or why it cannot start.
fn print_requests(log: impl Read, started: &Sender<Result<String, String>>) {
    for line in BufReader::new(log).lines().map_while(Result::ok) {
        let Ok(entry) = serde_json::from_str::<Value>(&line) else {
            print(&line);
            continue;
        };
        let field = |name: &str| entry[name].as_str().unwrap_or_default();
        let message = field("message");
        match field("level") {
            "DEBUG" if message == "request completed" || message == "request failed" => {
                let milliseconds = entry["micros"].as_f64().unwrap_or_default() / 1_000.0;
                let (method, status, code) = (field("method"), &entry["status"], field("code"));
                let refusal = field("refusal").rsplit('.').next().unwrap_or_default();
                let code = if refusal.is_empty() { code } else { refusal };
                print(&format!("{method}  {status} {code}  {milliseconds:.1} ms"));
            }
            "INFO" if message.starts_with("serving ") => {
                let _ = started.send(Ok(field("address").to_owned()));
            }
            "INFO" if field("trace_of") == "function" => print(message),
            "WARN" | "ERROR" => {
                let detail = field("detail");
                let separator = if detail.is_empty() { "" } else { ": " };
                print(&format!("{} {message}{separator}{detail}", field("level").to_lowercase()));
                if message.starts_with("cannot start") {
                    let _ = started.send(Err(message.to_owned()));
                }
            }
            _ => {}
        }
    }
}

/// Prints the events of each request in the log.
fn print_events(lines: impl Read) {
    for line in BufReader::new(lines).lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).unwrap_or_default();
        for event in request["events"].as_array().into_iter().flatten() {
            print(&format!(
                "    {} {}",
                event["event"].as_str().unwrap_or_default(),
                event["value"]
            ));
        }
    }
}

/// Runs the specs. Prints their summary, or everything if one failed.
pub(super) fn run_specs(binary: &Path) -> Result<(), String> {
    let output = Command::new(binary).arg("spec").output();
    let output = output.map_err(|error| format!("cannot run the specs: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    match output.status.success() {
        true => print(text.trim_end().lines().last().unwrap_or_default()),
        false => print(format!("{text}{errors}").trim_end()),
    }
    Ok(())
}
