//! Finds code whose result depends on an earlier part of the same request: a `catch` after events,
//! and an `apply` that uses a variable of its feature.

use std::collections::BTreeSet;

use regex_lite::Regex;

use super::{Line, Outline};
use crate::project::missing_globals::{Position, is_in_name};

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
const CHANGING_METHODS: &str = "clear|delete|fill|pop|push|reverse|shift|splice|unshift";
const COLLECTIONS: &[&str] = &["new Map(", "new Set("];
const FILLS_OF_CACHES: [&str; 3] = [".set(", " ??= ", " ||= "];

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

    /// Returns the lines at which a feature or a workflow changes a variable that `apply` uses.
    /// Searches only the lines that are `is_own`, because libraries have caches.
    pub(in crate::project) fn changes_for_apply(
        &self,
        is_own: &dyn Fn(Position) -> bool,
    ) -> Vec<Position> {
        let of_apply = self.reached_by(&["apply"], is_own);
        let used = BTreeSet::from_iter(of_apply.iter().flat_map(|it| it.variables.iter().copied()));
        let methods = self.changing_methods(is_own);
        let mut changes = Vec::new();
        for statement in self.0.iter().filter(|it| is_own(it.lines[0].start)) {
            let Some(name) = statement.declared.filter(|it| used.contains(it)) else { continue };
            // `add` and `set` of a decimal or a date from a library return a copy.
            let is_collection = statement.lines.iter().any(|it| it.contains(COLLECTIONS));
            let methods = format!("{methods}{}", if is_collection { "|add|set" } else { "" });
            changes.push((name, change_of(name, &methods)));
        }
        let has_change = |line: &Line<'_>| {
            let code = without_texts(line.code);
            changes.iter().any(|(name, change)| code.contains(name) && change.is_match(&code))
        };
        // `apply` fills such a cache by itself in a replay.
        let fills_cache = |line: &Line<'_>| {
            FILLS_OF_CACHES.iter().any(|it| line.code.contains(it))
                && of_apply.iter().any(|it| it.start == line.start)
        };
        let mut lines = self.reached_by(&["feature", "workflow"], is_own);
        lines.retain(|it| has_change(it) && !fills_cache(it));
        lines.iter().map(|it| it.start).collect()
    }

    /// Returns a pattern for the methods that change their object.
    fn changing_methods(&self, is_own: &dyn Fn(Position) -> bool) -> String {
        let change = change_of("this", CHANGING_METHODS);
        let mut methods = vec![CHANGING_METHODS.to_owned()];
        for rest in self.tails().filter(|it| it[0].code.ends_with(") {") && is_own(it[0].start)) {
            let head = rest[0].code.split('(').next().unwrap_or_default();
            let name = &head[head.trim_end_matches(is_in_name).len()..];
            if !name.is_empty() && block(rest).iter().any(|it| change.is_match(it.code)) {
                methods.push(regex_lite::escape(name));
            }
        }
        methods.join("|")
    }

    /// Returns the code of some roles, and of the declarations to which it leads.
    fn reached_by(&self, roles: &[&str], is_own: &dyn Fn(Position) -> bool) -> Vec<&Line<'s>> {
        let registrations = self.tails().filter(|it| it[0].calls(roles) && is_own(it[0].start));
        let mut lines = Vec::from_iter(registrations.flat_map(block));
        let mut left = Vec::from_iter(self.0.iter().filter(|it| is_own(it.lines[0].start)));
        let mut next = 0;
        while let Some(line) = lines.get(next).copied() {
            let is_named = |name: &'s str| line.variables.contains(&name);
            for statement in left.extract_if(.., |it| it.declared.is_some_and(is_named)) {
                if !runs_only_at_start(&statement.lines) {
                    lines.extend(&statement.lines);
                }
            }
            next += 1;
        }
        lines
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

/// Returns true for a declaration like `var rates = load();`.
fn runs_only_at_start(lines: &[Line<'_>]) -> bool {
    let first = lines[0].code;
    let value = first.split_once(" = ").filter(|_| first.starts_with("var "));
    let Some((_, value)) = value else { return false };
    let is_function = ["(", "async ", "function", "class "].iter().any(|it| value.starts_with(it));
    let has_methods = value.starts_with('{') && lines.iter().any(|it| it.code.ends_with(") {"));
    let has_arrows = value.starts_with('{') && lines.iter().any(|it| it.code.contains("=>"));
    !(is_function || has_methods || has_arrows) || lines[lines.len() - 1].code == "})();"
}

/// Removes the strings and templates of a line, and the name that it declares.
fn without_texts(code: &str) -> String {
    let declaration = code.strip_prefix("var ").and_then(|it| it.split_once(" = "));
    declaration.map_or(code, |it| it.1).split(['"', '`']).step_by(2).collect()
}

/// Matches a change of a variable or of its members. `methods` is a pattern.
fn change_of(name: &str, methods: &str) -> Regex {
    let name = regex_lite::escape(name);
    let before = format!(r"(\+\+|--|\bdelete |Object\.assign\(){name}[^\w$]");
    let members = r"(\??\.[#\w$]+|\[[^\]]*\])*";
    let assignment = r" ([-+*/%&|^?]{0,2}|<<|>>>?)= |\+\+|--";
    let after = format!(r"(^|[^#\w$.]){name}{members}({assignment}|\??\.({methods})\()");
    Regex::new(&format!("{before}|{after}")).expect("the names are escaped")
}
