//! Selects the results of `Date` for `runtime/corrected_dates.js`.
//!
//! Invariant: code that has produced stored rows or journals in edition 2026 keeps its results.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_quickjs::{Stopped, Value as Js};
use onebox_schema::model::Edition;
use onebox_service::Read;
use oxc_sourcemap::SourceMap;

use crate::engine::host::Scope;
use crate::engine::operation::Entry;
use crate::engine::program::Program;
use crate::engine::session::Session;
use crate::engine::stack;

impl Session {
    /// Returns "node", "corrected" for Node without its guesses, or "released" for release 0.3.0.
    pub(in crate::engine) fn date_rules(&self, scope: &Scope<'_, '_>) -> Result<Js<'_>, Stopped> {
        let is_old_edition = self.schema.edition == Edition::E2026;
        let since = self.schema.edition_since_version;
        let is_released = match scope {
            // All versions share this code.
            Scope::TopLevel | Scope::Conversion => since > 1,
            Scope::Apply(rows) if !is_old_edition && since > 1 => {
                self.has_read_version.set(true);
                rows.version() < since
            }
            Scope::Apply(_) => is_old_edition,
            Scope::Compaction(stream) => stream.version() < since,
            Scope::Workflow(_) => is_old_edition || self.is_legacy_run.get(),
            Scope::Feature(_)
            | Scope::Query(_)
            | Scope::Prepare(..)
            | Scope::Finish(_)
            | Scope::Workload(_) => false,
        };
        let current = if is_old_edition { "corrected" } else { "node" };
        self.machine().string(if is_released { "released" } else { current })
    }
}

impl Program {
    /// Runs the top level, and returns the files and lines at which `Date` has differed from Node.
    /// Needs runtime 2. Returns `None` if the script fails.
    pub(crate) fn date_differences(self: &Arc<Self>) -> Option<BTreeSet<(String, u32)>> {
        let (session, _) = self.test_session().ok()?;
        let map = SourceMap::from_json_string(&self.source_map).ok();
        let traces = session.helper(Entry::DateDifferences, []).ok()?;
        let mut places = BTreeSet::new();
        for trace in traces.items().ok()? {
            let trace = session.text(&trace.ok()?).ok()?;
            places.extend(stack::places(&trace, map.as_ref()).into_iter().next());
        }
        Some(places)
    }
}
