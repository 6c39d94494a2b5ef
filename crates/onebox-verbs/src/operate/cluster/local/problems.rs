//! Reduces the logs of local nodes to their problems.
//!
//! While the nodes start or stop together, each one warns about the others. These warnings have the
//! field `awaits`, and appear only if the start takes too long. Errors always appear.

use std::io::Write;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::{Map, Value};

/// The expected warnings that are retained during the start. Older ones are dropped.
const HELD_MAX: usize = 20;

/// The filter that the logs of all nodes share.
pub(super) struct Problems {
    /// The expected warnings so far, or `None` while they appear at once.
    held: Mutex<Option<Vec<String>>>,
}

impl Problems {
    pub(super) fn at_start() -> Problems {
        Problems { held: Mutex::new(Some(Vec::new())) }
    }

    /// Prints a JSON line of a node's log as text, if it reports a problem.
    pub(super) fn forward(&self, node: &str, line: &str) {
        self.filter(node, line).iter().for_each(|line| print(line));
    }

    fn filter(&self, node: &str, line: &str) -> Option<String> {
        let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(line) else {
            return Some(format!("{node} | {line}"));
        };
        let [level, message, awaits, _] = ["level", "message", "awaits", "timestamp"]
            .map(|name| fields.remove(name).map(plain).unwrap_or_default());
        let is_expected = match &level[..] {
            "ERROR" => false,
            "WARN" => !awaits.is_empty(),
            _ => return None,
        };
        // `cluster local` runs `cluster init` by itself.
        if is_expected && awaits == "init" {
            return None;
        }
        let fields = fields.into_iter().map(|(name, value)| format!(" {name}={}", plain(value)));
        let text = format!("{node} | {level} {message}{}", String::from_iter(fields));
        match &mut *self.lock() {
            Some(held) if is_expected => {
                if held.len() == HELD_MAX {
                    held.remove(0);
                }
                held.push(text);
                None
            }
            Some(_) | None => Some(text),
        }
    }

    /// Drops the warnings of the start. All further ones appear.
    pub(super) fn note_ready(&self) {
        *self.lock() = None;
    }

    /// Prints the warnings of the start. All further ones appear.
    pub(super) fn note_overdue(&self) {
        self.lock().take().iter().flatten().for_each(|line| print(line));
    }

    pub(super) fn note_stopping(&self) {
        *self.lock() = Some(Vec::new());
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<String>>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn plain(value: Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn print(line: &str) {
    // A closed pipe must not stop the nodes.
    let _ = writeln!(std::io::stderr(), "{line}");
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Problems;

    #[test]
    fn only_expected_warnings_wait_for_the_end_of_the_start() {
        let problems = Problems::at_start();
        let shown = |level: &str, awaits: &str| {
            let line = json!({
                "timestamp": "0", "level": level, "message": "text", "awaits": awaits, "last": 7
            });
            problems.filter("node-1", &line.to_string()).unwrap_or_default()
        };
        assert_eq!(shown("INFO", ""), "");
        assert_eq!(shown("WARN", "leader"), "");
        assert_eq!(shown("WARN", ""), "node-1 | WARN text last=7");
        assert_eq!(shown("ERROR", "leader"), "node-1 | ERROR text last=7");
        assert_eq!(problems.filter("node-1", "no JSON").unwrap(), "node-1 | no JSON");
        problems.note_ready();
        assert_eq!(shown("WARN", "leader"), "node-1 | WARN text last=7");
        assert_eq!(shown("WARN", "init"), "");
    }
}
