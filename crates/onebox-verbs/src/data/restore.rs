//! `restore`: creates a new cluster from a backup file or an archive.

mod rehearsal;
mod rewriting;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::ArgAction;
use onebox_tools::archive::{
    ArchiveRestore, ClusterArchive, RestoreOptions, Target, TimelineId, check_objects, is_url,
};
use onebox_tools::backup::{self, FileRestore, Inconsistency, RestoreProgress, RestoredService};
use onebox_tools::rewriting::Rewrite;

use super::archive;
use super::backup::describe;
use crate::context::{Context, command_name};
use crate::terminal::{ProgressBar, Step, announce, grouped, print};
use crate::values;

/// Creates a new cluster with one node from a backup
#[derive(clap::Args)]
#[command(mut_arg("scratch", |it| it.requires("rehearse").conflicts_with_all(["data", "verify_only"])))]
#[command(
    after_help = "Outgoing work is paused in the new cluster until `resume`. Without --fence, it \
    also leaves the archive and the keyring alone until then."
)]
pub(crate) struct Args {
    /// A backup file, or an archive
    #[arg(long, value_name = "FILE|URL")]
    pub(crate) from: String,
    /// The last log entry to include: a time like 2026-11-27T18:30:00Z, a position token or the id
    /// of an event [default: the end of the archive]
    #[arg(long, value_name = "TIME|ID", value_parser = Target::parse)]
    until: Option<Target>,
    /// Selects a timeline, if the archive has several
    #[arg(long, value_name = "ID", value_parser = values::timeline, action = ArgAction::Set)]
    pub(crate) timeline: Vec<TimelineId>,
    /// Applies all archived events instead of using a checkpoint, and accepts rows that differ from
    /// the recorded ones
    #[arg(long)]
    events_only: bool,
    /// Leaves a fence in the archive, which ends the writes of the original cluster for good
    #[arg(long)]
    fence: bool,
    /// Also fences an original that still runs, and a cluster that has continued it
    #[arg(long, requires = "fence")]
    allow_data_loss: bool,
    /// Creates a copy for tests, without personal fields, keys and outgoing work
    #[arg(long, conflicts_with_all = ["fence", "verify_only"])]
    staging: bool,
    /// Encrypts the data of a cluster without encryption, with the keyring of the settings
    #[arg(long, conflicts_with_all = ["fence", "verify_only", "staging"])]
    encrypt: bool,
    #[command(flatten)]
    consistency: Consistency,
    /// The data directory of the new node; it must be empty or missing
    #[arg(long, value_name = "DIR", required_unless_present_any = ["verify_only", "rehearse"], value_parser = values::path())]
    pub(crate) data: Option<PathBuf>,
    /// Only checks that the backup is complete and correct
    #[arg(long, conflicts_with_all = ["data", "fence"])]
    verify_only: bool,
    /// Restores into a temporary directory, checks the result, prints the time, and removes it
    #[arg(long, conflicts_with_all = ["data", "fence", "verify_only", "staging", "encrypt"])]
    rehearse: bool,
    #[command(flatten)]
    scratch: archive::Scratch,
}

impl Args {
    fn rewrite(&self) -> Option<Rewrite> {
        self.staging.then_some(Rewrite::Staging).or(self.encrypt.then_some(Rewrite::Encryption))
    }
}

#[derive(clap::Args)]
pub(crate) struct Consistency {
    /// Keeps all entries of each partition, also those whose cause another partition lacks
    #[arg(long)]
    allow_inconsistent: bool,
    /// Continues if a tenant or a message is lost although the partitions are cut
    #[arg(long)]
    allow_misfits: bool,
}

impl Consistency {
    pub(crate) fn choice(&self) -> Inconsistency {
        match (self.allow_inconsistent, self.allow_misfits) {
            (true, _) => Inconsistency::Allowed,
            (false, true) => Inconsistency::Reduced,
            (false, false) => Inconsistency::Avoided,
        }
    }
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, settings) = (&context.service, context.settings()?.clone());
    let (name, url) = (command_name(service.as_ref()), &arguments.from);
    if !is_url(url) {
        let (from, data) = (url.into(), arguments.data.clone().unwrap_or_default());
        return restore_files(
            name,
            &[RestoredService { service, settings, from, data }],
            arguments,
        );
    }
    let options = archive_options(arguments);
    let timeline = arguments.timeline.first().copied().or(options.target.timeline());
    let from = ClusterArchive::open(service.schema(), url, timeline)?;
    let data = arguments.data.clone().unwrap_or_default();
    restore_archives(name, &[RestoredService { service, settings, from, data }], arguments)
}

