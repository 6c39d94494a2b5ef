//! Writes and parses the declarations in `schema.lock`. A declaration is a line and the indented
//! lines after it.

use std::fmt::Write;

use super::{
    Call, FieldApi, Lock, LockedEnum, LockedField, LockedIndex, LockedMessage, LockedMethod,
    LockedRoute, LockedTable,
};
use crate::SchemaError;
use crate::model::Retirable;

impl Lock {
    /// Returns the text of each declaration, without the last line break.
    pub(super) fn declarations(&self) -> Vec<String> {
        let mut all = vec![
            format!("newest_version {}", self.newest_version),
            format!("service {}{}", self.service, flag(self.json_numbers, "json_numbers")),
        ];
        for (id, name) in &self.events {
            let since = self.since_versions.get(id).map(|version| format!(" since {version}"));
            all.push(format!("event {id} {name}{}", since.unwrap_or_default()));
        }
        all.extend(self.tables.iter().map(|(id, table)| table_text(*id, table)));
        all.extend(self.removed_tables.iter().map(|id| format!("removed_table {id}")));
        all.extend(self.layouts.iter().map(|id| format!("layout {id:016x}")));
        all.extend(self.messages.iter().map(|(name, message)| message_text(name, message)));
        all.extend(self.enums.iter().map(|(name, values)| enum_text(name, values)));
        for LockedMethod { name, read_only, call: Call { request, response } } in &self.methods {
            all.push(format!(
                "method {name} {request} {response}{}",
                flag(*read_only, "read_only")
            ));
        }
        for (name, LockedRoute { method, body, fields }) in &self.routes {
            let fields = String::from_iter(fields.iter().flat_map(|it| [" ", it.as_str()]));
            all.push(format!("route {name} {method}{}{fields}", flag(*body, "body")));
        }
        all.extend(self.refusals.iter().map(|(name, code)| format!("refusal {name} {code}")));
        for (name, Call { request, response }) in &self.hooks {
            all.push(format!("hook {name} {request} {response}"));
        }
        all.extend(
            self.calls.iter().map(|(request, response)| format!("call {request} {response}")),
        );
        all.extend(self.retired.iter().map(|(kind, name)| format!("retired {kind} {name}")));
        let removed = self.removed_names.iter();
        all.extend(removed.map(|(of, name)| format!("removed_name {of} {}", escaped(name))));
        all
    }

    /// Parses lines with their numbers. `draft` is 0 if no line sets it.
    pub(super) fn from_lines<'t>(
        lines: impl IntoIterator<Item = (usize, &'t str)>,
    ) -> Result<Lock, SchemaError> {
        let mut reader = LockReader::default();
        for (number, line) in lines {
            let invalid = || error(number, "invalid line; restore the committed file");
            reader.line(line).ok_or_else(invalid)?;
        }
        Ok(reader.lock)
    }
}

pub(super) fn error(line: usize, message: &str) -> SchemaError {
    SchemaError { file: "schema.lock".to_owned(), line, message: message.to_owned() }
}

fn flag(is_set: bool, word: &str) -> String {
    if is_set { format!(" {word}") } else { String::new() }
}

fn table_text(id: u32, table: &LockedTable) -> String {
    let mut text =
        format!("table {id} {} {}\n  key {}", table.name, table.row, table.key.join(" "));
    for (position, index) in table.indexes.iter().enumerate() {
        let kind = match (index.unique, index.since_version) {
            (true, 1) => "unique".to_owned(),
            (true, version) => format!("since {version} unique"),
            (false, 1) => "many".to_owned(),
            (false, version) => format!("since {version} many"),
        };
        let _ = write!(text, "\n  index {} {kind} {}", position + 1, index.fields.join(" "));
    }
    text.extend(table.is_canvas.then_some("\n  canvas"));
    text.extend((table.declared_id != id).then(|| format!("\n  declared {}", table.declared_id)));
    text.extend(table.past.replayed_as.map(|id| format!("\n  from_events {id}")));
    text.extend(table.past.converted_as.map(|id| format!("\n  from_rows {id}")));
    let lineage = table.past.source_lineage;
    text.extend(lineage.map(|[rows, events]| format!("\n  source {rows} {events}")));
    text.extend(table.past.backfilled.iter().map(|number| format!("\n  backfilled {number}")));
    let former_names = table.past.former_names.iter();
    text.extend(former_names.map(|(number, name)| format!("\n  renamed {number} {name}")));
    text.extend(table.filled_in.map(|version| format!("\n  filled {version}")));
    text.extend(table.replaced_in.map(|version| format!("\n  replaced {version}")));
    text
}

