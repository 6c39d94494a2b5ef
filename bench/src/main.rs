//! The harness of the benchmarks. Without an argument, it runs all sections, and writes RESULTS.md.

#![expect(clippy::print_stdout, reason = "a benchmark prints its results")]

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use self::ledger::Section;

mod ledger;
mod overload;
mod page;

/// Runs all sections, and writes bench/RESULTS.md. With a section, it only prints the results.
#[derive(Parser)]
#[command(name = "cargo xtask bench", after_help = page::describe_scripts())]
struct Arguments {
    #[command(subcommand)]
    section: Option<Selected>,
}

#[derive(Subcommand)]
enum Selected {
    /// Transfers in both languages, beside TigerBeetle, Redis and PostgreSQL
    Ledger(ledger::Options),
    /// Point reads, beside a bare HTTP handler
    Reads(ledger::Options),
    /// The instructions and allocations of a write
    Counts(ledger::Options),
    /// Ten million transfers, a kill and a new replica
    Growth(ledger::Options),
    /// Three nodes under a surge, and with many watches
    Overload(overload::Options),
    #[command(external_subcommand)]
    Script(Vec<String>),
}

fn main() -> ExitCode {
    let result = match Arguments::parse().section {
        Some(Selected::Ledger(options)) => return ledger::run(Section::Peers, options),
        Some(Selected::Reads(options)) => return ledger::run(Section::Reads, options),
        Some(Selected::Counts(options)) => return ledger::run(Section::Counts, options),
        Some(Selected::Growth(options)) => return ledger::run(Section::Growth, options),
        Some(Selected::Overload(options)) => return overload::run(&options),
        Some(Selected::Script(words)) => page::run_script(&words[0], &words[1..]),
        None => page::write(),
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Returns the folder of this program, which also has the measured binaries.
fn binaries() -> PathBuf {
    std::env::current_exe().expect("the program has a path").with_file_name("")
}
