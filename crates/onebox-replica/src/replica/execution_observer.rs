//! Lets the host measure the execution of each request. The observer returns nothing, so the clock
//! of the host cannot influence the replica.

use onebox_service::RowCounts;

use crate::protocol::caller::Token;

/// Receives the beginning and the end of each attempt that a leader executes.
pub trait ExecutionObserver: Send {
    /// An execution begins.
    fn begin(&mut self);
    /// The execution has ended. `is_logged` is true if the request is part of the open entry.
    fn end(&mut self, token: Token, rows: RowCounts, is_logged: bool);
}