fn message_text(name: &str, message: &LockedMessage) -> String {
    let mut text = format!("message {name}");
    for (number, field) in &message.fields {
        let LockedField { name, kind, label, new_id, personal, person_kind, api } = field;
        let (new_id, api) = (flag(*new_id, "new_id"), api_text(api));
        let mut personal = flag(*personal, "personal").to_string();
        personal.extend((!person_kind.is_empty()).then(|| format!(" person_kind={person_kind}")));
        let _ = write!(text, "\n  {number} {name} {kind} {label}{new_id}{personal}{api}");
    }
    for (first, last) in &message.reserved {
        let _ = write!(text, "\n  reserved {first} {last}");
    }
    text
}

fn api_text(api: &FieldApi) -> String {
    let mut text = flag(api.secret, "secret") + &flag(api.prepared, "prepared");
    text.extend(api.json_name.as_ref().map(|name| format!(" json={}", escaped(name))));
    text.push_str(&flag(api.required, "required"));
    text.extend(api.min.map(|min| format!(" min={min}")));
    text.extend(api.max.map(|max| format!(" max={max}")));
    text.extend(api.max_length.map(|length| format!(" max_length={length}")));
    text.extend(api.max_items.map(|items| format!(" max_items={items}")));
    text.extend(api.pattern.as_ref().map(|pattern| format!(" pattern={}", escaped(pattern))));
    text
}

fn enum_text(name: &str, enumeration: &LockedEnum) -> String {
    let mut text = format!("enum {name}");
    for (number, name) in &enumeration.values {
        let aliases = enumeration.aliases.get(number).into_iter().flatten();
        let names: Vec<&str> = aliases.chain([name]).map(String::as_str).collect();
        let _ = write!(text, "\n  {number} {}", names.join(" "));
    }
    for (first, last) in &enumeration.reserved {
        let _ = write!(text, "\n  reserved {first} {last}");
    }
    text
}

/// Returns a text as one word: white space and `%` become `%` and four hexadecimal digits.
fn escaped(text: &str) -> String {
    let escape = |character: char| match character.is_whitespace() || character == '%' {
        true => format!("%{:04X}", u32::from(character)),
        false => character.to_string(),
    };
    text.chars().map(escape).collect()
}

fn unescaped(word: &str) -> Option<String> {
    let mut pieces = word.split('%');
    let mut text = pieces.next()?.to_owned();
    for piece in pieces {
        let (digits, rest) = piece.split_at_checked(4)?;
        text.push(char::from_u32(u32::from_str_radix(digits, 16).ok()?)?);
        text.push_str(rest);
    }
    Some(text)
}

/// The declaration to which the following indented lines belong.
#[derive(Default)]
enum Section {
    #[default]
    None,
    Table(u32),
    Message(String),
    Enum(String),
}

#[derive(Default)]
struct LockReader {
    lock: Lock,
    section: Section,
}

