//! The choices with which a file was read, in a form that a later run can apply to its own file.
//!
//! Invariant: a reading has no value of `--set`, because clusters store it.

use clap::Parser;
use onebox_spreadsheets::{Options, Table};
use serde::{Deserialize, Serialize};

use super::flags::ReadingFlags;

/// The flags that differ between two runs only if the user has changed the command.
const NEVER_DETECTED: [&str; 8] =
    ["--columns", "--dialect", "--ignore", "--map", "--null", "--scale", "--set", "--time-zone"];
/// The flags that a reading lacks only if no value of its file depends on them.
const ONLY_IF_NEEDED: [&str; 2] = ["--dates", "--decimal"];

/// The flags that select rows, and are no part of a reading. Equal lines of two sheets are
/// different rows.
const SELECTING: [&str; 3] = ["--footer", "--hidden", "--sheet"];

type Flag = (String, String);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Reading {
    pub(super) method: String,
    /// Release 0.2.0 has read the file, by rules that no flag selects. No run repeats this reading.
    pub(super) as_format_4: bool,
    pub(super) flags: Vec<Flag>,
}

#[derive(Parser)]
#[command(no_binary_name = true)]
struct Words {
    #[command(flatten)]
    flags: ReadingFlags,
}

impl Reading {
    pub(super) fn of(table: &Table, method: &str) -> Reading {
        let mut flags = table.reading();
        flags.retain(|(flag, _)| !SELECTING.contains(&&flag[..]));
        for (_, value) in flags.iter_mut().filter(|(flag, _)| flag == "--set") {
            value.truncate(value.find('=').unwrap_or(0));
        }
        Reading { method: method.to_owned(), as_format_4: false, flags }
    }

    /// Takes the key, the selection of rows and the values of `--set` from `given`. Returns `None`
    /// if a value is missing, or if this build lacks a flag.
    pub(super) fn options(&self, given: &Options) -> Option<Options> {
        let word = |(flag, value): &Flag| match &flag[..] {
            "--set" => {
                let (field, constant) = given.set.iter().find(|(field, _)| field == value)?;
                Some(format!("--set={field}={constant}"))
            }
            _ => Some(format!("{flag}={value}")),
        };
        let words: Vec<String> = self.flags.iter().map(word).collect::<Option<_>>()?;
        let options = Words::try_parse_from(words).ok()?.flags.options();
        let Options { key, sheet, footer, hidden, .. } = given.clone();
        Some(Options { key, sheet, footer, hidden, ..options })
    }

    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.flags.iter().find(|(flag, _)| flag == name).map(|(_, value)| &value[..])
    }

    pub(super) fn count(&self, name: &str) -> usize {
        self.flags.iter().filter(|(flag, _)| flag == name).count()
    }

    pub(super) fn without(&self, name: &str) -> Reading {
        let mut reading = self.clone();
        reading.flags.retain(|(flag, _)| flag != name);
        reading
    }

    /// Returns true if a row that is in the files of both readings has the same request in both.
    pub(super) fn agrees_with(&self, other: &Reading) -> bool {
        let is_unused = |(flag, _): &Flag| {
            ONLY_IF_NEEDED.contains(&&flag[..]) && self.value(flag).and(other.value(flag)).is_none()
        };
        self.beyond(other).chain(other.beyond(self)).all(is_unused)
    }

    /// Returns true if one command line can have led to both readings.
    pub(super) fn has_command_of(&self, other: &Reading) -> bool {
        let mut differences = self.beyond(other).chain(other.beyond(self));
        !differences.any(|(flag, _)| NEVER_DETECTED.contains(&&flag[..]))
    }

    /// Returns true if the commands differ at most in how they assign columns to fields.
    pub(super) fn has_values_of(&self, other: &Reading) -> bool {
        let rest = |it: &Reading| it.without("--columns").without("--ignore").without("--map");
        rest(self).has_command_of(&rest(other))
    }

    /// Returns the columns that only this reading maps or ignores.
    pub(super) fn columns_beyond(&self, former: &Reading) -> Vec<String> {
        let columns = self.beyond(former).filter_map(|(flag, value)| match &flag[..] {
            "--ignore" => Some(value.clone()),
            "--map" => value.rsplit_once('=').map(|(column, _)| column.to_owned()),
            _ => None,
        });
        columns.collect()
    }

    /// Describes how this reading differs from a later one, like `without --scale amount=2`.
    pub(super) fn contrast(&self, later: &Reading) -> String {
        let list = |word: &str, one: &Reading, other: &Reading| {
            let flags =
                String::from_iter(one.beyond(other).map(|(it, value)| format!(" {it} {value}")));
            (!flags.is_empty()).then(|| format!("{word}{flags}"))
        };
        let parts = [list("with", self, later), list("without", later, self)];
        Vec::from_iter(parts.into_iter().flatten()).join(", ")
    }

    fn beyond<'r>(&'r self, other: &'r Reading) -> impl Iterator<Item = &'r Flag> {
        self.flags.iter().filter(|flag| !other.flags.contains(flag))
    }
}
