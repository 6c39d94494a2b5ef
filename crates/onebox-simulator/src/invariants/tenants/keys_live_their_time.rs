//! An idempotency key has one outcome during its retention, in whichever partition its tenant is.
//! Afterwards, the key is refused if it has taken effect in format 7, and otherwise executes again.
//!
//! The row of an import lives until the operator forgets the import, and only a success uses it.

use std::collections::BTreeMap;

use onebox_replica::capabilities::imports::{ForgetImport, NoteImport};
use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::Time;
use onebox_service::attempt::ImportRow;
use onebox_service::webhook::{self, WEBHOOK_ID_RETENTION_MICROS};
use onebox_store::LogIndex;
use prost::Message;

use crate::invariants::requests::logged_response::LoggedResponse;
use crate::invariants::tenants::history::Commit;
use crate::report::verdict::Violation;

const INVARIANT: &str = "idempotency keys live as long as promised";
pub(crate) const RECEIVED_ONCE: &str = "webhooks take effect once";
const IMPORTED_ONCE: &str = "rows of imports take effect once";

/// The outcomes of each key of a tenant in the committed logs, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct KeyUses {
    uses: BTreeMap<String, Vec<KeyUse>>,
    /// The last epoch of each import.
    epochs: BTreeMap<String, u32>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyUse {
    pub(crate) commit: Commit,
    /// The hash of the response. `None` for a refusal.
    pub(crate) response: Option<LoggedResponse>,
    expires: Time,
    /// The key has taken effect, and stays used after `expires`.
    is_remembered: bool,
}

impl KeyUses {
    /// Checks a committed record.
    pub(crate) fn add(
        &mut self,
        commit: Commit,
        retention: u64,
        record: &Record<'_>,
        private: &Private<'_>,
    ) -> Result<(), Violation> {
        if record.kind == RecordKind::ForgetImport {
            let step = ForgetImport::decode(private.request.into_stored())
                .expect("a replica has applied it");
            self.forget(&step.name, commit.time);
        }
        if record.kind == RecordKind::NoteImport {
            let note = NoteImport::decode(private.request.into_stored())
                .expect("a replica has applied it");
            self.epochs.insert(note.name, note.epoch);
        }
        let key = private.idempotency_key;
        if key.is_empty() {
            return Ok(());
        }
        let (invariant, expires) = match ImportRow::decode(key) {
            Some(_) if record.kind != RecordKind::Call => {
                return Err((IMPORTED_ONCE, format!("{key:?} is marked without an effect")));
            }
            Some(row) if row.epoch().is_some_and(|it| self.epochs.get(row.import) != Some(&it)) => {
                return Err((IMPORTED_ONCE, format!("{key:?} has outlived its epoch")));
            }
            Some(_) => (IMPORTED_ONCE, Time(u64::MAX)),
            None if webhook::is_key(key) && record.kind != RecordKind::Call => {
                return Err((RECEIVED_ONCE, format!("{key:?} is stored after a refusal")));
            }
            None if webhook::is_key(key) => {
                (RECEIVED_ONCE, commit.time.plus_micros(retention.max(WEBHOOK_ID_RETENTION_MICROS)))
            }
            None => ("requests take effect once", commit.time.plus_micros(retention)),
        };
        let uses = self.uses.entry(key.to_owned()).or_default();
        // A request that finds the run of its key stores its response again, without an event.
        let has_effect = record.kind != RecordKind::Call || private.events().next().is_some();
        let is_taken =
            |last: &&KeyUse| last.expires > commit.time || (last.is_remembered && has_effect);
        if let Some(last) = uses.last().filter(is_taken) {
            let message = format!("the key {key:?} is used in {:?} and {commit:?}", last.commit);
            return Err((invariant, message));
        }
        let response = (record.kind == RecordKind::Call)
            .then(|| LoggedResponse::of(private.response.into_stored()));
        // Only a fingerprint of format 7 ends with zeros.
        let is_remembered = response.is_some()
            && private.fingerprint as u32 == 0
            && ImportRow::decode(key).is_none()
            && !webhook::is_key(key);
        uses.push(KeyUse { commit, response, expires, is_remembered });
        Ok(())
    }

    fn forget(&mut self, import: &str, now: Time) {
        for (key, uses) in &mut self.uses {
            if ImportRow::decode(key).is_some_and(|row| row.import == import) {
                uses.iter_mut().for_each(|it| it.expires = it.expires.min(now));
            }
        }
    }

    /// Checks the reply that a row was imported earlier. `began` is as in [`Self::explain`].
    pub(crate) fn check_skipped_row(&self, key: &str, began: Time) -> Result<(), Violation> {
        match self.of(key).iter().any(|it| it.expires >= began) {
            true => Ok(()),
            false => Err((IMPORTED_ONCE, format!("{key:?} is skipped after {:?}", self.of(key)))),
        }
    }

    pub(crate) fn has_taken_effect(&self, key: &str) -> bool {
        self.of(key).iter().any(|it| it.response.is_some())
    }

    pub(crate) fn of(&self, key: &str) -> &[KeyUse] {
        self.uses.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns true if an earlier use explains the response, and the entry at `reuse` used the key
    /// again after that use had expired.
    pub(crate) fn was_reused_after(
        &self,
        (key, began): (&str, Time),
        response: &[u8],
        reuse: (usize, LogIndex),
    ) -> bool {
        let Ok(first) = self.explain((key, began), Some(response)) else { return false };
        let mut commits = self.of(key).iter().map(|it| it.commit);
        commits.any(|it| (it.partition, it.index) == reuse && it.time >= first.expires)
    }

    /// Returns the use that explains a response, or a refusal by the service. The tenant had
    /// reached the log time `began` when the client sent the key.
    pub(crate) fn explain(
        &self,
        (key, began): (&str, Time),
        response: Option<&[u8]>,
    ) -> Result<KeyUse, Violation> {
        let uses = self.of(key);
        let is_same = |logged: Option<LoggedResponse>| match response {
            Some(response) => logged.is_some_and(|it| it.matches(response)),
            None => logged.is_none(),
        };
        let fits = |it: &&KeyUse| is_same(it.response) && it.expires > began;
        uses.iter().find(fits).copied().ok_or_else(|| {
            (
                INVARIANT,
                format!("{key:?} has the outcome {response:?} at {began:?}, after {uses:?}"),
            )
        })
    }
}
