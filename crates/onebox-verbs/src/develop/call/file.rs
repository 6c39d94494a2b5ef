//! `call --file`: checks all lines of a file, and then sends one after the other.
//!
//! Each write has an idempotency key. With `--name`, it is also a row of an import. A replica looks
//! the key up before it executes a row.
//!
//! Invariant: the key depends on the name of the file, and on the number and the content of the
//! line. The key of e124071 lacks the part after `@`, and a replica looks that key up, too.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::process::ExitCode;

use onebox_api::http_client::HttpResponse;
use onebox_spreadsheets::Identities;

use super::request::response_of;
use super::{Call, PERSONAL_WARNING, SECRETS_WARNING, print_response, split_line};
use crate::admin_api::AdminApi;
use crate::develop::row_calls::{self, ImportName};
use crate::process::logging::print_error;

pub(super) struct CallFile {
    /// `None` if the lines have only their keys.
    import: Option<ImportName>,
    lines: Vec<Line>,
}

/// A call in a file.
struct Line {
    /// The file and the line, for errors.
    place: String,
    /// The parts of the key before and after the number of the attempt.
    key: (String, String),
    /// The identity in the import.
    row: String,
    method: String,
    json: String,
    call: Call,
}

/// Reads a file. `name` replaces the name of the file. Only with it, the file is an import.
pub(super) fn read(
    path: &Path,
    (key, name): (Option<&str>, Option<&str>),
    parse: impl Fn(&str, &str) -> Result<Call, String>,
) -> Result<CallFile, String> {
    let file = path.display();
    let text = onebox_input::text::read(path).map_err(|it| format!("cannot read {file}: {it}"))?;
    let import = name.map(ImportName::new).transpose()?;
    let name = name.map(AsRef::as_ref).or(path.file_name()).filter(|_| key.is_none());
    let suffix = name.map(|name| format!("@{:016x}", hash(&name.to_string_lossy())));
    let (prefix, suffix) = (key.unwrap_or("line"), suffix.unwrap_or_default());
    let (mut lines, mut identities) = (Vec::new(), Identities::default());
    for (number, line) in (1_u64..).zip(text.lines()) {
        let Some((method, json)) = split_line(line) else { continue };
        let place = format!("{file}, line {number}");
        let call = parse(method, json).map_err(|error| {
            format!("{place}: {}; nothing was sent", error.replace("line 1, column", "column"))
        })?;
        lines.push(Line {
            place,
            key: (format!("{prefix}-{number}-{:016x}", hash(line.trim())), suffix.clone()),
            row: identities.of_content(method, &call.content)?,
            method: method.to_owned(),
            json: json.to_owned(),
            call,
        });
    }
    if lines.iter().any(|line| line.call.is_write && line.call.is_personal) {
        print_error(PERSONAL_WARNING);
    }
    Ok(CallFile { import, lines })
}

/// With the name of the file as `--name`, the lines keep the keys of a run without that flag.
pub(super) fn advise_name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    format!(
        "without --name, an inserted line makes the later lines of {} take effect again; give new \
         calls a new --name, or continue an earlier run with --name {name:?} before you move \
         a line",
        path.display()
    )
}

impl CallFile {
    /// Returns true if a write would take effect again in another line.
    pub(super) fn depends_on_line_numbers(&self) -> bool {
        self.import.is_none() && self.lines.iter().any(|line| line.call.is_write)
    }

    pub(super) fn send(self, api: &AdminApi) -> Result<ExitCode, String> {
        let mut repeated = 0;
        for line in &self.lines {
            let response = line.send(api, self.import.as_ref());
            let response = response.map_err(|error| format!("{}: {error}", line.place))?;
            repeated += usize::from(response.is_repeated);
            if response.is_repeated && line.call.has_secrets && self.import.is_some() {
                print_error(&format!("{}: skipped; {SECRETS_WARNING}", line.place));
            }
            print_response(&response.body)?;
        }
        if repeated > 0 {
            print_error(&format!(
                "{repeated} of the lines took effect earlier, and had no effect now; a new --name \
                 without --key sends them again"
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Line {
    /// A stored refusal is that of an earlier run, and its cause may be gone, so the next attempt has
    /// another key.
    fn send(&self, api: &AdminApi, import: Option<&ImportName>) -> Result<HttpResponse, String> {
        let (Call { request, is_write, .. }, mut attempt) = (&self.call, 1);
        if let Some(name) = import.filter(|_| *is_write) {
            return self.send_as_row(api, name);
        }
        loop {
            match request.send(api, is_write.then_some(&self.key(attempt))) {
                Err(failure) if failure.is_stored_refusal => attempt += 1,
                response => return Ok(response?),
            }
        }
    }

    /// Like [`Self::send`], for a write of an import.
    fn send_as_row(&self, api: &AdminApi, import: &ImportName) -> Result<HttpResponse, String> {
        let mut attempt = 1;
        loop {
            let quoted = serde_json::Value::from(self.key(attempt)).to_string();
            let key = &quoted[1..quoted.len() - 1];
            let call = import.call((&self.method, &self.json), &self.row, key);
            match row_calls::send(api, &[&call])?.remove(0) {
                Ok(success) => return response_of(&success),
                Err(failure) if failure.is_temporary() => return Err(failure.describe_stall()),
                Err(failure) if failure.repeated => attempt += 1,
                Err(failure) => {
                    let (method, reason) = (&self.method, failure.reason());
                    return Err(format!("the service refused {method}: {reason}"));
                }
            }
        }
    }

    fn key(&self, attempt: u32) -> String {
        let middle = if attempt == 1 { String::new() } else { format!("-{attempt}") };
        format!("{}{middle}{}", self.key.0, self.key.1)
    }
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    /// With another hash, a file that an earlier build has sent would take effect again.
    #[test]
    fn the_hash_of_a_line_never_changes() {
        expect_test::expect!["a80e4146c9b339d9"]
            .assert_eq(&format!("{:016x}", super::hash("ListItems")));
    }
}
