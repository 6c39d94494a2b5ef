//! The file `format`, which states the newest format that a folder may contain, and the release
//! that began to write it.
//!
//! A build reads this file before it writes anything. Its layout never changes, so every build can
//! name the release that it needs. A folder in format 3 has no such file.

use onebox_service::format::RELEASE;
use onebox_service::{Fault, FaultKind, Format};

use crate::{Disk, OpenMode};

/// The name of the file.
pub const FORMAT_FILE: &str = "format";
const NEW_FILE: &str = "format.new";
/// Further bytes are not read.
const FILE_BYTES_MAX: u64 = 256;

/// Returns the format of a folder.
///
/// # Errors
/// The format is newer than `format_max`, or the file cannot be read.
pub fn check(disk: &dyn Disk, format_max: Format) -> Result<Format, Fault> {
    if !disk.list("")?.iter().any(|name| name == FORMAT_FILE) {
        return Ok(Format::V3);
    }
    let file = disk.open(FORMAT_FILE, OpenMode::Read)?;
    let mut bytes = vec![0; file.len()?.min(FILE_BYTES_MAX) as usize];
    file.read_at(0, &mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let mut lines = text.lines().map(str::trim);
    let (Some(Ok(format)), Some(release)) = (lines.next().map(str::parse), lines.next()) else {
        let detail = "the file does not contain a format and a release; copy it from another \
                      node, or delete it";
        return Err(Fault::new(FaultKind::Corruption, "read", FORMAT_FILE, detail));
    };
    if Format(format) <= format_max {
        return Ok(Format(format));
    }
    let detail = format!(
        "{} has written format {format}, and onebox {RELEASE} supports formats up to \
         {format_max}; run `serve` with a build of that release or a later one, or `restore` a \
         backup from before the activation",
        release.escape_debug()
    );
    Err(Fault::new(FaultKind::Version, "open", "the data", detail))
}

/// Records durably that a folder may contain this format from now on.
///
/// # Errors
/// Returns the disk's fault.
pub fn raise(disk: &dyn Disk, format: Format) -> Result<(), Fault> {
    if format <= check(disk, Format::NEWEST)? {
        return Ok(());
    }
    let file = disk.open(NEW_FILE, OpenMode::Create)?;
    file.write_at(0, format!("{format}\nonebox {RELEASE}\n").as_bytes())?;
    file.sync()?;
    disk.rename(NEW_FILE, FORMAT_FILE)?;
    disk.sync_folder("")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryDisk;

    #[test]
    fn a_newer_format_is_refused_with_the_name_of_its_release() {
        let disk = MemoryDisk::new();
        raise(&disk, Format::V3).unwrap();
        assert!(disk.files().is_empty(), "format 3 has no file");
        raise(&disk, Format::V4).unwrap();
        raise(&disk, Format::V3).unwrap();
        assert_eq!(check(&disk, Format::V4), Ok(Format::V4));
        let fault = check(&disk, Format::V3).unwrap_err();
        assert_eq!(fault.kind, FaultKind::Version);
        assert!(fault.detail.starts_with(&format!("onebox {RELEASE} has written format 4")));
    }
}
