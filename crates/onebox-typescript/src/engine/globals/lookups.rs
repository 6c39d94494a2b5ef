//! Passes the lookups of `Intl` to the time zones and the locale data of this build.
//!
//! Invariant: code that must repeat its results in a later build sees no later data. A bundle stores
//! the results for its top level, a journal those for its run, and `apply` can look nothing up.

use std::sync::{Arc, MutexGuard, PoisonError};

use onebox_intl::{Collator, look_up};
use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::workflow::untyped::Lookups;

use crate::engine::host::{Arguments, Scope};
use crate::engine::program::Program;
use crate::engine::session::Session;
use crate::limits::{LOOKUP_BYTES_MAX, TRANSACTION_LOOKUPS_MAX};

impl Session {
    /// Returns `None` if the scope has no lookups.
    pub(in crate::engine) fn look_up<'m>(
        &'m self,
        scope: &Scope<'_, '_>,
        lookup: &Js<'m>,
    ) -> Result<Option<Js<'m>>, Stopped> {
        let lookup = self.text(lookup)?;
        if lookup.len() > LOOKUP_BYTES_MAX {
            return self.fail(format!("the arguments of Intl exceed {LOOKUP_BYTES_MAX} bytes"));
        }
        let of_run = |results_max| match &self.flow.borrow().lookups {
            Some(lookups) => lookups.borrow_mut().get(&lookup, results_max, look_up),
            None => look_up(&lookup),
        };
        let result = match scope {
            Scope::Apply(_) | Scope::Conversion | Scope::Compaction(_) => return Ok(None),
            Scope::TopLevel => self.program.lookups().get(&lookup, usize::MAX, look_up),
            Scope::Workflow(_) => of_run(usize::MAX),
            // A result can show a personal value, and the journal does not seal it.
            Scope::Feature(_) if self.program.schema.personal.is_some() => of_run(0),
            // A replay skips `transact`, but a library may have cached a result for later steps.
            Scope::Feature(_) => of_run(TRANSACTION_LOOKUPS_MAX),
            Scope::Query(_) | Scope::Prepare(..) | Scope::Finish(_) | Scope::Workload(_) => {
                look_up(&lookup)
            }
        };
        self.machine().string(&result).map(Some)
    }

    /// Compares two texts with the settings of a collator, and stores nothing. Returns `undefined` in
    /// code that runs again, and for invalid settings.
    pub(in crate::engine) fn compare_texts<'m>(
        &'m self,
        scope: &Scope<'_, '_>,
        [settings, one, other, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let runs_again = match scope {
            Scope::Apply(_) | Scope::Conversion | Scope::Compaction(_) | Scope::Workflow(_) => true,
            Scope::TopLevel => self.is_starting.get(),
            Scope::Feature(_)
            | Scope::Query(_)
            | Scope::Prepare(..)
            | Scope::Finish(_)
            | Scope::Workload(_) => false,
        };
        if runs_again {
            return Ok(self.machine().undefined());
        }
        let collator = self.with_text(settings, |settings| {
            let last = self.collator.take().filter(|it| it.settings() == settings);
            last.or_else(|| Collator::new(settings).map(Box::new))
        })?;
        let Some(collator) = collator else { return Ok(self.machine().undefined()) };
        let one = self.text(one)?;
        let order = self.with_text(other, |other| collator.compare(&one, other))?;
        self.collator.set(Some(collator));
        Ok(self.machine().number((order as i8).into()))
    }
}

impl Program {
    pub(crate) fn lookups(&self) -> MutexGuard<'_, Lookups> {
        self.lookups.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the top level of a script that may use `Intl`, and returns its lookups for the bundle.
    pub(crate) fn record_lookups(self: &Arc<Self>) -> Vec<u8> {
        if ["Intl", "toLocale", "localeCompare"].iter().any(|name| self.script.contains(name)) {
            // The verb reports a failure when it runs the script.
            let _ = self.missing_code();
        }
        self.lookups().encode_new()
    }
}
