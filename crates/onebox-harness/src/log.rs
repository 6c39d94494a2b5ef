//! Collects the output of a process, and waits for its lines.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;

use serde_json::Value;

use crate::WAIT_MAX;

/// All lines that a process has written to one of its outputs.
#[derive(Debug, Default)]
pub struct Log {
    written: Mutex<Written>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Written {
    lines: Vec<String>,
    ended: bool,
}

impl Log {
    /// Starts a thread that reads an output to its end.
    pub fn follow(output: impl Read + Send + 'static) -> Arc<Log> {
        let log = Arc::new(Log::default());
        let result = Arc::clone(&log);
        thread::spawn(move || {
            for line in BufReader::new(output).lines() {
                let line =
                    line.unwrap_or_else(|error| format!("(a line that cannot be read: {error})"));
                log.written().lines.push(line);
                log.changed.notify_all();
            }
            log.written().ended = true;
            log.changed.notify_all();
        });
        result
    }

    /// Returns the lines so far.
    pub fn text(&self) -> String {
        self.written().lines.join("\n")
    }

    /// Returns the first line that contains `words`. Returns `None` if the output ends before, or
    /// after the time limit.
    pub fn await_line(&self, words: &str) -> Option<String> {
        self.await_any(&[words])
    }

    /// Like [`await_line`](Self::await_line), for the first line with one of several texts.
    pub fn await_any(&self, texts: &[&str]) -> Option<String> {
        let fits = |line: &&String| texts.iter().any(|words| line.contains(words));
        let find = |written: &Written| written.lines.iter().find(fits).cloned();
        find(&self.wait_while(|written| find(written).is_none()))
    }

    /// Waits for the end of the output, or for the time limit.
    pub fn await_end(&self) {
        drop(self.wait_while(|_| true));
    }

    /// Waits until a node logs its address for clients, like [`await_line`](Self::await_line).
    pub fn await_address(&self) -> Option<SocketAddr> {
        self.await_line("serving ")?;
        self.last_address("serving ")
    }

    /// Returns the address in the last line of JSON that contains `words`.
    pub fn last_address(&self, words: &str) -> Option<SocketAddr> {
        let written = self.written();
        let fits = |line: &&String| line.contains(words) && line.contains("\"address\"");
        let line: Value = serde_json::from_str(written.lines.iter().rfind(fits)?).ok()?;
        line["address"].as_str()?.parse().ok()
    }

    fn wait_while(&self, waits: impl Fn(&Written) -> bool) -> MutexGuard<'_, Written> {
        let waits = |written: &mut Written| !written.ended && waits(written);
        let waited = self.changed.wait_timeout_while(self.written(), WAIT_MAX, waits);
        waited.expect("no reader panics").0
    }

    fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock().expect("no reader panics")
    }
}
