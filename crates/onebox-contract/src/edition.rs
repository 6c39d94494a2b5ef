//! Reads the option `edition` of a service.

use prost_reflect::{ServiceDescriptor, Value};

use crate::options;

/// The defaults of a service. `onebox-service` has the same enum for code without descriptors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Edition {
    /// The edition of a schema that names none.
    E2026 = 2026,
    /// The edition of a new project.
    E2027 = 2027,
}

impl Edition {
    /// The edition that `onebox new` and `onebox upgrade` write.
    pub const NEWEST: Edition = Edition::E2027;

    /// Returns the edition of a service. The build rejects an unknown one.
    pub fn of(service: &ServiceDescriptor) -> Edition {
        match options::of_service(service, "edition") {
            Some(Value::U32(2027)) => Edition::E2027,
            _ => Edition::E2026,
        }
    }
}
