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
    self, Backup, BackupProgress, BackupSummary, FileRestore, Inconsistency, MissingEvents,
    PartitionProgress, PartitionSummary, RestoreProgress, RestoredService,
};
use onebox_service::Service;

use super::archive;
use crate::cli::terminal::{grouped, print};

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

pub(crate) fn allow_inconsistent() -> Arg {
    Arg::new("allow-inconsistent")
        .long("allow-inconsistent")
        .action(ArgAction::SetTrue)
        .help("Keeps all entries of each partition, also those whose cause another partition lacks")
}

pub(crate) fn inconsistency(arguments: &ArgMatches) -> Inconsistency {
    match arguments.get_flag("allow-inconsistent") {
        true => Inconsistency::Allowed,
        false => Inconsistency::Avoided,
    }
}

pub(crate) fn at() -> Arg {
    Arg::new("at").long("at").value_name("DIR|ADDR").help(
        "Data directory of a node on this machine, or peer address of any node [default: the \
         setting data]",
    )
}

/// Returns the address of the node that the arguments name.
pub(crate) fn address(settings: &Settings, arguments: &ArgMatches) -> Result<String, String> {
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
    let summary = begin(service, settings, arguments, (&at, to))?.finish(false)?;
    print(&format!("wrote {to}\n{}", describe(&summary)))?;
    Ok(ExitCode::SUCCESS)
}

/// Writes the rows of the node at an address to a file or a URL.
pub(crate) fn begin<'a>(
    service: &Arc<dyn Service>,
    settings: &'a Settings,
    arguments: &ArgMatches,
    at_and_to: (&str, &str),
) -> Result<Backup<'a>, String> {
    let missing = match arguments.get_flag("allow-missing-events") {
        true => MissingEvents::Allowed,
        false => MissingEvents::Refused,
    };
    let mut report = Report::begin();
    Backup::begin(service.schema(), settings, at_and_to, missing, &mut |progress| {
        report.print(|| match progress {
            BackupProgress::Waiting { missing } => {
                format!("waiting: the node fetches {} older events\n", grouped(missing))
            }
            BackupProgress::Partition(progress) => describe_progress(progress),
        });
    })
}

pub(crate) fn restore(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let from = arguments.get_one::<String>("from").expect("clap requires it");
    let (name, data) = (service.schema().name, arguments.get_one::<PathBuf>("data"));
    if is_url(from) {
        let (data, options) = archive_options(arguments)?;
        archive::restore(service, settings, arguments, data, options)?;
        return print_next_steps(name, data, &describe_archive(from));
    }
    let (settings, data) = (settings.clone(), data.cloned().unwrap_or_default());
    restore_files(
        name,
        &[RestoredService { service, settings, from: from.into(), data }],
        arguments,
    )
}

/// Returns the directory and the options of a restore from an archive.
pub(crate) fn archive_options(
    arguments: &ArgMatches,
) -> Result<(&PathBuf, RestoreOptions), String> {
    let data = arguments.get_one::<PathBuf>("data");
    let data = data.ok_or("--verify-only reads backup files; use `archive verify`")?;
    let target = arguments.get_one("target").copied().unwrap_or(Target::End);
    let (events_only, inconsistency) =
        (arguments.get_flag("events-only"), inconsistency(arguments));
    Ok((data, RestoreOptions { target, events_only, is_for_reading: false, inconsistency }))
}

pub(crate) fn describe_archive(url: &str) -> String {
    format!(
        "{url}\nThe node needs this archive to read older events; for a test, omit the settings \
         archive and peers\n"
    )
}

/// Restores or verifies the files of the services in a program.
pub(crate) fn restore_files(
    program: &str,
    services: &[FileRestore<'_>],
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let from = arguments.get_one::<String>("from").expect("clap requires it");
    if ["target", "timeline"].iter().any(|it| arguments.contains_id(it))
        || arguments.get_flag("events-only")
    {
        return Err(format!(
            "--at, --timeline and --events-only need the URL of an archive, not {from}"
        ));
    }
    let (data, mut report) = (arguments.get_one::<PathBuf>("data"), Report::begin());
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
    let run = if data.is_some() { backup::restore } else { backup::verify };
    let (summaries, cut) = run(services, inconsistency(arguments), progress)?;
    let content =
        String::from_iter(services.iter().zip(&summaries).map(|(it, summary)| match services {
            [_] => describe(summary),
            _ => format!("{}, {}", it.service.schema().name, describe(summary)),
        }));
    match data {
        Some(data) => print_next_steps(program, data, &format!("the backup of {content}{cut}")),
        None => print(&format!("{from} is complete and correct\n{content}{cut}"))
            .map(|()| ExitCode::SUCCESS),
    }
}

pub(crate) fn print_next_steps(
    program: &str,
    data: &Path,
    source: &str,
) -> Result<ExitCode, String> {
    let data = data.display();
    print(&format!(
        "restored {data} from {source}Start the node with its usual command line and --data \
         {data}\nOutgoing work is paused until: {program} resume --at {data}\n"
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

pub(crate) fn describe_progress(progress: PartitionProgress) -> String {
    let PartitionProgress { partition, rows, rows_total, entry, entry_last, bytes } = progress;
    let (rows, rows_total, bytes) = (grouped(rows), grouped(rows_total), grouped(bytes));
    format!(
        "partition {partition}: {rows} of {rows_total} rows, log entry {entry} of {entry_last}, \
         {bytes} bytes written\n"
    )
}

/// Describes the content of a backup.
pub(crate) fn describe(summary: &BackupSummary) -> String {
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
pub(crate) struct Report {
    last: Instant,
}

impl Report {
    pub(crate) fn begin() -> Report {
        Report { last: Instant::now() }
    }

    pub(crate) fn print(&mut self, text: impl FnOnce() -> String) {
        if self.last.elapsed() >= REPORT_INTERVAL {
            self.last = Instant::now();
            // A closed pipe must not end the backup.
            let _ = print(&text());
        }
    }
}
