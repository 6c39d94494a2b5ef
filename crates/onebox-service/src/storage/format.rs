//! The format of a cluster: one number that selects the layout of everything that its nodes store
//! and send. docs/operate/releases.md lists the formats.
//!
//! A row stores the active format of a partition. A build writes only what the active format
//! allows, so that builds of the previous release can read it until an operator activates the next.

use std::fmt;

use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::ACTIVE_FORMAT;
use crate::{Fault, FaultKind, Keyspace, KeyspaceMut, TenantId};

/// The version of onebox.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// A format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Format(pub u32);

impl Format {
    /// The format of all data and peers that state none.
    pub const V3: Format = Format(3);
    /// The format of release 0.2.0. It is closed: nothing can be added to it.
    pub const V4: Format = Format(4);
    /// The format of release 0.3.0. It is closed.
    pub const V5: Format = Format(5);
    /// The format of release 0.4.0. It is closed.
    pub const V6: Format = Format(6);
    /// The draft that receives all changes until release 0.5.0.
    pub const V7: Format = Format(7);

    /// The oldest format in which a node serves. A leader activates it in older data.
    pub const OLDEST: Format = Format::V6;
    /// The newest format that this build reads and writes.
    pub const NEWEST: Format = Format::V7;

    /// Returns true if this build reads files and entries of the format.
    #[must_use]
    pub fn is_supported(self) -> bool {
        (Format::V3..=Format::NEWEST).contains(&self)
    }

    /// Decodes a field of a message. An absent field stands for format 3.
    #[must_use]
    pub fn from_field(field: u32) -> Format {
        if field == 0 { Format::V3 } else { Format(field) }
    }

    /// Encodes a field of a message. The messages of format 3 lack the field.
    #[must_use]
    pub fn to_field(self) -> u32 {
        if self == Format::V3 { 0 } else { self.0 }
    }

    /// Returns the version number in the header of a file. In format 3, each kind of file has its
    /// own number, `in_v3`. From format 4 on, the number is the format.
    #[must_use]
    pub fn to_file_version(self, in_v3: u32) -> u32 {
        if self == Format::V3 { in_v3 } else { self.0 }
    }

    /// Reverses [`Format::to_file_version`].
    ///
    /// # Errors
    /// This build does not support the version. The text states what to do.
    pub fn from_file_version(version: u32, in_v3: u32) -> Result<Format, String> {
        let format = if version == in_v3 { Format::V3 } else { Format(version) };
        if format.is_supported() && format.to_file_version(in_v3) == version {
            return Ok(format);
        }
        Err(format!(
            "it has format {version}, and onebox {RELEASE} supports formats up to {}; install the \
             release that wrote it, or a later one",
            Format::NEWEST
        ))
    }

    /// Checks that a feature which needs the format `needed` can be used while this one is active.
    ///
    /// # Errors
    /// Names the command that activates the format.
    pub fn require(self, needed: Format, feature: &str) -> Result<(), String> {
        if self >= needed {
            return Ok(());
        }
        Err(format!(
            "{feature} needs format {needed}, and the cluster has format {self}; upgrade all \
             nodes, then run `cluster format activate` (see docs/operate/releases.md)"
        ))
    }

    /// Decodes the row of the active format, or the request of the record that activates it.
    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Format> {
        value.try_into().map(u32::from_be_bytes).map(Format).ok()
    }

    /// Reverses [`Format::decode`].
    #[must_use]
    pub fn encode(self) -> [u8; 4] {
        self.0.to_be_bytes()
    }
}

impl Default for Format {
    fn default() -> Format {
        Format::V3
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns the key of the row with the active format.
#[must_use]
pub fn key() -> Vec<u8> {
    keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, ACTIVE_FORMAT, &())
}

/// Returns the active format.
///
/// # Errors
/// Returns a fault if the row cannot be read.
pub fn active(keyspace: &dyn Keyspace) -> Result<Format, Fault> {
    let Some(value) = keyspace.get(&key())? else { return Ok(Format::V3) };
    Format::decode(&value).ok_or_else(|| {
        let detail = "the active format does not have 4 bytes";
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })
}

/// Stores the active format.
///
/// # Errors
/// Returns a fault if the previous format cannot be read.
pub fn set_active(keyspace: &mut dyn KeyspaceMut, format: Format) -> Result<(), Fault> {
    keyspace.put(&key(), &format.encode())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_format_3_keeps_its_own_version_number() {
        assert_eq!([Format::V3, Format::V4].map(|format| format.to_file_version(2)), [2, 4]);
        let read = |version| Format::from_file_version(version, 2).ok();
        assert_eq!([1, 2, 3, 4].map(read), [None, Some(Format::V3), None, Some(Format::V4)]);
        assert_eq!(read(Format::NEWEST.0), Some(Format::NEWEST));
        assert_eq!(read(Format::NEWEST.0 + 1), None);
    }
}
