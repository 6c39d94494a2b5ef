//! Finds the globals of Node and of browsers that the code uses, and that its runtime lacks.
//!
//! Types do not cover libraries, and a library may catch the error and return a wrong result. So
//! esbuild marks each unbound use in the script, after it has removed the branches that `typeof`
//! rules out. A remaining use is guarded if its file or its package tests for the same name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use oxc_sourcemap::SourceMap;
use regex_lite::Regex;

use super::tools;
use crate::engine::program::Program;
use crate::engine::session::Session;

const GLOBALS: &str = "AbortController AbortSignal Blob BroadcastChannel Buffer Bun \
    CompressionStream CryptoKey CustomEvent DOMException DOMParser DecompressionStream Deno Event \
    EventSource EventTarget File FileReader FinalizationRegistry FormData Headers Intl \
    MessageChannel ReadableStream Request Response Temporal TextDecoder TextDecoderStream \
    TextEncoder TextEncoderStream TransformStream URL URLPattern URLSearchParams WeakRef \
    WebAssembly WebSocket Worker WritableStream XMLHttpRequest __dirname __filename atob btoa \
    clearImmediate clearInterval clearTimeout console crypto fetch global performance process \
    queueMicrotask reportError setImmediate setInterval setTimeout structuredClone";
/// A test for `window` or `document` guards all of these.
const GLOBALS_OF_PAGES: &str = "alert document indexedDB localStorage location navigator \
    requestAnimationFrame sessionStorage window";
/// The globals whose members can be missing one by one.
const NAMESPACES: [&str; 4] = ["Intl", "URL", "console", "crypto"];
/// Precedes an unbound name in the output of esbuild.
const MARK: &str = "onebox$global$";

/// Fails for missing globals.
pub(crate) fn check_globals(folder: &Path, program: &Arc<Program>) -> Result<(), String> {
    let allowed = allowed_names(folder)?;
    let mut missing = find(folder, program)?;
    missing.retain(|name, _| !allowed.contains(name));
    if missing.is_empty() {
        return Ok(());
    }
    let lines = String::from_iter(missing.iter().map(|(name, at)| format!("  {name}, at {at}\n")));
    Err(format!(
        "the code uses globals that the runtime lacks:\n{lines}Replace this code. If it never runs, \
         add to package.json: \"onebox\": {}",
        serde_json::json!({ "allowMissing": Vec::from_iter(allowed.iter().chain(missing.keys())) })
    ))
}

fn allowed_names(folder: &Path) -> Result<Vec<String>, String> {
    serde_json::from_value::<Option<_>>(tools::manifest(folder)["onebox"]["allowMissing"].clone())
        .map(Option::unwrap_or_default)
        .map_err(|error| {
            format!("onebox.allowMissing in package.json is no list of names: {error}")
        })
}

/// Returns the first unguarded use of each missing name.
fn find(folder: &Path, program: &Arc<Program>) -> Result<BTreeMap<String, String>, String> {
    // This engine also has the globals that the script itself defines.
    let (session, _) = program.test_session()?;
    let (marked, marked_map) = mark(folder, &program.script, &session)?;
    let to_script = locator(&marked_map)?;
    let to_source = locator(&program.source_map)?;
    let mut testers = BTreeMap::new();
    let mut missing = BTreeMap::new();
    for found in occurrences(&marked, MARK) {
        let (name, after) = split_name(found.after);
        let place = to_script(found.position).and_then(|(_, position)| to_source(position));
        let Some((file, (line, _))) = place else { continue };
        // Validators offer rules for classes like `File`, which no service would use.
        let is_class_test = found.before.ends_with("instanceof ") && owner(&file) != file;
        // `globalThis.name` alone throws no error.
        let is_only_read = found.before.ends_with('_') && !after.starts_with(['(', '.']);
        if is_class_test || is_only_read || session.type_of(name)? != "undefined" {
            continue;
        }
        let owners = testers.entry(name).or_insert_with(|| {
            let files = tests_of(name, &program.script).into_iter().filter_map(&to_source);
            BTreeSet::from_iter(files.map(|(file, _)| owner(&file).to_owned()))
        });
        if !owners.contains(owner(&file)) {
            missing.entry(name.to_owned()).or_insert_with(|| format!("{file}:{}", line + 1));
        }
    }
    Ok(missing)
}

