//! Reads the traces of edition 2026 and of JavaScript runtime 1 in the schema of a bundle.
//!
//! Invariant: no other module asks for an edition or a runtime. The schema of every stored bundle
//! loads, because the log has the rows. A script runs only under the rules of this release.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use onebox_input::schema_lock::{RUNTIME, number};
use onebox_schema::model::Model;
use onebox_service::table::Absence;
use onebox_service::{Code, Outcome, Refusal, TableInfo};

const OUTDATED: &str = "the code has edition 2026, which this release does not run; run `onebox \
    upgrade` of release 0.4.0 in its project, and then `onebox push` (see \
    docs/reference/old-data.md#code-of-an-older-release)";

/// The versions of `apply` that a project had before its upgrade. They run in specs, in `replay` and
/// in a compaction. A fill applies all events with the newest version.
#[derive(Clone, Copy)]
pub(crate) struct Ancestry {
    /// The first version in edition 2027. `u32::MAX` if the project is not upgraded.
    pub(crate) edition_since: u32,
    /// The first version in runtime 2.
    runtime_since: u32,
}

impl Ancestry {
    pub(crate) fn of(model: &Model, lock: Option<&str>) -> Ancestry {
        Ancestry {
            edition_since: model.absent_times_since_version,
            runtime_since: lock.and_then(|lock| number(lock, RUNTIME)).unwrap_or(1),
        }
    }

    pub(crate) fn is_outdated(self) -> bool {
        self.edition_since == u32::MAX
    }

    /// The refusal is temporary, so no idempotency key stores it, and a sender repeats its message.
    pub(crate) fn check_is_runnable(self) -> Outcome<()> {
        if self.is_outdated() {
            return Err(Refusal::platform(Code::Unavailable, OUTDATED));
        }
        Ok(())
    }

    /// Returns true if a version of `apply` was written for edition 2026. Most projects have no such
    /// version, and save the lookup.
    pub(crate) fn precedes_upgrade(self, version: impl FnOnce() -> u32) -> bool {
        self.edition_since > 1 && version() < self.edition_since
    }

    /// Returns [`Bundle::runtimes`](crate::Bundle::runtimes).
    pub(crate) fn runtimes(self) -> BTreeMap<u32, u32> {
        BTreeMap::from([(2, self.runtime_since)])
    }

    /// Describes the change of edition that `next` would bring to one of these versions of `apply`.
    /// Their index entries have absent times at 1970, which another edition would misread.
    pub(crate) fn change_to(self, next: Ancestry, versions: RangeInclusive<u32>) -> Option<String> {
        versions.rev().find_map(|version| {
            let [was, now] =
                [self, next].map(|it| if it.precedes_upgrade(|| version) { 2026 } else { 2027 });
            (was != now).then(|| {
                format!(
                    "version {version} of apply has edition {was}, and would get edition {now}; \
                     take the locks and the options of the service from the deployed commit; to \
                     upgrade, then run `onebox upgrade` of release 0.4.0"
                )
            })
        })
    }
}

/// Returns true if edition 2026 expects other entries in an index. A node of release 0.4.0 must then
/// refuse to roll back the upgrade once a row is written.
pub(crate) fn has_other_entries(table: &TableInfo) -> bool {
    table.indexes.iter().any(|index| matches!(index.absence, Absence::NullSince { .. }))
}
