//! Maps the tokens of a script to the lines of the project's own files.
//!
//! esbuild removes comments. The build therefore lists the lines that allow a change at the end of
//! the script, where the check of a bundle also finds them.

use std::collections::BTreeSet;
use std::path::Path;

use super::missing_globals::{Position, locator};
use super::tokens::Tokens;

pub(super) const ALLOW_ADVICE: &str =
    "If the change is harmless, as in a cache, end its line with `// onebox-allow-change`.";
const ALLOW_COMMENT: &str = "// onebox-allow-change";

type Locator<'s> = Box<dyn Fn(Position) -> Option<(String, Position)> + 's>;

pub(super) struct SourceLines<'s> {
    pub(super) tokens: Tokens<'s>,
    to_source: Locator<'s>,
    allowed: BTreeSet<&'s str>,
}

impl<'s> SourceLines<'s> {
    /// Returns `None` without a source map, which a bundle from another tool can lack.
    pub(super) fn of(script: &'s str, source_map: &'s str) -> Option<SourceLines<'s>> {
        let to_source = locator(source_map).ok()?;
        let listed = script.lines().rev().map_while(|it| it.strip_prefix(ALLOW_COMMENT));
        Some(SourceLines {
            tokens: Tokens::of(script),
            to_source: Box::new(to_source),
            allowed: listed.map(str::trim).collect(),
        })
    }

    /// Returns the file, and the line from 1. Returns `None` for a token of a library.
    pub(super) fn place(&self, at: usize) -> Option<(String, u32)> {
        let (file, (line, _)) = (self.to_source)(self.tokens.position(at))?;
        (!is_library(&file)).then_some((file, line + 1))
    }

    pub(super) fn is_own(&self, at: usize) -> bool {
        self.place(at).is_some()
    }

    pub(super) fn allows_change(&self, at: usize) -> bool {
        self.place(at)
            .is_some_and(|(file, line)| self.allowed.contains(format!("{file}:{line}").as_str()))
    }
}

/// Returns the text that the build appends to the script.
pub(super) fn list_of_allowed_changes(folder: &Path, source_map: &str) -> String {
    let map: serde_json::Value = serde_json::from_str(source_map).unwrap_or_default();
    let files = map["sources"].as_array().into_iter().flatten().filter_map(|it| it.as_str());
    let mut list = String::new();
    for file in files.filter(|it| !is_library(it)) {
        let text = onebox_input::text::read(folder.join(file)).unwrap_or_default();
        let lines = text.lines().enumerate().filter(|(_, line)| line.contains(ALLOW_COMMENT));
        list.extend(lines.map(|(at, _)| format!("{ALLOW_COMMENT} {file}:{}\n", at + 1)));
    }
    list
}

pub(super) fn is_library(file: &str) -> bool {
    file.contains("node_modules/")
}
