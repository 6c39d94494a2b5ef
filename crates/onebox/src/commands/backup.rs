//! `backup`, `restore`, `pause` and `resume`: writes the state of a running cluster to a file or an
//! archive, creates a new cluster from it, and controls the outgoing work that a restore pauses.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::Settings;
use onebox_node::admin;
use onebox_node::archive::{RestoreOptions, Target, is_url};
use onebox_node::backup::{
    self, BackupProgress, BackupSummary, Inconsistency, MissingEvents, PartitionProgress,
    PartitionSummary, RestoreProgress,
};
use onebox_service::Service;

use super::archive;
use crate::commands::terminal::{grouped, print};

/// The interval between two reports of the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) fn backup_command() -> Command {
    Command::new("backup")
        .about("Writes a backup of a running node or cluster, while it serves")
        .arg(
            Arg::new("to")
                .long("to")
                .value_name("FILE|URL")
                .required(true)
                .help("A new file, which only its owner can read, or an archive"),
        )
        .arg(
            Arg::new("allow-missing-events")
                .long("allow-missing-events")
                .action(ArgAction::SetTrue)
                .help(
                    "Writes the backup even if no node has the oldest events, as after a recovery",
                ),
        )
        .arg(at())
}

pub(crate) fn restore_command() -> Command {
    Command::new("restore")
        .about("Creates a new cluster with one node from a backup; outgoing work is paused in it")
        .arg(
            Arg::new("from")
                .long("from")
                .value_name("FILE|URL")
                .required(true)
                .help("A backup file, or an archive"),
        )
        .args([archive::target("at"), archive::timeline()])
        .arg(Arg::new("events-only").long("events-only").action(ArgAction::SetTrue).help(
            "Applies all archived events instead of using a checkpoint, and accepts rows that \
             differ from the recorded ones",
        ))
        .arg(allow_inconsistent())
        .arg(
            Arg::new("data")
                .long("data")
                .value_name("DIR")
                .required_unless_present("verify-only")
                .value_parser(value_parser!(PathBuf))
                .help("The data directory of the new node; it must be empty or missing"),
        )
        .arg(
            Arg::new("verify-only")
                .long("verify-only")
                .action(ArgAction::SetTrue)
                .conflicts_with("data")
                .help("Only checks that the backup is complete and correct"),
        )
}

pub(crate) fn resume_command() -> Command {
    Command::new("resume")
        .about("Resumes outgoing work after `pause`, a restore or a recovery")
        .arg(at())
}

pub(crate) fn pause_command() -> Command {
    Command::new("pause")
        .about("Pauses timers, messages and webhooks until `resume`; requests are still served")
        .arg(at())
}

pub(super) fn allow_inconsistent() -> Arg {
    Arg::new("allow-inconsistent")
        .long("allow-inconsistent")
        .action(ArgAction::SetTrue)
        .help("Keeps all entries of each partition, also those whose cause another partition lacks")
}

pub(super) fn inconsistency(arguments: &ArgMatches) -> Inconsistency {
    match arguments.get_flag("allow-inconsistent") {
        true => Inconsistency::Allowed,
        false => Inconsistency::Avoided,
    }
}

pub(super) fn at() -> Arg {
    Arg::new("at").long("at").value_name("DIR|ADDR").help(
        "Data directory of a node on this machine, or peer address of any node [default: the \
         setting data]",
    )
}

/// Returns the address of the node that the arguments name.
pub(super) fn address(settings: &Settings, arguments: &ArgMatches) -> Result<String, String> {
    let given = arguments.get_one::<String>("at");
    admin::address(given.map_or(&settings.data.to_string_lossy(), |given| given))
}

