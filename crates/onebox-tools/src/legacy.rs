//! Converts the data of the release 9932910.
//!
//! Only the module `legacy` of onebox-verbs uses this module.

mod conversion;
mod in_place;
mod leftovers;

pub use self::conversion::{Conversion, Progress};
pub use self::in_place::convert_in_place;
