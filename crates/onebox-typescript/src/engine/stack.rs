//! Describes the failure of a script, with the lines of its TypeScript source.

use std::ffi::CStr;

use onebox_quickjs::{Cause, Limits, Stop};
use oxc_sourcemap::SourceMap;

pub(super) const SCRIPT_FILE: &CStr = c"service.js";
/// The innermost calls that an error lists.
const PLACES_MAX: usize = 4;
const MESSAGE_CHARACTERS_MAX: usize = 1_000;

pub(super) fn describe(Stop { cause, stack }: &Stop, limits: Limits, source_map: &str) -> String {
    let exceeds = |limit: String| format!("the code exceeds the limit of {limit}");
    let message = match cause {
        Cause::Steps => exceeds(format!("{} steps", limits.steps)),
        Cause::Time => exceeds(format!("{:?} of processor time", limits.time)),
        Cause::Memory => exceeds(format!("{} bytes of memory", limits.memory_bytes)),
        Cause::Stack => exceeds(format!("{} bytes of stack", limits.stack_bytes)),
        Cause::Error(message) => message.chars().take(MESSAGE_CHARACTERS_MAX).collect(),
        Cause::Unwound(panic) => panic.downcast_ref::<String>().cloned().unwrap_or_default(),
    };
    let places = places(stack, SourceMap::from_json_string(source_map).ok().as_ref());
    let words = ["at"].into_iter().chain(std::iter::repeat("called from"));
    words
        .zip(places)
        .fold(message, |text, (word, (file, line))| format!("{text}, {word} {file}:{line}"))
}

/// Returns the file and the line of the calls in a stack trace, the innermost first.
pub(super) fn places(stack: &str, map: Option<&SourceMap<'_>>) -> Vec<(String, u32)> {
    let (script, table) =
        (SCRIPT_FILE.to_string_lossy(), map.map(SourceMap::generate_lookup_table));
    let place = |frame: &str| {
        let (line, column) =
            frame.rsplit_once(&*script)?.1.trim_matches([':', ')']).split_once(':')?;
        let [line, column]: [u32; 2] = [line.parse().ok()?, column.parse().ok()?];
        let Some((map, table)) = map.zip(table.as_ref()) else {
            return Some((script.to_string(), line));
        };
        let token = map.lookup_source_view_token_approx(
            table,
            line.checked_sub(1)?,
            column.saturating_sub(1),
        )?;
        Some((token.get_source()?.to_owned(), token.get_src_line() + 1))
    };
    let mut places = Vec::from_iter(stack.lines().filter_map(place).take(PLACES_MAX));
    places.dedup();
    places
}