pub(crate) fn back_up(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let to = arguments.get_one::<String>("to").expect("clap requires it");
    let at = address(settings, arguments)?;
    let missing = match arguments.get_flag("allow-missing-events") {
        true => MissingEvents::Allowed,
        false => MissingEvents::Refused,
    };
    let mut report = Report::begin();
    let progress = &mut |progress| {
        report.print(|| match progress {
            BackupProgress::Waiting { missing } => {
                format!("waiting: the node fetches {} older events\n", grouped(missing))
            }
            BackupProgress::Partition(progress) => describe_progress(progress),
        });
    };
    let summary = match is_url(to) {
        true => backup::backup_to_archive(service.schema(), settings, &at, to, missing, progress),
        false => backup::backup(service.schema(), settings, &at, Path::new(to), missing, progress),
    }?;
    print(&format!("wrote {to}\n{}", describe(&summary)))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn restore(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let from = arguments.get_one::<String>("from").expect("clap requires it");
    let target = arguments.get_one("target").copied().unwrap_or(Target::End);
    let events_only = arguments.get_flag("events-only");
    let inconsistency = inconsistency(arguments);
    if is_url(from) {
        let data = arguments.get_one::<PathBuf>("data");
        let data = data.ok_or("--verify-only reads backup files; use `archive verify`")?;
        let options = RestoreOptions { target, events_only, is_for_reading: false, inconsistency };
        archive::restore(service, settings, arguments, data, options)?;
        let source = format!(
            "{from}\nThe node needs this archive to read older events; for a test, omit the \
             settings archive and peers\n"
        );
        return print_next_steps(service, data, &source);
    }
    if target != Target::End || events_only || arguments.contains_id("timeline") {
        return Err(format!(
            "--at, --timeline and --events-only need the URL of an archive, not {from}"
        ));
    }
    let (file, mut report) = ((Path::new(from), inconsistency), Report::begin());
    let progress = &mut |progress| {
        report.print(|| match progress {
            RestoreProgress::Bytes(at, total) => {
                format!("{} of {} bytes\n", grouped(at), grouped(total))
            }
            RestoreProgress::Cut(partition, entry) => {
                format!(
                    "partition {partition}: the entries up to {entry} fit the other partitions\n"
                )
            }
        });
    };
    let Some(data) = arguments.get_one::<PathBuf>("data") else {
        let (summary, cut) = backup::verify(&**service, settings, file, progress)?;
        print(&format!("{from} is complete and correct\n{}{cut}", describe(&summary)))?;
        return Ok(ExitCode::SUCCESS);
    };
    let (summary, cut) = backup::restore(service, settings, file, data, progress)?;
    print_next_steps(service, data, &format!("the backup of {}{cut}", describe(&summary)))
}

fn print_next_steps(
    service: &Arc<dyn Service>,
    data: &Path,
    source: &str,
) -> Result<ExitCode, String> {
    let name = service.schema().name;
    let data = data.display();
    print(&format!(
        "restored {data} from {source}Start the node with its usual command line and --data \
         {data}\nOutgoing work is paused until: {name} resume --at {data}\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn pause(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let at = address(settings, arguments)?;
    admin::command(service.schema(), settings, &at, admin::Command::Pause)?;
    print("done: outgoing work is paused until `resume`\n")?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn resume(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let at = address(settings, arguments)?;
    admin::command(service.schema(), settings, &at, admin::Command::Resume)?;
    print("done: outgoing work is not paused\n")?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn describe_progress(progress: PartitionProgress) -> String {
    let PartitionProgress { partition, rows, rows_total, entry, entry_last, bytes } = progress;
    let (rows, rows_total, bytes) = (grouped(rows), grouped(rows_total), grouped(bytes));
    format!(
        "partition {partition}: {rows} of {rows_total} rows, log entry {entry} of {entry_last}, \
         {bytes} bytes written\n"
    )
}

/// Describes the content of a backup.
fn describe(summary: &BackupSummary) -> String {
    let BackupSummary { cluster, created_at, partitions, bytes } = summary;
    let age = UNIX_EPOCH
        .checked_add(Duration::from_micros(*created_at))
        .and_then(|created| created.elapsed().ok())
        .map_or(0, |age| age.as_secs());
    let mut text = format!(
        "cluster {cluster}, begun {} seconds ago, {} bytes\n",
        grouped(age),
        grouped(*bytes)
    );
    for (number, partition) in partitions.iter().enumerate() {
        let PartitionSummary { entry, rows, events_from } = partition;
        let rows = grouped(*rows);
        let events = match events_from {
            1 => "all events up to it".to_owned(),
            first => format!("the events from entry {first} on; the older ones are missing"),
        };
        text.push_str(&format!(
            "partition {number}: {rows} rows as of entry {entry}, and {events}\n"
        ));
    }
    text
}

/// Prints the progress from time to time.
pub(super) struct Report {
    last: Instant,
}

impl Report {
    pub(super) fn begin() -> Report {
        Report { last: Instant::now() }
    }

    pub(super) fn print(&mut self, text: impl FnOnce() -> String) {
        if self.last.elapsed() >= REPORT_INTERVAL {
            self.last = Instant::now();
            // A closed pipe must not end the backup.
            let _ = print(&text());
        }
    }
}
