//! `archive list` and `archive verify`, and the parts of `restore` and `export` that read archives.

pub(crate) mod compaction;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgMatches, Command, value_parser};
use onebox_node::Settings;
use onebox_node::archive::{
    self, ArchiveRestore, ClusterArchive, Progress, RestoreOptions, Target, TimelineId,
};
use onebox_node::backup::RestoredService;
use onebox_service::{Fault, Schema, Service, Timestamp};
use tempfile::TempDir;

use super::backup::Report;
use crate::cli::terminal::{grouped, print};

pub(crate) fn command() -> Command {
    let list = Command::new("list").about("Describes the timelines of an archive").arg(from());
    let verify = Command::new("verify")
        .about("Reads the whole archive, applies its events, and compares the digests")
        .args([from(), timeline(), scratch()])
        .arg(
            Arg::new("since")
                .long("since")
                .value_name("TIME")
                .value_parser(|text: &str| {
                    text.parse::<Timestamp>().map_err(|error| error.to_string())
                })
                .help("Begins with the last checkpoint before a time like 2026-11-27T18:30:00Z"),
        );
    Command::new("archive")
        .about("Inspects and compacts the archive of the log")
        .subcommand_required(true)
        .subcommands([list, verify])
        .subcommands(compaction::commands())
}

pub(crate) fn from() -> Arg {
    Arg::new("from")
        .long("from")
        .value_name("URL")
        .help("The archive [default: the setting archive]")
}

pub(crate) fn timeline() -> Arg {
    Arg::new("timeline")
        .long("timeline")
        .value_name("ID")
        .value_parser(|text: &str| u32::from_str_radix(text, 16).map(TimelineId))
        .help("Selects a timeline, if the archive has several")
}

/// Returns the flag that names a moment.
pub(crate) fn target(flag: &'static str) -> Arg {
    Arg::new("target").long(flag).value_name("TIME|ID").value_parser(Target::parse).help(
        "The last write to include: a time like 2026-11-27T18:30:00Z, a position token or the id of \
         an event [default: the end of the archive]",
    )
}

pub(crate) fn scratch() -> Arg {
    Arg::new("scratch")
        .long("scratch")
        .value_name("DIR")
        .value_parser(value_parser!(PathBuf))
        .help("Directory with room for a temporary copy of the rows [default: TMPDIR]")
}

/// Creates a temporary directory below `--scratch`.
pub(crate) fn scratch_folder(arguments: &ArgMatches) -> Result<TempDir, String> {
    let parent = arguments.get_one("scratch").cloned().unwrap_or_else(std::env::temp_dir);
    TempDir::with_prefix_in("onebox-", &parent)
        .map_err(|error| format!("cannot write to {}: {error}; set --scratch", parent.display()))
}

pub(crate) fn url<'a>(
    settings: &'a Settings,
    arguments: &'a ArgMatches,
) -> Result<&'a str, String> {
    match arguments.get_one::<String>("from").unwrap_or(&settings.archive).as_str() {
        "" => Err("no archive is named; use --from URL, or the setting archive".to_owned()),
        url => Ok(url),
    }
}

