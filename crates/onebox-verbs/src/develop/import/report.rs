//! The progress and the summary of an import, and its file of rejected rows.
//!
//! Invariant: no file is overwritten, because the user may have mended rows in it.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use onebox_spreadsheets::{RejectedRows, Table};
use serde_json::json;
use serde_json::value::RawValue;

use super::Args;
use super::batches::{ConvertedRow, Unsent};
use super::conversion::Conversion;
use crate::develop::call::SECRETS_WARNING;
use crate::develop::row_calls::{Outcome, name_of_file};
use crate::process::logging::print_error;
use crate::terminal::{Form, ProgressBar, Step, grouped};

/// The requests of a dry run, and the rejections, that the terminal shows.
const EXAMPLES_MAX: usize = 10;
/// Only the original file tells how many equal rows there are.
const EQUAL_ROW: &str = "this row or an equal one took effect earlier; if this is a further one, \
                         mend it in the original file, and import that";
/// A mended row has a new identity. With its former one, it would take effect again from an original
/// that is mended, too.
const MENDED_ROWS: &str = "warning: without --key, a mended row is a new row; make the same changes \
                           in the original before you import it again, or both versions can take \
                           effect";

pub(super) struct Report {
    name: String,
    is_dry_run: bool,
    has_name_of_file: bool,
    /// The rows were rejected earlier, and their content identifies them.
    may_equal_other_rows: bool,
    has_imported_mended_rows: bool,
    has_skipped_secrets: bool,
    total: u64,
    /// In a dry run, the valid rows.
    imported: u64,
    earlier: u64,
    /// The earlier rows that have a mark in another reading, and the line of the first one.
    reread: Option<(u64, u64)>,
    rejected: u64,
    /// The lines that are no rows, such as titles. `total` excludes them.
    skipped: u64,
    requests: Vec<String>,
    warnings: Vec<String>,
    file: Option<RejectedFile>,
    progress: ProgressBar,
}

/// Is created with its first row.
struct RejectedFile {
    path: PathBuf,
    encoder: RejectedRows,
    writer: Option<BufWriter<File>>,
}

impl Report {
    pub(super) fn new(arguments: &Args, table: &Table, name: &str) -> Result<Report, String> {
        let encoder = table.rejected_rows(name);
        let path = match &arguments.rejected {
            Some(path) if path.is_file() => {
                return Err(format!("--rejected {} exists; name a new file", path.display()));
            }
            Some(path) => Some(path.clone()),
            None => (!arguments.dry_run).then(|| free_path(&arguments.file, encoder.extension())),
        };
        Ok(Report {
            name: name.to_owned(),
            is_dry_run: arguments.dry_run,
            has_name_of_file: arguments.name.is_none() && table.import.is_none(),
            may_equal_other_rows: table.import.is_some() && arguments.key.is_none(),
            has_imported_mended_rows: false,
            has_skipped_secrets: false,
            total: table.row_count,
            imported: 0,
            earlier: 0,
            reread: None,
            rejected: 0,
            skipped: table.skipped_count,
            requests: Vec::new(),
            warnings: Vec::new(),
            file: path.map(|path| RejectedFile { path, encoder, writer: None }),
            progress: ProgressBar::begin(),
        })
    }

    /// Counts a row. It has no outcome if it was not sent.
    pub(super) fn add(
        &mut self,
        row: &ConvertedRow,
        outcome: Option<Outcome>,
    ) -> Result<(), String> {
        match (&row.call, outcome) {
            (Err(Unsent::Reread), _) => {
                self.earlier += 1;
                self.reread.get_or_insert((0, row.row.line)).0 += 1;
            }
            (Err(Unsent::Rejected(reason)), _) => self.reject(row, &row.identity, reason)?,
            (Ok(_), Some(Err(failure))) => self.reject(row, &row.identity, failure.reason())?,
            (Ok(_), Some(Ok(success))) if success.is_repeated() => self.add_repeated(row)?,
            (Ok(_), Some(Ok(_))) => {
                self.imported += 1;
                self.has_imported_mended_rows |= row.is_mended;
            }
            (Ok(_), None) => self.imported += 1,
        }
        Ok(())
    }

    /// Keeps the first requests of a dry run.
    pub(super) fn add_example(
        &mut self,
        row: &ConvertedRow,
        conversion: &Conversion<'_>,
    ) -> Result<(), String> {
        if let Ok(call) = &row.call
            && self.requests.len() < EXAMPLES_MAX
        {
            let call: BTreeMap<&str, &RawValue> =
                serde_json::from_str(call).map_err(|error| error.to_string())?;
            self.requests.push(conversion.without_secrets(call["request"].get())? + "\n");
        }
        Ok(())
    }

