//! Runs the versions of `apply` that an upgraded project has kept in runtime 1.
//!
//! They get engines of their own, because libraries test for globals when they load.

mod dates;

use std::borrow::Cow;
use std::sync::Arc;

use onebox_quickjs::Stopped;
use onebox_schema::model::Edition;
use onebox_service::{Read, Rows};

use super::catches;
use super::program::{Globals, Program};
use super::session::Session;
use crate::runtimes::FIRST_RUNTIME;

impl Program {
    /// Returns the text to compile. In edition 2026, a caught refusal keeps its events.
    pub(super) fn executed_script(&self) -> Cow<'_, str> {
        if self.schema.edition == Edition::E2026 || self.globals != Globals::Present {
            return Cow::Borrowed(&self.script);
        }
        catches::watch(&self.script, &self.source_map)
    }

    /// Returns the program for the version of these rows, unless it is this one.
    pub(super) fn older_for(&self, rows: &Rows<'_>) -> Option<&Arc<Program>> {
        let is_old = |version| self.runtimes.of_version(version) == FIRST_RUNTIME;
        let is_needed = self.globals == Globals::Present && is_old(1) && is_old(rows.version());
        is_needed.then(|| {
            self.older.get_or_init(|| {
                let exact = self.with_globals(Globals::Absent);
                // Newer code can need a global at its top level.
                if exact.new_engine().is_ok() {
                    exact
                } else {
                    self.with_globals(Globals::AtTopLevel)
                }
            })
        })
    }
}

impl Session {
    pub(super) fn apply_in(
        &self,
        older: &Arc<Program>,
        position: usize,
        event: &[u8],
        rows: &mut Rows<'_>,
    ) -> Result<(), Stopped> {
        let session = older.session(self.machine().limits()).or_else(|why| self.fail(why))?;
        let applied = session.apply(position, event, rows);
        self.has_read_version.update(|earlier| earlier || session.has_read_version.get());
        applied.or_else(|stopped| {
            let (why, version) = (session.describe(stopped), rows.version());
            self.fail(format!("version {version} of apply keeps runtime {FIRST_RUNTIME}: {why}"))
        })
    }
}
