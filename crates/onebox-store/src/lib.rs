//! Storage of a replica: the log, and the state that results from applying it.
//!
//! All file access goes through the [`disk::Disk`] trait. The crate uses no clock, thread, socket
//! or async runtime. FORMAT.md in this crate's directory specifies the file formats.

pub mod disk;
pub mod format_file;
pub mod history;
pub mod keys;
pub mod legacy;
pub mod log;
pub mod memory;
pub mod names;
pub mod objects;
pub mod state;

pub use disk::{Claim, Disk, DiskFile, OpenMode};
pub use history::LogHash;
pub use names::{LogIndex, NodeId, Term};
