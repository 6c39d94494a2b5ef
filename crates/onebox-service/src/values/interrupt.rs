//! Lets a host end a running query from another thread.
//!
//! A budget counts work, but this crate has no clock and no connection to the caller. The host
//! therefore decides when a query must end. Writes have no interrupt, and the simulator raises none.

use std::sync::OnceLock;

use crate::Refusal;

/// The signal that ends one query. The query checks it whenever it uses its budget.
#[derive(Debug, Default)]
pub struct Interrupt(OnceLock<Refusal>);

impl Interrupt {
    /// Ends the query with a refusal. Returns false if an earlier refusal ends it.
    pub fn raise(&self, refusal: Refusal) -> bool {
        self.0.set(refusal).is_ok()
    }

    /// Returns the refusal, once the interrupt is raised.
    #[inline]
    pub fn refusal(&self) -> Option<&Refusal> {
        self.0.get()
    }
}
