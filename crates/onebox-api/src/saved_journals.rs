//! The files of `workflows save`, and the check of a build against journals.
//!
//! A file has one line for each run: a [`Journal`] in base64. A comment begins with `#`.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_input::text::TextReader;
use onebox_node::admin::capabilities::workflows::Journal;
use onebox_service::{Service, journal_check};
use prost::Message;

/// Checks that this build can continue each run in a file of `workflows save`.
///
/// # Panics
/// If the file is unreadable or has no runs, or if the build would park a run. The message lists
/// these runs.
pub fn check_workflows(service: impl Service, file: impl AsRef<Path>) {
    let mut mismatches = String::new();
    let result = read(file.as_ref(), &mut |journal| {
        mismatches.extend(mismatch(&service, &journal));
        Ok(())
    });
    result.unwrap_or_else(|why| panic!("{why}"));
    assert!(mismatches.is_empty(), "\nthis build cannot continue these runs:\n{mismatches}");
}

/// Returns a line about a run that this build cannot continue.
pub fn mismatch(service: &dyn Service, journal: &Journal) -> Option<String> {
    let why = journal_check::check(service, &journal.run, &journal.entries).err()?;
    Some(format!("{}: {why}\n", title(journal)))
}

/// Returns the lines of a run in a file.
pub fn encode(journal: &Journal) -> String {
    format!("# {}\n{}\n", title(journal), STANDARD.encode(journal.encode_to_vec()))
}

/// Calls `each` with the runs of a file.
pub fn read(
    path: &Path,
    each: &mut dyn FnMut(Journal) -> Result<(), String>,
) -> Result<(), String> {
    let (name, mut has_runs) = (path.display(), false);
    let unreadable = |error: std::io::Error| format!("cannot read {name}: {error}");
    let input = TextReader::new(BufReader::new(File::open(path).map_err(unreadable)?));
    for (line, number) in input.lines().zip(1_u64..) {
        let line = line.map_err(unreadable)?;
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        each(decode(line).ok_or_else(|| {
            format!("{name}, line {number}: not a whole journal; use a file of `workflows save`")
        })?)?;
        has_runs = true;
    }
    has_runs.then_some(()).ok_or_else(|| format!("{name} has no runs; see `workflows save`"))
}

fn decode(line: &str) -> Option<Journal> {
    let journal = Journal::decode(&STANDARD.decode(line).ok()?[..]).ok()?;
    let Journal { run, entries, .. } = &journal;
    let is_whole = entries.iter().map(|entry| entry.number).eq(run.first..run.next);
    (is_whole && run.id > 0).then_some(journal)
}

fn title(Journal { tenant, run, .. }: &Journal) -> String {
    format!("run {} of the tenant {tenant} ({})", run.id, run.workflow)
}
