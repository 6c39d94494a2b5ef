//! The signs that a run does not simply continue its import, and the decision about them.

use std::fmt;
use std::io::IsTerminal;

use crate::process::logging::print_error;
use crate::terminal::grouped;

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum IfSeen {
    Stop,
    Continue,
}

/// `contrast` describes the former reading.
pub(super) enum Doubt {
    /// Rows of the file took effect with other values.
    Reread {
        rows: u64,
        line: u64,
        contrast: String,
    },
    /// Two rows have the same mark, each in another reading.
    SharedMark {
        lines: [u64; 2],
    },
    /// Marks belong to no row, and the options that led to them are unknown or do not fit the file.
    Incomparable {
        marks: u64,
        contrast: String,
    },
    /// The options have changed, which affects no row with a mark.
    OtherOptions {
        contrast: String,
    },
    OtherSheet,
    OtherConstants,
    /// The file lacks only rows that came from its rejected rows.
    Unmended {
        missing: u64,
    },
    OtherFile {
        known: u64,
        missing: u64,
    },
    LongerFile {
        known: u64,
        added: u64,
    },
    Copy {
        original: String,
    },
}

impl Doubt {
    /// Returns an error unless the run continues.
    pub(super) fn settle(&self, choice: Option<IfSeen>) -> Result<(), String> {
        let is_asked =
            choice.is_none() && std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        if is_asked {
            print_error(&format!("{self}\ncontinue? [y/N]"));
            let answer = std::io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
            return match &answer.trim().to_lowercase()[..] {
                "y" | "yes" => Ok(()),
                _ => Err("it was not confirmed".to_owned()),
            };
        }
        if choice != Some(IfSeen::Continue) {
            return Err(format!("{self}; --if-seen continue accepts this"));
        }
        print_error(&format!("warning: {self}"));
        Ok(())
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Doubt::Reread { rows, line, contrast } => write!(
                f,
                "{} of its rows, first line {line}, took effect with other values, because they were \
                 read {contrast}; use the former options, or import only the other rows with the new ones",
                grouped(*rows)
            ),
            Doubt::SharedMark { lines: [one, other] } => write!(
                f,
                "line {one} with former options equals line {other} with later ones, so both are \
                 skipped, although only one took effect; move the new rows to a file with another \
                 name"
            ),
            Doubt::Incomparable { marks, contrast } => write!(
                f,
                "{} rows of this import were read {contrast}, and match no row now; if the file has \
                 them, they take effect again; use the former options, or give new data another --name",
                grouped(*marks)
            ),
            Doubt::OtherOptions { contrast } => {
                write!(f, "the options have changed: earlier rows of this import were read {contrast}")
            }
            Doubt::OtherSheet => f.write_str(
                "the last run of this import read a sheet with another name, and rows that equal \
                 its rows are skipped; give a new sheet its own --name",
            ),
            Doubt::OtherConstants => f.write_str(
                "--set has other values than in the last run of this import; without --key, all rows \
                 take effect again; give new data another --name",
            ),
            Doubt::Unmended { missing } => write!(
                f,
                "{} rows were imported from a mended file of rejected rows, and their old versions \
                 can take effect, too; mend them in this file as well, and keep its name",
                grouped(*missing)
            ),
            Doubt::OtherFile { known, missing } => write!(
                f,
                "this is another file than before under this name, or its rows or options have \
                 changed: it lacks {} of the imported rows, and repeats {}, which are skipped; \
                 keep the name if rows were mended, and give only new data another --name",
                grouped(*missing),
                grouped(*known)
            ),
            Doubt::LongerFile { known, added } => write!(
                f,
                "the file has {} more rows than the last one under this name, and repeats {}, which \
                 are skipped; if these are new data, give it another --name",
                grouped(*added),
                grouped(*known)
            ),
            Doubt::Copy { original } => write!(
                f,
                "the import {original:?} has rows with the same keys or content, and they take \
                 effect again under another name; for a copy of that file, use --name {original:?} \
                 with the options of that import"
            ),
        }
    }
}
