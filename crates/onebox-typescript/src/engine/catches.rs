//! Keeps a caught refusal from leaving half of its work behind.
//!
//! `tx.runOrUndo` undoes that work. A plain `catch` cannot, so the refusal ends the request if
//! the `try` block has recorded an event. `onebox_javascript::load` therefore begins each `try` and
//! `catch` with a call of `runtime/catches.js`.

use std::rc::Rc;

use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::Tx;

use super::host::{Arguments, Scope};
use super::operation::Entry;
use super::session::Session;

impl Session {
    /// Runs a function, and undoes its effects unless it returns true.
    pub(super) fn attempt<'m>(
        self: &'m Rc<Self>,
        tx: &mut Tx<'_>,
        work: &Js<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let earlier = self.refusal.take();
        let last_scan = self.scans.borrow().count;
        let result = tx.run_or_undo(|trial| {
            match self.enter(Entry::Work, [work], &mut Scope::Feature(trial)) {
                Ok(returned) if returned.kind() == JsKind::Boolean(true) => Ok(()),
                ended => Err(ended.err()),
            }
        });
        let kept = self.refusal.take().filter(|_| result.is_ok());
        self.refusal.set(earlier.or(kept));
        if let Err(stopped) = result {
            stopped.map_or(Ok(()), Err)?;
            // The scans of the function may have read ahead into undone rows.
            for scans in self.scans.borrow_mut().open.values_mut() {
                scans.retain(|number, _| *number <= last_scan);
            }
        }
        Ok(self.machine().undefined())
    }

    /// Ends the feature with a caught refusal, unless it throws another one.
    pub(super) fn keep_refusal<'m>(
        &'m self,
        [name, detail, place, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let mut refusal = self.refusal_of(name, detail)?;
        refusal.message = format!(
            "{} (the catch at {} cannot undo the events of its try block; use tx.runOrUndo there)",
            refusal.message,
            self.text(place)?
        );
        let earlier = self.refusal.take();
        self.refusal.set(earlier.or(Some(refusal)));
        Ok(self.machine().undefined())
    }
}
