//! Spells out the fields that a `put` of edition 2026 omits, for `onebox upgrade`.
//!
//! Invariant: an edited `put` writes the same row as before. Defaults therefore precede a spread,
//! because an object can have more properties than its type.

use std::path::Path;
use std::{fs, io};

use onebox_schema::model::Edition;
use prost_reflect::{FieldDescriptor, Kind};
use regex_lite::Regex;

use super::put_findings::{self, Finding};
use super::trial_types::{Diagnostic, read_model};
use super::{files_in, identifiers, tools, types};

/// Edits the sources of a built project, and describes each edit. The type check reports each `put`
/// that has no safe edit.
pub(crate) fn complete_puts(folder: &Path) -> io::Result<Vec<String>> {
    let mut model = read_model(folder)?;
    model.edition = Edition::E2027;
    let schema = types::text(&model).map_err(io::Error::other)?;
    let omitted = |row: &str| format!("$Omitted<{row}, $Given>");
    let findings = put_findings::find(folder, &model, &schema, omitted)?;
    // A default would hide the error about a renamed field.
    if findings.is_empty() || tools::run_tsc(folder, "tsconfig.json").is_err() {
        return Ok(Vec::new());
    }
    let may_spread = !has_getters(folder)?;
    let mut edits = Vec::new();
    // An edit moves only the places after it. Other projects can share a file outside the folder.
    for finding in findings.iter().rev().filter(|it| !it.place.file.starts_with("..")) {
        let Diagnostic { file, line, .. } = &finding.place;
        let path = folder.join(file);
        let Ok(source) = String::from_utf8(fs::read(&path)?) else { continue };
        if let Some(edit) = complete(&source, finding, may_spread) {
            fs::write(&path, edit.source)?;
            edits.push(format!("{file}:{line}: added to put: {}", edit.defaults));
        }
    }
    edits.reverse();
    Ok(edits)
}

/// `put` calls the getters of a class, but a spread skips them.
fn has_getters(folder: &Path) -> io::Result<bool> {
    let getter = Regex::new(r"\bget\s+\w+\s*\(\)").expect("the pattern is valid");
    for path in files_in(&folder.join("src")).map_err(io::Error::other)?.values() {
        if getter.is_match(&String::from_utf8_lossy(&fs::read(path)?)) {
            return Ok(true);
        }
    }
    Ok(false)
}

struct Edit {
    source: String,
    defaults: String,
}

fn complete(source: &str, finding: &Finding, may_spread: bool) -> Option<Edit> {
    let (table, call) = text_from(source, &finding.place)?.split_once(".put(")?;
    // The tables of `(old ? rows.a : rows.b).put(row)` can differ in their defaults.
    if !table.trim_end().chars().all(|it| it.is_alphanumeric() || "._$".contains(it)) {
        return None;
    }
    let call = call.trim_start();
    let argument = *split_list(call)?.0.first()?;
    let properties = match argument.strip_prefix('{').and_then(split_list) {
        Some((properties, "}")) => Some(properties),
        _ if may_spread => None,
        _ => return None,
    };
    let defaults = defaults(&finding.fields, properties.as_deref().unwrap_or_default())?;
    let whole = match properties {
        None => format!("{{ {defaults}, ...{argument} }}"),
        Some(properties) => extend_literal(argument, &properties, &defaults),
    };
    let before = &source[..source.len() - call.len()];
    Some(Edit { source: format!("{before}{whole}{}", &call[argument.len()..]), defaults })
}

fn text_from<'s>(source: &'s str, place: &Diagnostic) -> Option<&'s str> {
    // tsc counts these characters as ends of lines.
    if source.contains(['\u{2028}', '\u{2029}']) {
        return None;
    }
    let mut rest = source.trim_start_matches('\u{feff}');
    for _ in 1..place.line {
        rest = rest.split_once('\n')?.1;
    }
    let mut characters = rest.chars();
    let mut column = 1;
    while column < place.column {
        column += characters.next()?.len_utf16();
    }
    Some(characters.as_str())
}

/// Splits the code after an opening bracket at its commas, and also returns the text from the closing
/// bracket on. Returns `None` for code that needs a parser, such as a comment or a regular expression.
fn split_list(code: &str) -> Option<(Vec<&str>, &str)> {
    let mut items = Vec::new();
    let mut start = 0;
    let mut closers = Vec::<char>::new();
    let mut characters = code.char_indices();
    while let Some((at, character)) = characters.next() {
        match (closers.last().copied(), character) {
            (Some(closer), _) if closer == character => {
                closers.pop();
            }
            (_, '\\') => {
                characters.next();
            }
            (Some('`'), '$') if code[at..].starts_with("${") => {
                characters.next();
                closers.push('}');
            }
            (Some('"' | '\'' | '`'), _) => {}
            (_, '"' | '\'' | '`') => closers.push(character),
            (_, '(') => closers.push(')'),
            (_, '[') => closers.push(']'),
            (_, '{') => closers.push('}'),
            (_, '/') if !is_division(&code[..at], &code[at..]) => return None,
            // The comma of `as Pick<Item, "id">` ends no item.
            (None, '<') if !code[at + 1..].starts_with([' ', '=']) => return None,
            (None, ',' | ')' | '}') => {
                items.extend(Some(code[start..at].trim()).filter(|it| !it.is_empty()));
                if character != ',' {
                    return Some((items, &code[at..]));
                }
                start = at + 1;
            }
            _ => {}
        }
    }
    None
}

fn is_division(before: &str, from_slash: &str) -> bool {
    from_slash.starts_with("/ ")
        && before.trim_end().ends_with(|it: char| it.is_alphanumeric() || it == ')')
}

/// Returns the properties for the fields that a literal does not name, or `None` if it names all.
fn defaults(fields: &[FieldDescriptor], properties: &[&str]) -> Option<String> {
    let mut added = Vec::new();
    for field in fields {
        let name = identifiers::property(field.name());
        if !properties.iter().any(|it| it.split(':').next() == Some(name.as_str())) {
            added.push(format!("{name}: {}", default_of(field)));
        }
    }
    (!added.is_empty()).then(|| added.join(", "))
}

fn default_of(field: &FieldDescriptor) -> String {
    let text = match field.kind() {
        _ if field.is_map() => "new Map()",
        _ if field.is_list() => "[]",
        _ if field.supports_presence() => "undefined",
        Kind::Enum(values) => return format!("{:?}", values.default_value().name()),
        Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64 => "0n",
        Kind::Bool => "false",
        Kind::String => "\"\"",
        Kind::Bytes => "new Uint8Array()",
        _ => "0",
    };
    text.to_owned()
}

/// Keeps the line breaks of the literal, so that the lines in the report stay valid.
fn extend_literal(literal: &str, properties: &[&str], defaults: &str) -> String {
    if properties.is_empty() {
        return format!("{{ {defaults} {}", &literal[1..]);
    }
    if properties.iter().all(|it| it.starts_with(char::is_alphabetic)) {
        let head = literal[..literal.len() - 1].trim_end().trim_end_matches(',');
        return format!("{head}, {defaults}{}", &literal[head.len()..]);
    }
    let tail = literal[1..].trim_start();
    format!("{}{defaults}, {tail}", &literal[..literal.len() - tail.len()])
}
