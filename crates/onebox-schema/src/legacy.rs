//! Reads the schemas and locks that earlier releases have stored in bundles, and refuses the projects
//! that need `onebox upgrade` of release 0.4.0. Only this module asks for the edition of a schema.

mod absent_times;
pub(crate) mod first_lock_format;
pub(crate) mod older_projects;

use crate::model::Model;
use crate::options;

/// The value of the option `edition` in each new schema. No further edition follows.
const EDITION: u32 = 2027;

impl Model {
    /// Returns true for a schema of edition 2026, which only a stored bundle or an import can have.
    /// The data of such a bundle opens, but its script must not run.
    pub fn predates_edition(&self) -> bool {
        options::service(&self.service).edition != EDITION
    }
}
