//! The running service: its process, and the process that prints its events.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::{Event, Question, clock, isolation, print, question_for};

/// The result of a start.
pub(super) enum Start {
    Ready(Running),
    /// The service has printed the reason.
    Failed(Option<Question>),
}

/// A service that accepts requests. Dropping it stops the service.
pub(super) struct Running {
    binary: PathBuf,
    data: PathBuf,
    /// The content of `schema.lock` at the start of `events`.
    schema: Vec<u8>,
    address: String,
    service: Child,
    events: Child,
    /// The first log entry whose events are not printed yet, or 0 if it is unknown.
    next_entry: Arc<AtomicU64>,
    seconds_ahead: u64,
    _clock_lock: Option<std::fs::File>,
}

impl Running {
    /// Starts the service, and waits until it accepts requests. Prints the events from `next_entry`
    /// on, because overdue timers fire before a reader of the log can connect.
    pub(super) fn start(
        binary: &Path,
        data: &Path,
        next_entry: Option<u64>,
        events: &Sender<Event>,
    ) -> Result<Start, String> {
        let from = if data.exists() { next_entry } else { Some(1) };
        let (seconds_ahead, mut command) = (clock::wanted(data), isolation::command(binary));
        if seconds_ahead > 0 {
            print(&clock::describe(seconds_ahead));
            command.env("ONEBOX_CLOCK_AHEAD_SECONDS", seconds_ahead.to_string());
            command.env("ONEBOX_CLOCK_LEAP_DAYS_MAX", (2 * clock::AHEAD_DAYS_MAX).to_string());
        }
        let mut service = command
            .args(["serve", "--dev", "--data"])
            .arg(data)
            .arg("--stop-at-end-of-input")
            .args((binary == crate::server::path()).then_some("--before-push"))
            .env("ONEBOX_LOG_FORMAT", "json")
            .env(
                "ONEBOX_LOG_LEVEL",
                "warn,onebox_node::node=info,onebox_api::functions=info,onebox_gateway=debug,\
                 onebox::typescript=debug",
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
            failed => {
                wait(&mut service);
                return Ok(Start::Failed(failed.ok().and_then(Result::err)));
            }
        };
        let next_entry = Arc::new(AtomicU64::new(from.unwrap_or(0)));
        let events = follow_events(binary, data, from, Arc::clone(&next_entry))?;
        let (binary, data) = (binary.to_owned(), data.to_owned());
        Ok(Start::Ready(Running {
            schema: lock_of(&data),
            _clock_lock: clock::confirm(&data, seconds_ahead),
            binary,
            data,
            address,
            service,
            events,
            next_entry,
            seconds_ahead,
        }))
    }

    /// Returns the first log entry whose events are not printed.
    pub(super) fn stop(self) -> Option<u64> {
        let next_entry = Arc::clone(&self.next_entry);
        drop(self);
        Some(next_entry.load(Ordering::Relaxed)).filter(|it| *it > 0)
    }

    pub(super) fn has_old_clock(&self) -> bool {
        clock::wanted(&self.data) > self.seconds_ahead
    }

    /// Prints the further events with the current schema, after a push.
    pub(super) fn follow_schema(&mut self) -> Result<(), String> {
        if std::mem::replace(&mut self.schema, lock_of(&self.data)) != self.schema {
            self.stop_events();
            self.events =
                follow_events(&self.binary, &self.data, None, Arc::clone(&self.next_entry))?;
        }
        Ok(())
    }

    fn stop_events(&mut self) {
        // The process may have ended already.
        let _ = self.events.kill();
        wait(&mut self.events);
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
        let mut call = isolation::command(&self.binary);
        call.args(["call", "--at", &self.address, "--file"]).arg(file).stdout(Stdio::null());
        // The settings of the project may require a token.
        call.envs(std::env::var_os("ONEBOX_TOKEN").map(|token| ("ONEBOX_TOKEN", token)));
        call.args(["--name", "preset"]);
        // The command has printed its error.
        call.status().map(drop).map_err(|error| format!("cannot send the requests: {error}"))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The service stops at the end of its input.
        drop(self.service.stdin.take());
        wait(&mut self.service);
        self.stop_events();
    }
}

fn lock_of(data: &Path) -> Vec<u8> {
    std::fs::read(data.with_file_name("schema.lock")).unwrap_or_default()
}

fn follow_events(
    binary: &Path,
    data: &Path,
    from: Option<u64>,
    next_entry: Arc<AtomicU64>,
) -> Result<Child, String> {
    let mut log = isolation::command(binary);
    log.args(["log", "--json", "--follow", "--at"]).arg(data);
    if let Some(from) = from {
        log.args(["--from", &from.to_string()]);
    }
    let events = log.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    let mut events = events.map_err(|error| format!("cannot print the events: {error}"))?;
    let lines = events.stdout.take().expect("standard output is piped");
    thread::spawn(move || print_events(lines, &next_entry));
    Ok(events)
}

fn wait(process: &mut Child) {
    // The only possible error is that the process is not a child of this one.
    let _ = process.wait();
}

/// Prints the requests and the problems of the service. Sends its address, or why it cannot start.
fn print_requests(log: impl Read, started: &Sender<Result<String, Question>>) {
    for line in BufReader::new(log).lines().map_while(Result::ok) {
        let Ok(entry) = serde_json::from_str::<Value>(&line) else {
            print(&line);
            continue;
        };
        let field = |name: &str| entry[name].as_str().unwrap_or_default();
        let message = field("message");
        match field("level") {
            "DEBUG" if field("method").starts_with("/onebox/v1/admin/") => {}
            // Each verb of the command line begins with this probe.
            "DEBUG" if field("method") == "/health/live" => {}
            "DEBUG" if entry["status"].is_number() => {
                let milliseconds = entry["micros"].as_f64().unwrap_or_default() / 1_000.0;
                let (method, status, code) = (field("method"), &entry["status"], field("code"));
                let refusal = field("refusal").rsplit('.').next().unwrap_or_default();
                let code = if refusal.is_empty() { code } else { refusal };
                print(&format!("{method}  {status} {code}  {milliseconds:.1} ms"));
            }
            // The node logs these two fields when it begins to serve.
            "INFO" if entry["address"].is_string() && entry["data"].is_string() => {
                let _ = started.send(Ok(field("address").to_owned()));
            }
            "INFO" | "DEBUG" if field("trace_of") == "function" => print(message),
            "WARN" | "ERROR" => {
                let detail = field("detail");
                let separator = if detail.is_empty() { "" } else { ": " };
                print(&format!("{} {message}{separator}{detail}", field("level").to_lowercase()));
                if let Some(question) = question_for(message).filter(|_| field("level") == "ERROR")
                {
                    let _ = started.send(Err(question));
                }
            }
            _ => {}
        }
    }
}

/// Prints the events of each request in the log.
fn print_events(lines: impl Read, next_entry: &AtomicU64) {
    for line in BufReader::new(lines).lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).unwrap_or_default();
        if let Some(entry) = request["entry"].as_u64() {
            next_entry.store(entry + 1, Ordering::Relaxed);
        }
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
    let output = isolation::command(binary).arg("spec").output();
    let output = output.map_err(|error| format!("cannot run the specs: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    match output.status.success() {
        true => print(text.trim_end().lines().last().unwrap_or_default()),
        false => print(format!("{text}{errors}").trim_end()),
    }
    Ok(())
}
