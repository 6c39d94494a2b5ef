//! The setting [`Durability`], and the file `unclean`, by which a start detects that the previous
//! process may have lost acknowledged entries.
//!
//! Invariant: the file is durable while any acknowledged entry is missing in the synced log.

use onebox_service::{Fault, FaultKind};
use onebox_store::{Disk, OpenMode};

const FILE: &str = "unclean";
/// Ticks after which a change of the file is repeated if the disk was full: one second.
const RETRY_TICKS: u64 = 20;

/// The condition under which a replica acknowledges an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Durability {
    /// The entry is synced.
    #[default]
    Disk,
    /// The entry is in memory. Acknowledged writes can be lost if a majority of the voters fails at
    /// the same time. docs/operate/durability.md states the guarantee.
    Memory,
}

/// The state of the file `unclean`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UncleanFile {
    Absent,
    Durable,
    /// A job creates or removes the file.
    Changing {
        should_exist: bool,
    },
    /// An earlier process or a failed job may have left a file that is not durable.
    Unknown {
        retry_at: u64,
    },
}

impl UncleanFile {
    pub fn find(disk: &dyn Disk) -> Result<UncleanFile, Fault> {
        let exists = disk.list("")?.iter().any(|name| name == FILE);
        Ok(if exists { UncleanFile::Unknown { retry_at: 0 } } else { UncleanFile::Absent })
    }

    /// Returns true if a job must now create or remove the file.
    pub(crate) fn change(&mut self, should_exist: bool, ticks: u64) -> bool {
        let is_due = match *self {
            UncleanFile::Absent => should_exist,
            UncleanFile::Durable => !should_exist,
            UncleanFile::Changing { .. } => false,
            UncleanFile::Unknown { retry_at } => ticks >= retry_at,
        };
        if is_due {
            *self = UncleanFile::Changing { should_exist };
        }
        is_due
    }

    /// Records the result of the job.
    ///
    /// # Errors
    /// The fault of the job, unless the disk was full.
    pub(crate) fn changed(&mut self, result: Result<(), Fault>, ticks: u64) -> Result<(), Fault> {
        *self = match result {
            Ok(()) if *self == (UncleanFile::Changing { should_exist: true }) => {
                UncleanFile::Durable
            }
            Ok(()) => UncleanFile::Absent,
            Err(fault) if fault.kind == FaultKind::DiskFull => {
                UncleanFile::Unknown { retry_at: ticks + RETRY_TICKS }
            }
            Err(fault) => return Err(fault),
        };
        Ok(())
    }

    /// Creates or removes the file durably.
    pub(crate) fn set(disk: &dyn Disk, should_exist: bool) -> Result<(), Fault> {
        if should_exist {
            disk.open(FILE, OpenMode::Create)?.sync()?;
        } else if UncleanFile::find(disk)? != UncleanFile::Absent {
            disk.remove(FILE)?;
        }
        disk.sync_folder("")
    }
}
