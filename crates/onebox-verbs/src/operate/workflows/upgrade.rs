//! `workflows check` and `workflows save`: find the runs that a new build would park.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::{Path, PathBuf};

use onebox_api::saved_journals;
use onebox_node::admin;
use onebox_node::admin::capabilities::workflows::{Journal, RunFilter, RunList, RunOperation};
use tempfile::NamedTempFile;

use super::Runs;
use crate::terminal::print;
use crate::values;

/// Names each unfinished run that this binary cannot continue; use the new build before an upgrade
#[derive(clap::Args)]
pub(super) struct Check {
    /// Reads a file of `workflows save` instead of a cluster
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    pub(super) from: Option<PathBuf>,
}

/// Writes the journals of the unfinished runs to a file, for a test of later builds
#[derive(clap::Args)]
pub(super) struct Save {
    /// A new file
    #[arg(value_parser = values::path())]
    file: PathBuf,
    /// Keeps one run for each sequence of steps
    #[arg(long)]
    distinct: bool,
}

pub(super) fn check(runs: &Runs<'_, '_>, Check { from }: &Check) -> Result<(), String> {
    let (mut checked, mut rejected) = (0_u64, 0_u64);
    let mut check_one = |journal: Journal| {
        let mismatch = saved_journals::mismatch(&*runs.context.service, &journal);
        (checked, rejected) = (checked + 1, rejected + u64::from(mismatch.is_some()));
        mismatch.map_or(Ok(()), |line| print(&line))
    };
    match (from, runs.tenant) {
        (Some(_), Some(_)) => {
            return Err("--from checks the whole file; remove --tenant".to_owned());
        }
        (Some(file), None) => saved_journals::read(file, &mut check_one)?,
        (None, _) => read_cluster(runs, &mut check_one)?,
    }
    if rejected > 0 {
        return Err(format!("this build cannot continue {rejected} of {checked} unfinished runs"));
    }
    print(&format!("this build can continue all unfinished runs: {checked}\n"))
}

pub(super) fn save(runs: &Runs<'_, '_>, Save { file, distinct }: &Save) -> Result<(), String> {
    let unwritable = |error: std::io::Error| format!("cannot write {}: {error}", file.display());
    if file.exists() {
        return Err(format!("{} exists; remove it, or choose another name", file.display()));
    }
    let folder = file.parent().unwrap_or(Path::new("."));
    let mut out = NamedTempFile::new_in(folder).map_err(unwritable)?;
    let (mut saved, mut sequences) = (0_u64, BTreeSet::new());
    read_cluster(runs, &mut |journal| {
        let steps = journal.entries.iter().map(|it| (it.kind, it.name.clone(), it.refusal.clone()));
        if *distinct && !sequences.insert((journal.run.workflow.clone(), Vec::from_iter(steps))) {
            return Ok(());
        }
        saved += 1;
        out.write_all(saved_journals::encode(&journal).as_bytes()).map_err(unwritable)
    })?;
    if saved == 0 {
        return Err("there is no unfinished run to save; start some first".to_owned());
    }
    out.persist_noclobber(file).map_err(|failed| unwritable(failed.error))?;
    print(&format!("runs saved in {}: {saved}\n", file.display()))
}

fn read_cluster(
    runs: &Runs<'_, '_>,
    each: &mut dyn FnMut(Journal) -> Result<(), String>,
) -> Result<(), String> {
    let tenant = runs.tenant;
    if tenant.is_some() {
        // A misspelled tenant must not pass the check.
        runs.send::<RunList>(RunOperation::List(RunFilter::default()))?;
    }
    admin::unfinished_runs(&runs.operator()?, &mut |journal| {
        if tenant.is_none_or(|name| name == journal.tenant) { each(journal) } else { Ok(()) }
    })
}
