//! Finds each `catch` that keeps the events before a refusal in edition 2026.

use super::{Line, Outline};
use crate::project::missing_globals::Position;

const EFFECTS: &[&str] = &[
    ".record(",
    ".schedule(",
    ".scheduleOn(",
    ".cancel(",
    ".send(",
    ".callEndpoint(",
    ".continueWith(",
    ".signalWorkflow(",
    ".cancelWorkflow(",
    ".erasePerson(",
    ".installScript(",
];
/// These blocks undo their own events, or belong to a workflow.
const UNDOING: &[&str] = &[".runOrUndo(", ".runAndDiscard(", ".transact(", "await "];

impl<'s> Outline<'s> {
    /// Returns each `catch` whose `try` block can both record an event and refuse.
    pub(in crate::project) fn catches_after_events(&self) -> Vec<Position> {
        let steps = [EFFECTS, &["refuse("][..]].map(|texts| (texts, self.users(texts)));
        let mut found = Vec::new();
        for rest in self.tails().filter(|it| it[0].code.ends_with("try {")) {
            let body = block(rest);
            let has_both = steps.iter().all(|(texts, users)| {
                body.iter().any(|it| it.contains(texts) || it.mentions(users))
            });
            if has_both && !body.iter().any(|it| it.contains(UNDOING)) {
                let catch = rest.get(body.len()).filter(|it| it.code.starts_with("} catch"));
                found.extend(catch.map(|it| it.start));
            }
        }
        found
    }

    /// Returns each line, together with the rest of its statement.
    fn tails(&self) -> impl Iterator<Item = &[Line<'s>]> {
        self.0.iter().flat_map(|it| (0..it.lines.len()).map(move |at| &it.lines[at..]))
    }
}

/// Returns the first line, and the following lines with a deeper indentation.
fn block<'l, 's>(lines: &'l [Line<'s>]) -> &'l [Line<'s>] {
    let inner = lines[1..].iter().take_while(|it| it.start.1 > lines[0].start.1).count();
    &lines[..=inner]
}
