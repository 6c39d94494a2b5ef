//! Verifies a history file by reading it again from the device. Changes nothing on the disk.

use onebox_service::Fault;

use super::HistoryName;
use super::file::HistoryFile;
use crate::disk::{Disk, OpenMode};

/// A step ends with the block that reaches so many bytes.
const STEP_BYTES: usize = 1 << 20;

/// The scrub of one file.
#[derive(Debug)]
pub struct HistoryScrub {
    name: HistoryName,
    /// `None` before the first step.
    file: Option<HistoryFile>,
    verified_blocks: usize,
}

impl HistoryScrub {
    /// Creates a scrub, without an access to the disk.
    pub fn new(name: HistoryName) -> HistoryScrub {
        HistoryScrub { name, file: None, verified_blocks: 0 }
    }

    /// Returns the name of the file.
    pub fn name(&self) -> HistoryName {
        self.name
    }

    /// Verifies about 1 MiB. Returns false at the end of the file.
    ///
    /// # Errors
    /// The file is corrupt, unreadable or missing. The caller checks whether it was trimmed.
    pub fn step(&mut self, disk: &dyn Disk) -> Result<bool, Fault> {
        // One failed operation does not prove damage.
        self.verify(disk).or_else(|_| self.verify(disk))
    }

    fn verify(&mut self, disk: &dyn Disk) -> Result<bool, Fault> {
        if self.file.is_none() {
            disk.open(&self.name.path(), OpenMode::ReadUncached)?;
            self.file = Some(HistoryFile::open(disk, self.name.path())?);
        }
        let file = self.file.as_ref().expect("the file was opened");
        let mut bytes = 0;
        while bytes < STEP_BYTES {
            let Some(length) = file.verify_block(self.verified_blocks)? else { return Ok(false) };
            self.verified_blocks += 1;
            bytes += length;
        }
        Ok(true)
    }
}
