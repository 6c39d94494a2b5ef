//! Keeps a copy of a data directory in an older format, before this build converts it.
//!
//! The copy is the source of a recovery by the old build, which begins a new timeline. A node that
//! served it would reuse positions, repeat outgoing work, and vote without its later entries.
//!
//! Each step can be repeated after a crash:
//!
//! ```text
//! format-5.new/   the copy is being written; the old build can still use the directory
//! format-5/       the copy is complete; the files `format` then shut the old build out
//! ```

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use onebox_service::format::RELEASE;
use onebox_service::{Fault, FaultKind, Format};
use onebox_store::format_file;
use onebox_store::state::CHECKPOINT_FILE;

use crate::directory::cluster_key;
use crate::directory::data_format::partition_folders;
use crate::directory::directory_lock::{LOCK, LOST_AND_FOUND};
use crate::directory::folder::{Folder, fault};
use crate::directory::identity::{OBSOLETE, write_durably};

const PREFIX: &str = "format-";
const MANUAL: &str = "docs/reference/old-data.md#convert-formats-3-to-5";
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Copies a locked directory, if none of its partitions has [`Format::OLDEST`] yet.
///
/// # Errors
/// The copy cannot be written, or the directory is such a copy.
pub(super) fn keep(data: &Path) -> Result<(), Fault> {
    let shown = data.display().to_string();
    let copy_of = |format: u32| data.join(format!("{PREFIX}{format}"));
    let has_data = |it: &PathBuf| it.join(CHECKPOINT_FILE).exists() || it.join("log").exists();
    let partitions = partition_folders(data).filter(has_data).map(|it| Folder::existing(&it));
    let partitions = Vec::from_iter(partitions);
    let formats = partitions.iter().map(|it| format_file::check(it, Format::NEWEST));
    let formats = formats.collect::<Result<Vec<_>, _>>()?;
    if let Some(format) = formats.into_iter().max().filter(|it| *it < Format::OLDEST) {
        if let Ok(reason) = fs::read_to_string(data.join(OBSOLETE)) {
            let detail = format!("it is obsolete, because {}", reason.trim());
            return Err(Fault::new(FaultKind::Version, "convert", shown, detail));
        }
        tracing::info!("{shown} has format {format}; copying it before the conversion");
        write_copy(data, &copy_of(format.0)).map_err(|error| {
            let detail = format!(
                "{error}; its conversion from format {format} needs the copy, and the old build can \
                 still use it; make room for a second copy of the directory, or upgrade through \
                 release 0.4.0 (see {MANUAL})"
            );
            Fault { detail, ..fault("copy", &shown, &error) }
        })?;
        for partition in &partitions {
            format_file::raise(partition, Format::OLDEST)?;
        }
    }
    for copy in (Format::V3.0..Format::OLDEST.0).map(copy_of).filter(|copy| copy.exists()) {
        tracing::warn!(
            "{} has the data from before its conversion, and no erasure reaches it: delete the \
             folder when you have checked the service (see {MANUAL})",
            copy.display()
        );
    }
    Ok(())
}

/// Replaces a complete copy of an earlier start, because the old build may have written since.
fn write_copy(data: &Path, copy: &Path) -> io::Result<()> {
    let new = copy.with_added_extension("new");
    let discard = || if new.exists() { fs::remove_dir_all(&new) } else { Ok(()) };
    discard()?;
    if copy.exists() {
        fs::rename(copy, &new)?;
        discard()?;
    }
    let mut progress = Progress { bytes: 0, reported_at: Instant::now() };
    let reason = format!(
        "it lacks the writes since its conversion; to go back to it, run `cluster reset-time` of \
         the old build (see {MANUAL} of release {RELEASE}), or else delete it\n"
    );
    let copied = copy_folder(data, &new, &mut progress);
    // Releases before 0.3.0 ignore the first file. They serve only with a key, and recover without.
    let mark = |name| write_durably(&new, name, &reason);
    if let Err(error) = copied.and_then(|()| mark(OBSOLETE)).and_then(|()| mark(cluster_key::FILE))
    {
        // The old build needs the space.
        return discard().and(Err(error));
    }
    fs::rename(new, copy)?;
    File::open(data)?.sync_all()
}

struct Progress {
    bytes: u64,
    reported_at: Instant,
}

/// Follows links, because the history or a partition can be on another disk.
fn copy_folder(from: &Path, to: &Path, progress: &mut Progress) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name == LOCK || name == LOST_AND_FOUND || name.to_string_lossy().starts_with(PREFIX) {
            continue;
        }
        let (source, target) = (from.join(&name), to.join(&name));
        if source.is_dir() {
            copy_folder(&source, &target, progress)?;
        } else if source.is_file() {
            let named =
                |it: io::Error| io::Error::new(it.kind(), format!("{}: {it}", source.display()));
            progress.bytes += fs::copy(&source, &target).map_err(named)?;
            File::open(&target)?.sync_all()?;
        }
        if progress.reported_at.elapsed() >= REPORT_INTERVAL {
            progress.reported_at = Instant::now();
            tracing::info!("copied {} MiB", progress.bytes >> 20);
        }
    }
    File::open(to)?.sync_all()
}
