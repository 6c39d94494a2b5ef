//! Converts the data directory of a single node at its start, and keeps the original files.
//!
//! Each step can be repeated after a crash. The folders that exist select the next one:
//!
//! ```text
//! format-1.converting/            the new files are being written; the old ones are in place
//! format-1.converted/             the new files are complete; the old ones move to format-1.new/
//! format-1.converted/, format-1/  the new files move to their places
//! format-1/                       done; the folder is the old data directory
//! ```

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use onebox_node::directory::data_format::CONVERTED;
use onebox_node::directory::directory_lock::DirectoryLock;
use onebox_node::settings::Settings;
use onebox_service::Service;

use super::conversion::{Conversion, Progress, cluster_words, has_format_1};
use super::leftovers;

const CONVERTING: &str = "format-1.converting";
const DISCARDED: &str = "format-1.discarded";
const ORIGINAL: &str = "format-1";
const ORIGINAL_NEW: &str = "format-1.new";

/// The files of a node in format 1, and those that a failed start of e124071 adds. Other files
/// belong to the operator, and stay. The old build refuses `begun` without a log, so it moves last.
const OLD_FILES: [&str; 20] = [
    "log",
    "history",
    "base.redb",
    "base.new",
    "snapshot.redb",
    "snapshot.new",
    "reset.new",
    "checkpoint.redb",
    "checkpoint.new",
    "slow-requests",
    "unclean",
    "admin",
    "schema",
    "cluster-key",
    "initialized",
    "cluster",
    "peers",
    "partitions",
    "node",
    "begun",
];

/// Converts the directory of the setting `data` if it has format 1. Returns true if it had.
///
/// # Errors
/// The node belongs to a cluster, or the conversion failed. The old files are intact.
pub fn convert_in_place(
    service: &Arc<dyn Service>,
    settings: &Settings,
    progress: &mut dyn FnMut(Progress),
) -> Result<bool, String> {
    let (data, shown) = (&settings.data, settings.data.display());
    let failed = |error: io::Error| format!("cannot move the converted files in {shown}: {error}");
    if data.join(CONVERTED).exists() {
        let _lock = DirectoryLock::acquire_in_any_format(data, "converting")?;
        let has_moved = names_in(&data.join(ORIGINAL_NEW)).is_ok_and(|names| !names.is_empty());
        if has_moved || data.join(ORIGINAL).exists() {
            return swap(data).map_err(failed).map(|()| true);
        }
    } else if data.join(ORIGINAL).join("lock").exists() {
        return Err(format!(
            "a node has run in {shown}/{ORIGINAL} since the conversion, and {shown} lacks its \
             writes; to keep them, start with --data {shown}/{ORIGINAL}; to keep {shown}, move \
             that folder away"
        ));
    } else if !has_format_1(data) || leftovers::set_aside(data)? {
        return Ok(false);
    }
    settings.check().map_err(|error| error.to_string())?;
    if !settings.archive.is_empty() {
        onebox_node::archive_store::open_store(&settings.archive)?;
    }
    if data.join(ORIGINAL).exists() {
        return Err(format!("{shown}/{ORIGINAL} exists already; move it away"));
    }
    // Holds the lock until the old files have moved.
    let conversion = open_single_node(data, progress)?;
    let work = data.join(CONVERTING);
    discard_results(data).map_err(failed)?;
    conversion.run(service, settings, &work, progress)?;
    rename(&work, &data.join(CONVERTED)).and_then(|()| swap(data)).map_err(failed).map(|()| true)
}

/// Deletes a complete result of an earlier start, because the old build may have written since.
fn discard_results(data: &Path) -> io::Result<()> {
    let discarded = data.join(DISCARDED);
    let remove = || if discarded.exists() { fs::remove_dir_all(&discarded) } else { Ok(()) };
    remove()?;
    for result in [CONVERTING, CONVERTED].map(|name| data.join(name)) {
        if result.join("initialized").exists() && !result.join("restoring").exists() {
            rename(&result, &discarded)?;
            remove()?;
        }
    }
    Ok(())
}

fn open_single_node(data: &Path, progress: &mut dyn FnMut(Progress)) -> Result<Conversion, String> {
    let of_cluster = || {
        let shown = data.display();
        format!(
            "onebox 0.1.0 (commit 9932910) has written {shown} in format 1, as a node of a \
             cluster; stop all nodes, and run `cluster convert --data {shown} --data OTHER... --to \
             NEW` (see docs/reference/old-data.md#convert-format-1)"
        )
    };
    if cluster_words(data).get(1).is_some_and(|word| word == "joined") {
        return Err(of_cluster());
    }
    let conversion = Conversion::open(&[data.to_owned()], progress)?;
    for partition in &conversion.partitions {
        if partition.members().map_err(|fault| fault.to_string())?.peers().len() > 1 {
            return Err(of_cluster());
        }
    }
    conversion.check().map(|_| conversion)
}

fn swap(data: &Path) -> io::Result<()> {
    let (converted, original) = (data.join(CONVERTED), data.join(ORIGINAL_NEW));
    if !data.join(ORIGINAL).exists() {
        fs::create_dir_all(&original)?;
        let mut names = names_in(data)?;
        names.retain(|name| name.starts_with("partition-"));
        names.extend(OLD_FILES.map(str::to_owned).into_iter().filter(|it| data.join(it).exists()));
        names.iter().try_for_each(|name| rename(&data.join(name), &original.join(name)))?;
        rename(&original, &data.join(ORIGINAL))?;
    }
    for name in names_in(&converted)? {
        match &name[..] {
            "lock" => fs::remove_file(converted.join(name))?,
            _ => rename(&converted.join(&name), &data.join(&name))?,
        }
    }
    fs::remove_dir(converted)?;
    File::open(data)?.sync_all()
}

fn names_in(folder: &Path) -> io::Result<Vec<String>> {
    let name = |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into());
    fs::read_dir(folder)?.map(name).collect()
}

/// Renames a file or a folder durably.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    [to, from].iter().filter_map(|path| path.parent()).try_for_each(|it| File::open(it)?.sync_all())
}
