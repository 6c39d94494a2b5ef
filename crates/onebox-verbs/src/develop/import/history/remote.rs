//! The operations with which a run reads and updates its import in the cluster.

use onebox_admin::{
    ImportNotes, ImportRows, ImportSearch, ImportState, InspectImport, NoteImport, SearchImports,
};
use onebox_api::http_client::HttpError;
use serde_json::json;

use super::notes::Notes;
use crate::admin_api::AdminApi;
use crate::process::logging::print_error;

/// The steps of a search, each for 32 imports.
const SEARCH_STEPS_MAX: usize = 128;

#[derive(Clone, Copy)]
pub(crate) struct RemoteImport<'r> {
    pub(crate) api: &'r AdminApi,
    pub(crate) name: &'r str,
}

impl RemoteImport<'_> {
    pub(crate) fn has_leader(self) -> bool {
        self.inspect(&[]).is_ok()
    }

    pub(super) fn inspect(self, rows: &[String]) -> Result<ImportState, HttpError> {
        self.api
            .try_call(InspectImport, &ImportRows { name: self.name.into(), rows: rows.join("\n") })
    }

    /// Returns the positions of the rows with a mark, also if the gateway takes only small bodies.
    pub(super) fn look_up(self, rows: &[String]) -> Result<Vec<u32>, String> {
        match self.inspect(rows) {
            Err(error) if error.status == Some(413) && rows.len() > 1 => {
                let (first, second) = rows.split_at(rows.len() / 2);
                let mut marked = self.look_up(first)?;
                marked.extend(self.look_up(second)?.iter().map(|it| it + first.len() as u32));
                Ok(marked)
            }
            state => Ok(state?.marked),
        }
    }

    /// Returns the other import that has marked most of the rows.
    pub(super) fn find_original(
        self,
        method: &str,
        rows: &[String],
    ) -> Result<Option<String>, HttpError> {
        if rows.is_empty() {
            return Ok(None);
        }
        let found = self.search(method, rows)?.into_iter();
        Ok(found.map(|it| (it.marked.len(), it.name)).max().map(|(_, name)| name))
    }

    /// Returns the other imports of a method that have marked one of the rows. Without rows, it
    /// returns all of them.
    pub(super) fn search(
        self,
        method: &str,
        rows: &[String],
    ) -> Result<Vec<ImportState>, HttpError> {
        // Files for different methods often have the same keys.
        let is_candidate = |other: &ImportState| {
            let notes = Notes::of(other).unwrap_or_default();
            other.name != self.name
                && (notes.readings.is_empty() || !notes.readings_of(method).is_empty())
        };
        let mut imports = Vec::new();
        let mut next = Some(String::new());
        for _ in 0..SEARCH_STEPS_MAX {
            let Some(from) = next.take() else { break };
            let found =
                self.api.try_call(SearchImports, &ImportSearch { from, rows: rows.join("\n") })?;
            imports.extend(found.imports.into_iter().filter(is_candidate));
            next = found.next;
        }
        // A run searches several times, but only once without rows.
        if let Some(name) = next.filter(|_| rows.is_empty()) {
            print_error(&format!(
                "note: the file was not compared with the imports from {name:?} on; remove old ones \
                 with `imports forget`"
            ));
        }
        Ok(imports)
    }

    /// Returns false if the import is no longer as `inspected`.
    pub(super) fn store(
        self,
        inspected: &ImportState,
        notes: &Notes,
        epoch: u32,
    ) -> Result<bool, String> {
        let ImportState { version, marks, .. } = *inspected;
        let notes = json!(notes).to_string();
        match self.api.try_call(
            NoteImport,
            &ImportNotes { name: self.name.into(), notes, epoch, version, marks },
        ) {
            Ok(_) => Ok(true),
            Err(error) if error.status == Some(409) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