    fn add_repeated(&mut self, row: &ConvertedRow) -> Result<(), String> {
        if self.may_equal_other_rows {
            if row.is_mended {
                // The identity may be that of another row, so this row must not keep it.
                return self.reject(row, "", EQUAL_ROW);
            }
            self.warn(row, EQUAL_ROW);
        }
        self.earlier += 1;
        self.has_skipped_secrets |= row.has_secrets;
        Ok(())
    }

    fn reject(&mut self, row: &ConvertedRow, identity: &str, reason: &str) -> Result<(), String> {
        self.rejected += 1;
        self.warn(row, reason);
        let Some(file) = &mut self.file else { return Ok(()) };
        file.add(row, identity, reason).map_err(|error| file.describe(&error))
    }

    fn warn(&mut self, row: &ConvertedRow, text: &str) {
        if self.warnings.len() < EXAMPLES_MAX {
            self.warnings.push(format!("line {}: {text}", row.row.line));
        }
    }

    /// Also writes the rejected rows so far.
    pub(super) fn show_progress(&mut self) -> Result<(), String> {
        let (done, total, rejected) =
            (self.imported + self.earlier + self.rejected, self.total, self.rejected);
        self.progress.show(|| {
            let counts = [done, total, rejected].map(grouped);
            Step::of(
                done,
                total,
                format!("{} of {} rows, {} rejected", counts[0], counts[1], counts[2]),
            )
        });
        let Some(file) = &mut self.file else { return Ok(()) };
        file.writer.iter_mut().try_for_each(Write::flush).map_err(|error| file.describe(&error))
    }

    /// Prints the summary.
    pub(super) fn finish(self, form: Form) -> Result<ExitCode, String> {
        drop(self.progress);
        self.warnings.iter().for_each(|warning| print_error(warning));
        if self.may_equal_other_rows && self.has_imported_mended_rows {
            print_error(MENDED_ROWS);
        }
        if let Some((rows, line)) = self.reread {
            print_error(&format!(
                "warning: {} of the rows imported earlier, first line {line}, have other values with \
                 earlier options or releases; they keep the values with which they took effect",
                grouped(rows)
            ));
        }
        if self.has_name_of_file && self.imported == 0 && self.earlier > 0 {
            print_error("note: if this file is new data under an old name, give it another --name");
        }
        if self.has_skipped_secrets {
            print_error(&format!("note: rows imported earlier were skipped; {SECRETS_WARNING}"));
        }
        let Report { name, total, imported, earlier, rejected, skipped, .. } = self;
        let path =
            self.file.filter(|it| it.writer.is_some()).map(|it| it.path.display().to_string());
        let left = total - imported - earlier - rejected;
        let json = json!({
            "name": name, "dryRun": self.is_dry_run, "rows": total, "imported": imported,
            "importedEarlier": earlier, "rejected": rejected, "left": left, "rejectedFile": path,
            "skipped": skipped,
        });
        let mut text = match self.is_dry_run {
            true => format!("{}dry run: {} valid", self.requests.concat(), grouped(imported)),
            false => format!(
                "{name}: {} imported, {} imported earlier",
                grouped(imported),
                grouped(earlier)
            ),
        };
        text += &format!(", {} rejected", grouped(rejected));
        if left > 0 {
            text += &format!(", {} left", grouped(left));
        }
        if skipped > 0 {
            text += &format!(", {} skipped as no data", grouped(skipped));
        }
        if let Some(path) = path {
            text += &format!(
                "\nthe rejected rows are in {path}; mend them there or in the original, and import \
                 that file with the same options"
            );
        }
        form.print(&json, || text + "\n")?;
        Ok(if rejected == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

impl RejectedFile {
    fn add(&mut self, row: &ConvertedRow, identity: &str, reason: &str) -> std::io::Result<()> {
        let writer = match &mut self.writer {
            Some(writer) => writer,
            None => {
                // The rows can contain passwords.
                let mut file =
                    OpenOptions::new().append(true).create(true).mode(0o600).open(&self.path)?;
                file.write_all(&self.encoder.header())?;
                self.writer.insert(BufWriter::new(file))
            }
        };
        writer.write_all(&self.encoder.encode(&row.row, identity, reason))
    }

    fn describe(&self, error: &std::io::Error) -> String {
        format!(
            "cannot write {}: {error}; run the command again with --rejected FILE",
            self.path.display()
        )
    }
}

fn free_path(input: &Path, extension: &str) -> PathBuf {
    let input = if name_of_file(input).is_some() { input } else { Path::new("input") };
    let stem = input.file_stem().unwrap_or_default().to_string_lossy();
    let stem = stem.split(".rejected").next().unwrap_or_default();
    let path = |number: u64| match number {
        1 => input.with_file_name(format!("{stem}.rejected.{extension}")),
        _ => input.with_file_name(format!("{stem}.rejected-{number}.{extension}")),
    };
    (1..).map(path).find(|path| path.symlink_metadata().is_err()).expect("the numbers never end")
}
