//! Reads a bundle of a pushed service from a data directory, a backup or an archive, so that a verb
//! needs no project.

use std::path::{Path, PathBuf};

use onebox_copies::pipeline::Error;
use onebox_copies::stored_code::{in_checkpoint, in_chunks, in_entries};
use onebox_node::archive_store::open_store;
use onebox_node::directory::data_format::partition_folders;
use onebox_node::directory::directory_lock::DirectoryLock;
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_node::directory::keyring::Keyring;
use onebox_node::settings::Settings;
use onebox_replica::TimelineId;
use onebox_replica::archive::{self, Archive};
use onebox_replica::encryption::decrypt_rows;
use onebox_store::log::{self, LogOptions, SEGMENT_BYTES_MAX};
use onebox_store::state::SnapshotSource;

use crate::backup::file::{BackupReader, RecordBody};

const PURPOSE: &str = "reading its code";
/// The log entries that a search holds in memory.
const READ_BYTES_MAX: u64 = 4 << 20;

/// A copy of a cluster.
#[derive(Debug)]
pub enum CodeSource {
    /// The data directory of a node or a second site that does not run.
    Data(PathBuf),
    /// A backup file.
    Backup(PathBuf),
    /// The URL of an archive, and the selected timeline.
    Archive(String, Option<TimelineId>),
}

type Found = Result<Option<Vec<u8>>, Error>;

impl CodeSource {
    /// Returns a bundle that the cluster has stored.
    ///
    /// # Errors
    /// The copy has none, or cannot be read.
    pub fn read(&self, settings: &Settings) -> Result<Vec<u8>, Error> {
        let search = |keyring: &Keyring| match self {
            CodeSource::Data(data) => in_data(data, keyring),
            CodeSource::Backup(file) => in_backup(file, keyring),
            CodeSource::Archive(url, timeline) => in_archive(url, *timeline, keyring),
        };
        // The file of a keyring has the name of its service, which only the bundle states.
        let keyrings = Keyring::open_all(&settings.clone().with_own_keyring_folder());
        let found = first_found(keyrings.iter().chain([&Keyring::default()]).map(search))?;
        found.ok_or_else(|| Error::Other(format!("{} has no pushed version", self.name())))
    }

    fn name(&self) -> String {
        match self {
            CodeSource::Data(path) | CodeSource::Backup(path) => path.display().to_string(),
            CodeSource::Archive(url, _) => url.clone(),
        }
    }
}

/// Returns the first bundle, or else the first error.
fn first_found(attempts: impl Iterator<Item = Found>) -> Found {
    let mut result = Ok(None);
    for attempt in attempts {
        match attempt {
            Ok(Some(code)) => return Ok(Some(code)),
            Ok(None) | Err(_) => result = result.and(attempt),
        }
    }
    result
}

/// Each partition has the code, so a node needs neither partition 0 nor only intact files.
fn in_data(data: &Path, keyring: &Keyring) -> Found {
    if !data.join("node").exists() {
        return Ok(None);
    }
    let _lock = DirectoryLock::acquire(data, PURPOSE)
        .or_else(|error| DirectoryLock::acquire_second_site(data, PURPOSE).map_err(|_| error))?;
    let options = LogOptions { segment_bytes: SEGMENT_BYTES_MAX, node: identity::node_id(data)? };
    let mut folders = Vec::from_iter(partition_folders(data).filter(|it| it.join("log").is_dir()));
    folders.sort();
    let in_rows = |folder: &PathBuf| -> Found {
        let disk = Folder::of_partition(folder, keyring, partition_of(data, folder))?;
        let Some(rows) = SnapshotSource::open(&*disk)? else { return Ok(None) };
        Ok(in_checkpoint(&rows)?)
    };
    let in_log = |folder: &PathBuf| -> Found {
        let disk = Folder::of_partition(folder, keyring, partition_of(data, folder))?;
        let Some(opened) = log::open_offline(&disk, options)? else { return Ok(None) };
        let mut reader = opened.reader;
        let (first, end) = (reader.first(), reader.last().next());
        Ok(in_entries(&disk.keys(), first, |from| reader.read(from, end, READ_BYTES_MAX))?)
    };
    first_found(folders.iter().map(in_rows).chain(folders.iter().map(in_log)))
}

fn partition_of(data: &Path, folder: &Path) -> u32 {
    let name = folder.strip_prefix(data).ok().and_then(Path::to_str);
    name.and_then(|it| it.strip_prefix("partition-")?.parse().ok()).unwrap_or(0)
}

fn in_backup(file: &Path, keyring: &Keyring) -> Found {
    let (mut reader, keys) = (BackupReader::open(file)?, keyring.keys(0));
    in_chunks(|| match reader.next()? {
        Some(RecordBody::Rows(chunk)) => Ok(Some(decrypt_rows(&keys, chunk)?)),
        Some(RecordBody::Header(_) | RecordBody::Entries(_) | RecordBody::LaterEntries(_))
        | None => Ok(None),
    })
}

fn in_archive(url: &str, timeline: Option<TimelineId>, keyring: &Keyring) -> Found {
    let (store, keys) = (open_store(url)?, keyring.keys(0));
    let mut all = archive::timelines(&*store, 0)?;
    all.retain(|it| timeline.is_none_or(|id| id.0 == it.timeline));
    if all.iter().any(|it| it.service != all[0].service) {
        return Err(Error::Other(format!("{url} has several services; add --timeline")));
    }
    first_found(all.iter().map(|descriptor| -> Found {
        let Some(mut archive) = Archive::open(&store, TimelineId(descriptor.timeline), 0)? else {
            return Ok(None);
        };
        if let Some(newest) = archive.checkpoints()?.into_iter().next() {
            let manifest = archive.manifest(newest)?;
            let mut parts = 0..manifest.parts.len();
            let next = || parts.next().map(|part| archive.rows(&keys, &manifest, part)).transpose();
            if let Some(code) = in_chunks(next)? {
                return Ok(Some(code));
            }
        }
        let first = archive.start().0.next();
        Ok(in_entries(&keys, first, |from| archive.entries(from, READ_BYTES_MAX as usize))?)
    }))
}