impl LockReader {
    /// Parses one line. Returns `None` if the line is invalid.
    fn line(&mut self, line: &str) -> Option<()> {
        let words: Vec<&str> = line.split_whitespace().collect();
        if line.starts_with(' ') {
            return self.indented_line(&words);
        }
        self.section = Section::None;
        match words[..] {
            ["draft", number] => number.parse().ok().map(|number| self.lock.draft = number),
            ["released", version] => {
                version.parse().ok().map(|version| self.lock.released = Some(version))
            }
            ["edition", "2027", "since_version", version] => {
                let version = version.parse().ok()?;
                unless_duplicate(self.lock.absent_times_since_version.replace(version))
            }
            ["runtime", "2", "since_version", version] => {
                unless_duplicate(self.lock.runtime_since_version.replace(version.parse().ok()?))
            }
            ["apply", _, _, _, _] => Some(()),
            ["newest_version", version] => {
                version.parse().ok().map(|version| self.lock.newest_version = version)
            }
            ["service", name, ref rest @ ..] => {
                self.lock.service = name.to_owned();
                has_flag(rest, "json_numbers").map(|is_set| self.lock.json_numbers = is_set)
            }
            ["event", id, name] => {
                unless_duplicate(self.lock.events.insert(id.parse().ok()?, name.to_owned()))
            }
            ["event", id, name, "since", version] => {
                let id = id.parse().ok()?;
                self.lock.since_versions.insert(id, version.parse().ok()?);
                unless_duplicate(self.lock.events.insert(id, name.to_owned()))
            }
            ["table", id, name, row] => {
                let id = id.parse().ok()?;
                self.section = Section::Table(id);
                let table = LockedTable {
                    name: name.to_owned(),
                    row: row.to_owned(),
                    declared_id: id,
                    ..LockedTable::default()
                };
                unless_duplicate(self.lock.tables.insert(id, table))
            }
            ["removed_table", id] => {
                self.lock.removed_tables.insert(id.parse().ok()?).then_some(())
            }
            ["layout", id] => u64::from_str_radix(id, 16).ok().map(|id| self.lock.layouts.push(id)),
            ["message", name] => {
                self.section = Section::Message(name.to_owned());
                unless_duplicate(
                    self.lock.messages.insert(name.to_owned(), LockedMessage::default()),
                )
            }
            ["enum", name] => {
                self.section = Section::Enum(name.to_owned());
                unless_duplicate(self.lock.enums.insert(name.to_owned(), LockedEnum::default()))
            }
            ["method", name, request, response, ref rest @ ..] => {
                let (read_only, call) = (has_flag(rest, "read_only")?, call(request, response));
                self.lock.methods.push(LockedMethod { name: name.to_owned(), read_only, call });
                Some(())
            }
            ["route", verb, path, method, ref rest @ ..] => {
                let (flags, fields) =
                    rest.split_at(rest.iter().take_while(|it| !it.contains('=')).count());
                let fields = fields.iter().map(|it| (*it).to_owned()).collect();
                let route = LockedRoute {
                    method: method.to_owned(),
                    body: has_flag(flags, "body")?,
                    fields,
                };
                unless_duplicate(self.lock.routes.insert(format!("{verb} {path}"), route))
            }
            ["refusal", name, code] => {
                unless_duplicate(self.lock.refusals.insert(name.to_owned(), code.to_owned()))
            }
            ["hook", name, input, output] => {
                unless_duplicate(self.lock.hooks.insert(name.to_owned(), call(input, output)))
            }
            ["call", request, response] => {
                unless_duplicate(self.lock.calls.insert(request.to_owned(), response.to_owned()))
            }
            ["removed_name", of, name] => {
                self.lock.removed_names.insert((of.to_owned(), unescaped(name)?)).then_some(())
            }
            ["retired", kind, ref name @ ..] => {
                let kind = Retirable::ALL.into_iter().find(|known| known.to_string() == kind)?;
                self.lock.retired.insert((kind, name.join(" "))).then_some(())
            }
            _ => None,
        }
    }

