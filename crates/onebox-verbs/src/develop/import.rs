//! `import`: calls a method once for each row of a file.
//!
//! The command keeps no state on its machine. It compares the file with the history of its import,
//! and then sends the rows. The cluster skips those that took effect earlier.

mod batches;
mod conversion;
mod flags;
mod history;
mod reading;
mod report;
mod request_fields;
mod sending;
mod source;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;

use onebox_spreadsheets::{Options, Question};

use self::batches::Batches;
use self::flags::ReadingFlags;
use self::history::{IfSeen, Lines, Plan, RemoteImport};
use self::report::Report;
use self::sending::{ADVICE, End};
use self::source::Source;
use super::call::{INTERRUPTED, PERSONAL_WARNING, find_method};
use super::row_calls::{self, ImportName};
use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::process::logging::print_error;
use crate::target::TenantTarget;
use crate::terminal::Form;
use crate::unclear_command::refuse_ignored;
use crate::values;

/// Calls a method once for each row of a CSV, JSON Lines or xlsx file
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Name of the method, as `schema` prints it
    method: String,
    /// The file, or - for standard input
    #[arg(value_parser = values::path())]
    file: PathBuf,
    /// Name of the import, within which each row takes effect once [default: name of the file]
    #[arg(long)]
    name: Option<String>,
    /// Column that identifies a row [default: the content of the row, and its occurrence]
    #[arg(long, value_name = "COLUMN")]
    key: Option<String>,
    /// Action if an import has seen this name with another file or other options, or these rows
    /// under another name [default: ask in a terminal; else stop]
    #[arg(long, value_name = "ACTION")]
    if_seen: Option<IfSeen>,
    /// Action if a cell or a row may be misread, and no other option decides [default: stop]
    #[arg(long, value_name = "ACTION")]
    if_unsure: Option<IfUnsure>,
    /// Checks all rows against the schema, prints the first requests, and sends nothing
    #[arg(long)]
    dry_run: bool,
    /// New file for the rejected rows [default: NAME.rejected.csv or .jsonl, beside the file]
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    rejected: Option<PathBuf>,
    #[command(flatten)]
    flags: ReadingFlags,
    #[command(flatten)]
    form: Form,
    #[command(flatten)]
    target: TenantTarget,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum IfUnsure {
    Stop,
    Continue,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let method = find_method(context.schema(), &arguments.method)?;
    if context.schema().info(method).read_only {
        return Err(format!(
            "{} only reads; an import needs a method that writes",
            arguments.method
        ));
    }
    let unsent = |error: String| {
        format!("cannot import {}: {error}; nothing was sent", arguments.file.display())
    };
    let options = Options { key: arguments.key.clone(), ..arguments.flags.options() };
    let mut source =
        Source::copy(&arguments.file, &*context.service, method, options).map_err(unsent)?;
    let may_guess = arguments.if_unsure == Some(IfUnsure::Continue);
    let mut conversion = source.open(&mut |it: &Question| ask(it, may_guess)).map_err(unsent)?;
    let table = &conversion.table;
    // Rejected rows are never a workbook, but take the options of their original.
    if table.import.is_none() {
        let ignored = arguments.flags.of_other_files(source.options.sheet.is_some());
        refuse_ignored(&ignored, "on this kind of file")?;
    }
    table.overview.iter().for_each(|line| print_error(line));
    table.notes.iter().for_each(|note| print_error(&format!("note: {note}")));
    table.warnings.iter().for_each(|warning| print_error(&format!("warning: {warning}")));
    if !may_guess && !table.warnings.is_empty() {
        let advice = "the file is ambiguous; follow the warnings above, or accept this reading \
                      with --if-unsure continue";
        return Err(unsent(advice.to_owned()));
    }
    if source.has_personal_fields() {
        print_error(match arguments.key {
            None => PERSONAL_WARNING,
            Some(_) => {
                "note: an erasure keeps the values of --key, and an imported row is skipped if only \
                 its personal fields have changed"
            }
        });
    }
    let name = arguments.name.clone().or_else(|| table.import.clone());
    let name = name.or_else(|| row_calls::name_of_file(&arguments.file));
    let name = name.ok_or("a pipe has no name; give the import one with --name")?;
    let import = ImportName::new(&name)?;
    let mut report = Report::new(arguments, table, &name)?;
    let ended = if arguments.dry_run {
        check(Batches { conversion, import, reread: Lines::default() }, &mut report)
    } else {
        let api = AdminApi::new(context, &arguments.target)?;
        let remote = RemoteImport { api: &api, name: &name };
        let Plan { reread, epoch } =
            history::plan(remote, &source, &mut conversion, arguments.if_seen).map_err(unsent)?;
        drop(source);
        sending::send(
            remote,
            Batches { conversion, import: import.in_epoch(epoch), reread },
            &mut report,
        )
    };
    let exit = report.finish(arguments.form)?;
    if let End::Interrupted = ended? {
        print_error(&format!("interrupted; {ADVICE}"));
        return Ok(ExitCode::from(INTERRUPTED));
    }
    Ok(exit)
}

fn ask(question: &Question, may_guess: bool) -> Option<String> {
    let Question { doubt, option, answers, is_optional } = question;
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return None;
    }
    let default = if *is_optional && may_guess { "continue without it" } else { "stop" };
    print_error(&format!(
        "{doubt}\nadd {option} {answers}\ntype its value, or press Enter to {default}:"
    ));
    let answer = std::io::stdin().lines().next()?.ok()?;
    Some(answer.trim().to_owned()).filter(|answer| !answer.is_empty())
}

fn check(mut batches: Batches<'_>, report: &mut Report) -> Result<End, String> {
    while let Some(batch) = batches.next() {
        for row in &batch? {
            report.add(row, None)?;
            report.add_example(row, &batches.conversion)?;
        }
        report.show_progress()?;
    }
    Ok(End::Complete)
}
