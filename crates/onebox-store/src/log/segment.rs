//! The segment files: names, preallocation, creation and removal.
//!
//! Invariants: before a header is written, the file's zeros and its name are durable. Otherwise a
//! power loss could leave an old header in the file that becomes the next segment. A new segment
//! never overwrites an existing file.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_service::{Fault, FaultKind};

use super::LogOptions;
use super::format::{HeaderError, SEGMENT_HEADER_BYTES, SegmentHeader, SegmentNumber};
use crate::disk::{Disk, DiskFile, OpenMode, ensure_absent};

const PREALLOCATED: &str = "preallocated";
const PREALLOCATED_NEW: &str = "preallocated.new";
const SUFFIX: &str = ".seg";
/// Linux caches a larger write in larger pages, and each append to a segment handles a whole page.
static ZEROS: [u8; 1 << 15] = [0; 1 << 15];

/// The folder of the segments.
pub(super) const FOLDER: &str = "log";

/// Returns the path of a segment.
pub(super) fn path(number: SegmentNumber) -> String {
    path_in_log(&file_name(number))
}

fn file_name(number: SegmentNumber) -> String {
    format!("{number}{SUFFIX}")
}

/// Returns all segments.
pub(super) fn find_all(disk: &dyn Disk) -> Result<BTreeSet<SegmentNumber>, Fault> {
    let numbered = |name: &String| {
        let digits = name.strip_suffix(SUFFIX)?;
        let number = SegmentNumber(digits.parse().ok()?);
        (number.to_string() == digits).then_some(number)
    };
    Ok(disk.list(FOLDER)?.iter().filter_map(numbered).collect())
}

/// Removes segments, durably and from the oldest to the newest, so that no gap remains after a
/// power loss. Segments that were removed before are skipped.
///
/// The caller must have copied their committed entries, and must have called
/// [`LogReader::retire`](super::LogReader::retire).
///
/// # Errors
/// Returns the disk's fault. The call may be repeated.
pub fn remove_segments(disk: &dyn Disk, segments: &[SegmentNumber]) -> Result<(), Fault> {
    let found = find_all(disk)?;
    for number in segments.iter().filter(|number| found.contains(number)) {
        disk.remove(&path(*number))?;
        disk.sync_folder(FOLDER)?;
    }
    Ok(())
}

/// Creates the file `log/preallocated`, unless it exists. The file contains zeros and becomes the
/// next segment. The function writes a whole segment, so it must run on a background thread. Only
/// one call may run at a time.
///
/// # Errors
/// Returns the disk's fault. The call may be repeated.
pub fn preallocate_segment(disk: &dyn Disk, segment_bytes: u64) -> Result<(), Fault> {
    if is_preallocated(disk, segment_bytes)? {
        return Ok(());
    }
    let new = path_in_log(PREALLOCATED_NEW);
    create_zeroed(disk, &new, segment_bytes)?;
    disk.rename(&new, &path_in_log(PREALLOCATED))?;
    disk.sync_folder(FOLDER)
}

/// Returns true if this is the path of a segment.
pub fn is_segment(path: &str) -> bool {
    path.ends_with(SUFFIX)
}

pub(super) fn is_preallocated(disk: &dyn Disk, segment_bytes: u64) -> Result<bool, Fault> {
    if !disk.list(FOLDER)?.iter().any(|name| name == PREALLOCATED) {
        return Ok(false);
    }
    Ok(disk.open(&path_in_log(PREALLOCATED), OpenMode::Read)?.len()? == segment_bytes)
}

