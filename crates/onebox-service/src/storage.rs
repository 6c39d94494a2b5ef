//! The ordered map that contains all rows of a partition, and the encoding of its keys.
//!
//! This folder also has the numbers of the platform's own rows, and the two rows that every layer
//! must respect: the active format and the active version of `apply`.

pub mod amount_keys;
pub mod format;
pub mod key_fields;
pub mod keyspace;
pub(crate) mod overlay;
pub mod person;
pub mod restore_time;
pub mod row_defaults;
pub mod row_numbers;
pub mod row_treatment;
pub mod version;
