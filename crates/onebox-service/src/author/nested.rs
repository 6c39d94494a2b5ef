//! A transaction inside the transaction of a request, which can fail alone.
//!
//! Invariant: a commit repeats every write in its order. The row hash of the request is then the
//! one that a follower computes from the events.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::author::context::RecordedEvents;
use crate::storage::keyspace::EachRow;
use crate::storage::overlay::Overlay;
use crate::storage::person::token_map::TokenSource;
use crate::{Bytes, Caller, Fault, Keyspace, KeyspaceMut, PersonKeys, Tx};

struct Buffered<'a> {
    below: &'a dyn Keyspace,
    rows: Overlay<'a>,
    writes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Tx<'_> {
    /// Runs `work`, and undoes its events, timers, messages and new ids if it fails. The feature can
    /// then continue. Undone work still uses the budget of the request.
    ///
    /// # Errors
    /// Returns the error of `work`.
    pub fn run_or_undo<T, E>(
        &mut self,
        work: impl FnOnce(&mut Tx<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let caller = self.caller();
        let mut undone = None;
        let result = run(self, caller, |mut trial| {
            // A dry run around the attempt must see that the budget is exceeded.
            let failure = match catch_unwind(AssertUnwindSafe(|| work(&mut trial))) {
                Ok(Ok(value)) => return Ok((trial, value)),
                Ok(Err(error)) => Ok(error),
                Err(unwinding) => Err(unwinding),
            };
            let recorded = std::mem::take(&mut *trial.recorded);
            undone = Some((recorded, trial.into_progress()));
            Err(failure)
        });
        if let Some((recorded, progress)) = undone {
            self.recorded.add_costs(&recorded);
            self.pay_for(progress);
        }
        result.map_err(|failure| failure.unwrap_or_else(|unwinding| resume_unwind(unwinding)))
    }
}

/// Runs `work` with a transaction of this caller. Its events and rows become part of `tx` only if
/// `work` returns the transaction.
pub(crate) fn run<T, E>(
    tx: &mut Tx<'_>,
    caller: &Caller,
    work: impl for<'n> FnOnce(Tx<'n>) -> Result<(Tx<'n>, T), E>,
) -> Result<T, E> {
    let below = tx.keyspace();
    let mut rows = Buffered { below, rows: Overlay::new(below), writes: Vec::new() };
    let mut recorded = RecordedEvents::default();
    let (nested, result) = work(tx.fork(&mut rows, &mut recorded).with_caller(caller))?;
    let progress = nested.into_progress();
    let writes = rows.writes;
    tx.adopt(progress);
    tx.recorded.append(&recorded);
    tx.rows().write_directly(0, |space| {
        writes.iter().try_for_each(|(key, value)| match value {
            Some(value) => space.put(key, value),
            None => space.delete(key),
        })
    });
    Ok(result)
}

impl Keyspace for Buffered<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.rows.get(key)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.below.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.rows.scan(from, to, each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.rows.scan_backward(from, to, each)
    }

    fn rehearse_write(&self, key: &[u8]) -> Result<(), Fault> {
        self.below.rehearse_write(key)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.rows.person_keys()
    }
}

impl KeyspaceMut for Buffered<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.rehearse_write(key)?;
        self.writes.push((key.to_vec(), Some(value.to_vec())));
        self.rows.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.rehearse_write(key)?;
        self.writes.push((key.to_vec(), None));
        self.rows.delete(key)
    }
}