    fn indented_line(&mut self, words: &[&str]) -> Option<()> {
        let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        match &self.section {
            Section::None => None,
            Section::Table(id) => {
                let table = self.lock.tables.get_mut(id)?;
                match words {
                    ["key", fields @ ..] => table.key = owned(fields),
                    ["canvas"] => table.is_canvas = true,
                    ["declared", id] => table.declared_id = id.parse().ok()?,
                    ["from_events", id] => table.past.replayed_as = Some(id.parse().ok()?),
                    ["from_rows", id] => table.past.converted_as = Some(id.parse().ok()?),
                    ["source", rows, events] => {
                        table.past.source_lineage =
                            Some([rows.parse().ok()?, events.parse().ok()?]);
                    }
                    ["backfilled", number] => {
                        table.past.backfilled.insert(number.parse().ok()?);
                    }
                    ["renamed", number, name] => {
                        table.past.former_names.insert((number.parse().ok()?, (*name).to_owned()));
                    }
                    ["filled", version] => table.filled_in = Some(version.parse().ok()?),
                    ["replaced", version] => table.replaced_in = Some(version.parse().ok()?),
                    ["index", _, "since", version, unique @ ("unique" | "many"), fields @ ..] => {
                        table.indexes.push(LockedIndex {
                            unique: *unique == "unique",
                            since_version: version.parse().ok()?,
                            fields: owned(fields),
                        });
                    }
                    ["index", _, unique @ ("unique" | "many"), fields @ ..] => {
                        table.indexes.push(LockedIndex {
                            unique: *unique == "unique",
                            since_version: 1,
                            fields: owned(fields),
                        });
                    }
                    _ => return None,
                }
                Some(())
            }
            Section::Message(name) => {
                let message = self.lock.messages.get_mut(name)?;
                match words {
                    ["reserved", first, last] => {
                        message.reserved.insert((first.parse().ok()?, last.parse().ok()?));
                        Some(())
                    }
                    [number, name, kind, label, rest @ ..] => {
                        let (name, kind, label) =
                            ((*name).to_owned(), (*kind).to_owned(), (*label).to_owned());
                        let new_id = rest.first() == Some(&"new_id");
                        let personal = rest.first() == Some(&"personal");
                        let rest = &rest[usize::from(new_id || personal)..];
                        let of_person = rest.first().and_then(|it| it.strip_prefix("person_kind="));
                        let api = parse_api(&rest[usize::from(of_person.is_some())..])?;
                        let person_kind = of_person.unwrap_or_default().to_owned();
                        let field =
                            LockedField { name, kind, label, new_id, personal, person_kind, api };
                        unless_duplicate(message.fields.insert(number.parse().ok()?, field))
                    }
                    _ => None,
                }
            }
            Section::Enum(name) => {
                let enumeration = self.lock.enums.get_mut(name)?;
                match words {
                    ["reserved", first, last] => {
                        enumeration.reserved.insert((first.parse().ok()?, last.parse().ok()?));
                        Some(())
                    }
                    [number, aliases @ .., name] => {
                        let number = number.parse().ok()?;
                        if !aliases.is_empty() {
                            enumeration.aliases.insert(number, owned(aliases));
                        }
                        unless_duplicate(enumeration.values.insert(number, (*name).to_owned()))
                    }
                    _ => None,
                }
            }
        }
    }
}

fn parse_api(words: &[&str]) -> Option<FieldApi> {
    let mut api = FieldApi::default();
    for word in words {
        match word.split_once('=').unwrap_or((word, "")) {
            ("secret", "") => api.secret = true,
            ("prepared", "") => api.prepared = true,
            ("required", "") => api.required = true,
            ("json", name) => api.json_name = Some(unescaped(name)?),
            ("min", number) => api.min = Some(number.parse().ok()?),
            ("max", number) => api.max = Some(number.parse().ok()?),
            ("max_length", number) => api.max_length = Some(number.parse().ok()?),
            ("max_items", number) => api.max_items = Some(number.parse().ok()?),
            ("pattern", pattern) => api.pattern = Some(unescaped(pattern)?),
            _ => return None,
        }
    }
    Some(api)
}

/// Returns whether the last words of a line are `flag`, or `None` if they are other words.
fn has_flag(words: &[&str], flag: &str) -> Option<bool> {
    (words.is_empty() || words == [flag]).then_some(!words.is_empty())
}

fn call(request: &str, response: &str) -> Call {
    Call { request: request.to_owned(), response: response.to_owned() }
}

fn unless_duplicate<T>(before: Option<T>) -> Option<()> {
    before.is_none().then_some(())
}