/// Returns the options of a restore from an archive.
pub(crate) fn archive_options(arguments: &Args) -> RestoreOptions {
    RestoreOptions {
        target: arguments.until.unwrap_or(Target::End),
        events_only: arguments.events_only,
        is_for_reading: false,
        fences: arguments.fence,
        accepts_loss: arguments.allow_data_loss,
        inconsistency: arguments.consistency.choice(),
    }
}

/// Restores the archives of the services in a program, or only plans that.
pub(crate) fn restore_archives(
    program: &str,
    services: &[ArchiveRestore<'_>],
    arguments: &Args,
) -> Result<ExitCode, String> {
    let (url, options) = (&arguments.from, archive_options(arguments));
    let restore = |services: &[ArchiveRestore<'_>]| archive::restore_all(services, options);
    if arguments.rehearse {
        return rehearsal::run(&arguments.scratch, services, restore);
    }
    let Some(data) = &arguments.data else {
        let steps = Vec::from_iter(services.iter().map(|it| archive::steps(&it.from)));
        let mut bar = ProgressBar::begin();
        let cut = check_objects(services, options, &mut |service, partition, progress| {
            bar.show(|| steps[service](partition, progress))
        })?;
        drop(bar);
        print(&format!(
            "{url} has all objects for this restore; `archive verify` also applies them\n{cut}"
        ))?;
        return Ok(ExitCode::SUCCESS);
    };
    if let Some(rewrite) = arguments.rewrite() {
        return rewriting::run((program, rewrite), data, services, |from| Some(from), restore);
    }
    restore(services)?;
    let source = format!("{url}\nThe node needs this archive to read older events\n");
    print_next_steps(program, data, &source, services)
}

/// Restores or verifies the files of the services in a program.
pub(crate) fn restore_files(
    program: &str,
    services: &[FileRestore<'_>],
    arguments: &Args,
) -> Result<ExitCode, String> {
    let from = &arguments.from;
    if arguments.until.is_some() || !arguments.timeline.is_empty() || arguments.events_only {
        return Err(format!(
            "--until, --timeline and --events-only need the URL of an archive, not {from}"
        ));
    }
    if arguments.fence {
        return Err(format!("--fence needs the URL of an archive, not {from}"));
    }
    let restore = |services: &[FileRestore<'_>]| {
        print(&format!("read the backup of {}", read_files(services, arguments)?))
    };
    match &arguments.data {
        None if arguments.rehearse => rehearsal::run(&arguments.scratch, services, restore),
        Some(data) if let Some(rewrite) = arguments.rewrite() => {
            rewriting::run((program, rewrite), data, services, |_| None, restore)
        }
        Some(data) => print_next_steps(
            program,
            data,
            &format!("the backup of {}", read_files(services, arguments)?),
            services,
        ),
        None => {
            print(&format!("{from} is complete and correct\n{}", read_files(services, arguments)?))
                .map(|()| ExitCode::SUCCESS)
        }
    }
}

/// Restores or verifies the files, and describes their content and their cut.
fn read_files(services: &[FileRestore<'_>], arguments: &Args) -> Result<String, String> {
    let mut bar = ProgressBar::begin();
    let progress = &mut |progress| bar.show(|| step(progress));
    let choice = arguments.consistency.choice();
    let (summaries, cut) = match arguments.verify_only {
        true => backup::verify(services, choice, progress)?,
        false => backup::restore(services, choice, &mut announce, progress)?,
    };
    let content =
        String::from_iter(services.iter().zip(&summaries).map(|(it, summary)| match services {
            [_] => describe(summary),
            _ => format!("{}, {}", it.service.schema().name, describe(summary)),
        }));
    Ok(content + &cut)
}

fn step(progress: RestoreProgress) -> Step {
    match progress {
        RestoreProgress::Bytes(at, total) => {
            Step::of(at, total, format!("{} of {} bytes", grouped(at), grouped(total)))
        }
        RestoreProgress::Cut(partition, entry) => Step::without_total(format!(
            "partition {partition}: the entries up to {entry} fit the other partitions"
        )),
    }
}

fn print_next_steps<S>(
    program: &str,
    data: &Path,
    source: &str,
    services: &[RestoredService<'_, S>],
) -> Result<ExitCode, String> {
    // The usual bundle can be newer than the restored moment.
    let is_pushed = services.iter().any(|it| it.service.pushed().is_some());
    let code = if is_pushed { ", ONEBOX_SERVICE=stored" } else { "" };
    let data = data.display();
    let keyring = match services.iter().any(|it| it.service.personal_fields().is_some()) {
        true => {
            "If the original had a folder DIR-keys, copy it beside the directory of each node\n"
        }
        false => "",
    };
    print(&format!(
        "restored {data} from {source}{keyring}Start the node with its usual command line{code} and --data \
         {data}\nOutgoing work is paused until: {program} resume --at {data}\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}
