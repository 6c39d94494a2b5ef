//! Rejects comparisons of handles and tests of their truth, which no type of TypeScript can forbid.
//!
//! tsc refuses to test `void` for truth, and to order or print a `symbol`. The check therefore gives
//! handles these types in copies of the project, in which each `===` has become a `<=`.
//!
//! Invariant: the files of the project stay as they are, and each copy keeps their line numbers.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use onebox_javascript::trials::{with_ordering_operators, without_optional_values};
use regex_lite::Regex;
use serde_json::json;

use super::types::HANDLE;
use super::{files_in, tools};

/// A misuse, and the way to make tsc report it.
struct Trial {
    handle: &'static str,
    /// The numbers of the errors of tsc.
    codes: &'static [u32],
    rewrite: fn(&str) -> String,
    problem: &'static str,
}

const TRIALS: [Trial; 2] = [
    Trial {
        handle: "void",
        codes: &[1345],
        rewrite: without_optional_values,
        problem: "tests a personal value for truth; test an `optional` field with `=== undefined`",
    },
    Trial {
        handle: "symbol",
        codes: &[2469, 2731],
        rewrite: with_ordering_operators,
        problem: "compares or converts a personal value",
    },
];

const REMEDY: &str = "`apply` and the body of a workflow run again after an erasure, so they can \
    only pass personal values on. Decide in the feature, and record the decision in the event. In a \
    workflow, sort or decide in a transaction: `flow.transact(\"decide\", Decision, (tx) => ({ \
    isMatch: tx.openPersonal(email) === \"ann@example.com\" }))`. A released version of `apply` \
    keeps its comparison after a test of `rows.version()`, with a cast `as unknown as string`. See \
    docs/build/personal-data.md";

const TYPE_REMEDY: &str = "Here a personal value is a handle, which fits only a field with the \
    mark `(onebox.field).personal`. Mark that field, or compute the value in the feature, and \
    record it in the event. A key cannot be personal: use the id of the person as the key, and an \
    index on the value. If the table is deployed, push that change first, and the marks after \
    it. See docs/build/personal-data.md";

/// Adds the remedy to the errors of tsc if they concern a handle.
pub(super) fn explain(errors: io::Error) -> io::Error {
    match errors.to_string() {
        text if concerns_handle(&text) => io::Error::other(format!("{text}\n{TYPE_REMEDY}")),
        _ => errors,
    }
}

/// An object with a handle among its fields appears in errors about its other fields, too.
fn concerns_handle(errors: &str) -> bool {
    errors.split('\'').any(|quoted| quoted.contains("Handle<") && !quoted.contains('{'))
}

/// Checks a project whose types are correct.
pub(super) fn check(folder: &Path) -> io::Result<()> {
    let mut errors = BTreeSet::new();
    for trial in &TRIALS {
        let found = trial.run(folder, trial.handle)?;
        if found.is_empty() {
            continue;
        }
        // The code can have symbols of its own.
        let unrelated = trial.run(folder, "onebox.Handle<T>")?;
        errors.extend(found.difference(&unrelated).map(|it| (it.clone(), trial.problem)));
    }
    let lines = errors.iter().map(|((file, line), problem)| format!("{file}:{line}: {problem}\n"));
    match String::from_iter(lines) {
        text if text.is_empty() => Ok(()),
        text => Err(io::Error::other(text + REMEDY)),
    }
}

impl Trial {
    /// Returns the files and lines that tsc reports if handles have this type.
    fn run(&self, folder: &Path, handle: &str) -> io::Result<BTreeSet<(String, usize)>> {
        let name = format!(".onebox-{}-handles", std::process::id());
        let copy = folder.join(&name);
        let ran = self.write_copy(folder, &copy, handle).map(|()| tools::run_tsc(folder, &name));
        // The build skips hidden folders, so one that is left behind does no harm.
        let _ = fs::remove_dir_all(&copy);
        let output = ran?.err().map(|error| error.to_string()).unwrap_or_default();
        let form = Regex::new(r"(?m)^(\S.*?)\((\d+),\d+\): error TS(\d+): ");
        let form = form.expect("the pattern is valid");
        let places = form.captures_iter(&output).filter_map(|parts| {
            let file = parts[1].strip_prefix(&name)?.strip_prefix('/')?;
            let line = parts[2].parse().ok()?;
            let is_misuse = self.codes.contains(&parts[3].parse().ok()?);
            (is_misuse && file.starts_with("src/")).then(|| (file.to_owned(), line))
        });
        Ok(places.collect())
    }

    fn write_copy(&self, folder: &Path, copy: &Path, handle: &str) -> io::Result<()> {
        let declaration = format!("export type $Handle<T> = {handle};");
        for part in ["src", "generated"] {
            for (name, path) in files_in(&folder.join(part)).map_err(io::Error::other)? {
                let text = String::from_utf8_lossy(&fs::read(path)?).into_owned();
                let text = match (part, &name[..]) {
                    ("src", name) if name.ends_with(".ts") => (self.rewrite)(&text),
                    ("generated", "schema.ts") => {
                        with_present_values(&text).replace(HANDLE, &declaration)
                    }
                    _ => text,
                };
                let target = copy.join(part).join(name);
                target.parent().map_or(Ok(()), fs::create_dir_all)?;
                fs::write(target, text)?;
            }
        }
        let settings = json!({
            "extends": "../tsconfig.json",
            "include": ["src", "generated"],
            "compilerOptions": { "pretty": false, "incremental": false, "composite": false },
        });
        fs::write(copy.join("tsconfig.json"), settings.to_string())?;
        fs::write(copy.join("package.json"), tools::manifest(folder).to_string())
    }
}

/// tsc accepts a test of `void | undefined`, so no personal field may be optional.
fn with_present_values(schema: &str) -> String {
    let optional = Regex::new(r"\??(: onebox\.Personal<[^>]+>)( \| undefined)?;");
    optional.expect("the pattern is valid").replace_all(schema, "$1;").into_owned()
}