/// Creates a segment with this header, durably. Renames the preallocated file if there is one, and
/// otherwise writes `bytes` zeros. Returns the file and its size.
pub(super) fn create(
    disk: &dyn Disk,
    options: &LogOptions,
    header: &SegmentHeader,
    bytes: u64,
) -> Result<(Arc<dyn DiskFile>, u64), Fault> {
    let path = path(header.number);
    ensure_absent(disk, FOLDER, &file_name(header.number))?;
    let (file, bytes) = if is_preallocated(disk, options.segment_bytes)? {
        disk.rename(&path_in_log(PREALLOCATED), &path)?;
        (disk.open(&path, OpenMode::Write)?, options.segment_bytes)
    } else {
        (create_zeroed(disk, &path, bytes)?, bytes)
    };
    // Sync the name before writing the header. Otherwise a power loss after the header's sync could
    // undo the rename: `log/preallocated` would contain a header, and the next segment made from it
    // would appear to be in use already.
    disk.sync_folder(FOLDER)?;
    if let Err(fault) = file.write_at(0, &header.encode()).and_then(|()| file.sync()) {
        // The header may be in the operating system's cache, where the next process would find it,
        // although it is not durable. Overwrite it.
        let _ = write_zeros(&*file, 0, SEGMENT_HEADER_BYTES);
        return Err(fault);
    }
    disk.record_newest_segment(&path, bytes);
    Ok((file, bytes))
}

fn create_zeroed(
    disk: &dyn Disk,
    path: &str,
    segment_bytes: u64,
) -> Result<Arc<dyn DiskFile>, Fault> {
    let file = disk.open(path, OpenMode::Create)?;
    if let Err(fault) = write_zeros(&*file, 0, segment_bytes).and_then(|()| file.sync()) {
        // On a full disk, an incomplete segment only wastes space.
        let _ = disk.remove(path);
        return Err(fault);
    }
    Ok(file)
}

/// Writes zeros to a range in bounded pieces.
pub(super) fn write_zeros(file: &dyn DiskFile, from: u64, to: u64) -> Result<(), Fault> {
    let mut at = from;
    while at < to {
        let length = (to - at).min(ZEROS.len() as u64);
        file.write_at(at, &ZEROS[..length as usize])?;
        at += length;
    }
    Ok(())
}

/// Reads a segment's header. The caller decides what an invalid header means.
pub(super) fn read_header(
    file: &dyn DiskFile,
) -> Result<Result<SegmentHeader, HeaderError>, Fault> {
    if file.len()? < SEGMENT_HEADER_BYTES {
        return Ok(Err(HeaderError::Corrupt));
    }
    let mut bytes = vec![0; SEGMENT_HEADER_BYTES as usize];
    file.read_at(0, &mut bytes)?;
    Ok(SegmentHeader::decode(&bytes))
}

/// Reads and verifies the header of a segment whose creation is complete. An invalid header is
/// corruption.
pub(super) fn read_durable_header(
    file: &dyn DiskFile,
    number: SegmentNumber,
    options: &LogOptions,
) -> Result<SegmentHeader, Fault> {
    let path = path(number);
    let corruption = |what: &str| super::replay::corruption(&path, 0, what);
    match read_header(file)? {
        Err(HeaderError::Corrupt) => Err(corruption("checksum mismatch in the segment header")),
        Err(HeaderError::Newer { version, writer }) => {
            Err(unsupported_version(&path, &format!("unsupported log format {version}"), &writer))
        }
        Ok(header) if header.number != number => {
            Err(corruption(&format!("found the header of segment {}", header.number)))
        }
        Ok(header) if header.node != options.node => {
            let detail = format!(
                "the log belongs to node {}, but this is node {}; \
                 give each node its own data directory",
                header.node, options.node
            );
            Err(Fault::new(FaultKind::WrongNode, "read", path, detail))
        }
        Ok(header) => Ok(header),
    }
}

/// Returns the fault for data that this program version cannot read. `writer` is the version that
/// wrote it.
pub(super) fn unsupported_version(path: &str, what: &str, writer: &str) -> Fault {
    let detail =
        format!("{what}; install onebox {writer}, which wrote this file, or a newer version");
    Fault::new(FaultKind::Version, "read", path, detail)
}

fn path_in_log(name: &str) -> String {
    format!("{}/{name}", FOLDER)
}
