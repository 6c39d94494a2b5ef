//! Faults: failures of the environment, for example of the disk. A fault contains everything that
//! an operator needs to find the cause: operation, file and position.

use std::fmt;

/// The kind of a fault, from which the caller determines how to continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// A disk operation failed, for example with EIO, or a file is missing.
    Io,
    /// The disk is full.
    DiskFull,
    /// Stored data does not match its checksum or format.
    Corruption,
    /// The file is intact, but this build does not support its format version.
    Version,
    /// The file is intact, but belongs to another node.
    WrongNode,
    /// The object store failed, or the archive does not fit the operation.
    Archive,
    /// The keyring is missing, belongs to other data, or cannot be written.
    Keyring,
}

/// A failure of the environment. It ends the current operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The kind of the fault.
    pub kind: FaultKind,
    /// The failed operation: `fdatasync`, `read`, `open`, ...
    pub operation: &'static str,
    /// The path of the file, relative to the data directory.
    pub file: String,
    /// The position in the file and the cause, for example an offset or the error of the operating
    /// system.
    pub detail: String,
}

impl Fault {
    /// Creates a fault.
    pub fn new(
        kind: FaultKind,
        operation: &'static str,
        file: impl Into<String>,
        detail: impl Into<String>,
    ) -> Fault {
        Fault { kind, operation, file: file.into(), detail: detail.into() }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            FaultKind::Io => "disk error",
            FaultKind::DiskFull => "disk full",
            FaultKind::Corruption => "corrupt data",
            FaultKind::Version => "unsupported format version",
            FaultKind::WrongNode => "another node's data",
            FaultKind::Keyring => "keyring error",
            FaultKind::Archive => "archive error",
        };
        write!(f, "{kind}: cannot {} {}: {}", self.operation, self.file, self.detail)
    }
}

impl std::error::Error for Fault {}
