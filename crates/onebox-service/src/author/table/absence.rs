//! Absent values in keys. As in SQL, such a value is in no range and equals no value.
//!
//! An index stores it as `NULL`, which sorts first. An entry with a `NULL` ends with the primary
//! key, even in a unique index, so a scan by the fields before the absent one still finds the row.

use prost::encoding::{DecodeContext, decode_key, skip_field};

use crate::Read;

/// The form in which an index stores absent values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// Each field always has a value.
    Never,
    /// All versions of `apply` write `NULL`.
    Null,
    /// Only times can be absent, and older versions of `apply` write them as 1970-01-01.
    NullSince {
        /// The first version of `apply` that writes `NULL`, or `u32::MAX`.
        version: u32,
        /// For each time, its first element in the encoded fields, and the number of its field.
        times: &'static [(usize, u32)],
    },
}

/// A time or an amount of the primary key that a row lacks.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct AbsentKey {
    /// The public name of the field.
    pub field: &'static str,
    /// The first version of `apply` that cannot write the row.
    pub since_version: u32,
}

impl AbsentKey {
    /// Panics, unless the version stores the row under 1970-01-01.
    #[cold]
    pub(crate) fn check(self, table: &str, read: &dyn Read) {
        assert!(
            read.version() < self.since_version,
            "cannot write a row of table {table}: `{}` is part of its key, and is absent; set the \
             field, or refuse the request in the feature",
            self.field
        );
    }
}

/// Returns true if a valid encoded row lacks the field with this number.
#[doc(hidden)]
pub fn lacks_field(mut row: &[u8], number: u32) -> bool {
    while !row.is_empty() {
        let (found, wire_type) = decode_key(&mut row).expect("the row is valid");
        if found == number {
            return false;
        }
        skip_field(wire_type, found, &mut row, DecodeContext::default()).expect("the row is valid");
    }
    true
}
