//! The edition of a running service, for the verbs and the modules `legacy`.

use super::personal::descriptors;
use crate::Schema;

/// The defaults of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edition {
    /// The edition of a schema that names none.
    E2026,
    /// The edition of a new project.
    E2027,
}

impl Schema {
    /// Returns the option `edition`. Searches the descriptors, which is too slow for each request.
    #[doc(hidden)]
    pub fn edition(&self) -> Edition {
        match descriptors::edition(self.descriptors, self.service) {
            Some(2027..) => Edition::E2027,
            _ => Edition::E2026,
        }
    }
}