/// Returns the script with marks and without dead branches, and the map back to the script.
fn mark(folder: &Path, script: &str, session: &Session) -> Result<(String, String), String> {
    let names = Vec::from_iter(GLOBALS.split(' ').chain(GLOBALS_OF_PAGES.split(' ')));
    let mut folded = script.to_owned();
    for (start, keyword) in script.match_indices("typeof ") {
        let (name, after) = split_name(&script[start + keyword.len()..]);
        // The same words can stand in a string, which quotes would end. So a define has the type.
        if names.contains(&name) && !after.starts_with(['.', '?', '[', '(']) {
            folded.replace_range(start..start + keyword.len(), "typeof$");
        }
    }
    let mut flags = Vec::new();
    for name in names {
        flags.push(format!("--define:typeof${name}={:?}", session.type_of(name)?));
        flags.push(format!("--define:{name}={MARK}{name}"));
        flags
            .extend(["globalThis", "self"].map(|it| format!("--define:{it}.{name}=_{MARK}{name}")));
    }
    tools::simplify(folder, &folded, &flags)
}

/// Returns the places where the script tests whether a global or its member exists.
fn tests_of(name: &str, script: &str) -> Vec<Position> {
    let before_test = Regex::new(r"(typeof |!)(\w+\.)?$").expect("the pattern is valid");
    let global_object =
        Regex::new(r"(?i)(global|self|window|root)\w*\??\.$").expect("the pattern is valid");
    let is_test = |found: &Occurrence<'_>| {
        // `options.fetch ?? fetch` tests no global.
        if found.before.ends_with('.') && !global_object.is_match(found.before) {
            return false;
        }
        // Reading a bare global would throw.
        let is_property = name.contains('.') || found.before.ends_with('.');
        let is_condition = [" &&", " ||", " ?", "?.", ")", " !=", " =="]
            .iter()
            .any(|it| found.after.starts_with(it));
        let is_whole = !found.after.starts_with(|it| is_in_name(it) || it == '(' || it == '.');
        is_whole && ((is_property && is_condition) || before_test.is_match(found.before))
    };
    let is_of_pages = GLOBALS_OF_PAGES.split(' ').any(|it| it == name);
    let related = ["window", "document"].into_iter().filter(|_| is_of_pages);
    let tests = related.chain([name]).flat_map(|it| occurrences(script, it)).filter(is_test);
    let member_test = format!("{:?} in ", name.rsplit('.').next().unwrap_or(name));
    let mut positions = Vec::from_iter(tests.map(|it| it.position));
    positions.extend(occurrences(script, &member_test).map(|it| it.position));
    positions
}

/// A line and a column, from 0.
pub(super) type Position = (u32, u32);

/// A word, between the other parts of its line.
struct Occurrence<'t> {
    position: Position,
    before: &'t str,
    after: &'t str,
}

fn occurrences<'t>(text: &'t str, word: &'t str) -> impl Iterator<Item = Occurrence<'t>> {
    text.lines().zip(0..).flat_map(move |(line, number)| {
        line.match_indices(word).map(move |(at, _)| Occurrence {
            position: (number, at as u32),
            before: &line[..at],
            after: &line[at + word.len()..],
        })
    })
}

/// Splits a text after its first name, such as `fetch` or `Intl.Segmenter`.
fn split_name(text: &str) -> (&str, &str) {
    let mut rest = text.trim_start_matches(is_in_name);
    if NAMESPACES.contains(&&text[..text.len() - rest.len()])
        && let Some(member) = rest.strip_prefix('.')
    {
        rest = member.trim_start_matches(is_in_name);
    }
    text.split_at(text.len() - rest.len())
}

pub(super) fn is_in_name(it: char) -> bool {
    it.is_alphanumeric() || it == '_' || it == '$'
}

/// Returns the folder of a file's package, or else the file.
fn owner(file: &str) -> &str {
    let Some((_, inside)) = file.rsplit_once("node_modules/") else { return file };
    let end = inside.match_indices('/').nth(usize::from(inside.starts_with('@')));
    end.map_or(file, |(at, _)| &file[..file.len() - inside.len() + at])
}

/// Returns a function from a generated position to its file and its position there.
pub(super) fn locator(
    json: &str,
) -> Result<impl Fn(Position) -> Option<(String, Position)>, String> {
    let map = SourceMap::from_json_string(json)
        .map_err(|error| format!("the source map is invalid: {error}"))?;
    let tokens = Vec::from_iter(map.get_tokens());
    Ok(move |position: Position| {
        let next = tokens.partition_point(|it| (it.get_dst_line(), it.get_dst_col()) <= position);
        let token = &tokens[next.checked_sub(1)?];
        let file = map.get_source(token.get_source_id()?)?;
        Some((file.to_owned(), (token.get_src_line(), token.get_src_col())))
    })
}