/// Opens the archive that `--from`, `--timeline` and the target name.
pub(crate) fn open(
    schema: &Schema,
    settings: &Settings,
    arguments: &ArgMatches,
    target: Target,
) -> Result<ClusterArchive, String> {
    let timeline = arguments.get_one("timeline").copied().or(target.timeline());
    ClusterArchive::open(schema, url(settings, arguments)?, timeline)
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    match arguments.subcommand().expect("clap requires a subcommand") {
        ("verify", arguments) => verify(service, settings, arguments)?,
        other @ ("compact" | "drop-originals" | "generate", _) => {
            return compaction::run(service, settings, other);
        }
        (_, arguments) => {
            for timeline in ClusterArchive::open_all(service.schema(), url(settings, arguments)?)? {
                let text = timeline.and_then(|found| describe(found).map_err(|f| f.to_string()));
                print(&text.unwrap_or_else(|error| format!("{error}\n")))?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn describe(cluster: ClusterArchive) -> Result<String, Fault> {
    let mut text = format!("timeline {}\n", cluster.timeline);
    for (partition, mut archive) in cluster.partitions.into_iter().enumerate() {
        let (end, checkpoints) = (archive.end()?, archive.checkpoints()?);
        let given_up = archive.given_up().0;
        let (first, time) =
            (archive.descriptor().first.max(given_up + 1), Timestamp::from(end.time));
        text += &format!(
            "  partition {partition}: entries {first} to {}, {} bytes, until {time}\n",
            end.index,
            grouped(end.bytes)
        );
        match archive.parent() {
            Some(parent) => text += &format!("    continues timeline {parent}\n"),
            None if first > given_up + 1 => {
                text += "    the older entries are not in this archive\n"
            }
            None => {}
        }
        if given_up > 0 {
            text += &format!("    the entries up to {given_up} are given up\n");
        }
        if let Some(stream) = archive.newest_stream()? {
            text += &format!("    {}\n", compaction::describe(&stream));
        }
        if let Some(newest) = checkpoints.first() {
            let (count, index) = (checkpoints.len(), newest.index);
            text += &format!("    checkpoints: {count}, the newest as of entry {index}\n");
        }
    }
    Ok(text)
}

fn verify(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<(), String> {
    let from = open(service.schema(), settings, arguments, Target::End)?;
    let (timeline, scratch, mut report) =
        (from.timeline, scratch_folder(arguments)?, progress(&from));
    let since = arguments.get_one("since").copied().and_then(Timestamp::to_log_time);
    let partitions = archive::verify(service, settings, from, scratch.path(), since, &mut report)?;
    print(&format!("timeline {timeline} is correct\n"))?;
    for (partition, verified) in partitions.iter().enumerate() {
        let archive::Verified { first, last, checkpoints, digest } = verified;
        print(&format!(
            "partition {partition}: entries {first} to {}, until {}; checkpoints: {checkpoints}; \
             state digest {:016x}\n",
            last.index,
            Timestamp::from(last.time),
            digest.0 as u64
        ))?;
    }
    Ok(())
}

/// Restores a moment into a directory, and prints the last entry of each partition.
pub(crate) fn restore(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
    data: &Path,
    options: RestoreOptions,
) -> Result<(), String> {
    let from = open(service.schema(), settings, arguments, options.target)?;
    let (settings, data) = (settings.clone(), data.to_owned());
    restore_all(&[RestoredService { service, settings, from, data }], options)
}

/// Like [`restore`], for the services of one process.
pub(crate) fn restore_all(
    services: &[ArchiveRestore<'_>],
    options: RestoreOptions,
) -> Result<(), String> {
    let mut reports = Vec::from_iter(services.iter().map(|it| progress(&it.from)));
    let report = &mut |service: usize, partition, step| reports[service](partition, step);
    let (restored, cut) = archive::restore(services, options, report)?;
    let mut restored = restored.into_iter();
    for RestoredService { service, from, .. } in services {
        let of = if services.len() > 1 { &format!(" of {}", service.schema().name) } else { "" };
        for (partition, (archive, last)) in from.partitions.iter().zip(&mut restored).enumerate() {
            let is_end = archive.clone().end().is_ok_and(|end| end.index == last.index);
            print(&format!(
                "partition {partition}{of}: state as of entry {} at {}{}\n",
                last.index,
                Timestamp::from(last.time),
                if is_end { "; the archive ends here" } else { "" }
            ))?;
        }
    }
    print(&cut)
}

/// Returns a function that prints the progress of a partition from time to time.
pub(crate) fn progress(from: &ClusterArchive) -> impl FnMut(u32, Progress) + use<> {
    let (text, mut report) = (progress_text(from), Report::begin());
    move |partition, progress| report.print(|| text(partition, progress))
}

/// Returns a function that describes the progress of a partition in one line.
pub(crate) fn progress_text(from: &ClusterArchive) -> impl Fn(u32, Progress) -> String + use<> {
    let ends: Vec<_> = from.partitions.iter().map(|archive| archive.clone().end()).collect();
    move |partition, progress| match progress {
        Progress::Rows(rows, total) => {
            format!("partition {partition}: {} of {} rows\n", grouped(rows), grouped(total))
        }
        Progress::Entries(at) => format!(
            "partition {partition}: entry {} of {}, at {}\n",
            at.index,
            ends[partition as usize].as_ref().map_or(at.index, |end| end.index.max(at.index)),
            Timestamp::from(at.time)
        ),
    }
}
