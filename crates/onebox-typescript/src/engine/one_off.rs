//! Runs the function of a repair in an engine of its own, after the script of the active version.
//!
//! Invariant: only the active version registers code. The function can therefore import any file of
//! the project, and the active `apply` still writes the rows that it reads.

use onebox_service::pushed::Script;
use onebox_service::{Code, Outcome, Refusal, Tx};
use serde_json::Value;

use super::host::Scope;
use super::operation::Entry;
use super::program::Program;
use crate::limits::ONE_OFF;

/// The argument that hides the global `onebox` from the function's script.
const WITHOUT_REGISTRATION: &str = "{ ...onebox, feature() {}, query() {}, workflow() {}, \
    apply() {}, prepare() {}, convert() {}, compact() {} }";

pub(crate) fn run(active: &Program, function: Script<'_>, tx: &mut Tx<'_>) -> Outcome<()> {
    let before = format!("{}\n;((onebox) => {{\n", active.script);
    let script = format!("{before}{}\n}})({WITHOUT_REGISTRATION});", function.text);
    let source_map = shifted(function.source_map, before.lines().count()).unwrap_or_default();
    let program = Program::new(active.schema, script, source_map);
    let session = program.session(ONE_OFF).map_err(|why| {
        Refusal::platform(Code::InvalidArgument, format!("cannot load the function: {why}"))
    })?;
    let ran = session.enter(Entry::Repair, [], &mut Scope::Feature(tx));
    let outcome = ran.and_then(|result| session.outcome(None, &result));
    outcome.unwrap_or_else(|stopped| session.unwind(stopped)).map(drop)
}

/// Returns the source map of a script that begins after so many lines.
fn shifted(source_map: &str, lines: usize) -> Option<String> {
    let mut map: Value = source_map.parse().ok()?;
    let mappings = map.get_mut("mappings")?;
    *mappings = (";".repeat(lines) + mappings.as_str()?).into();
    Some(map.to_string())
}
