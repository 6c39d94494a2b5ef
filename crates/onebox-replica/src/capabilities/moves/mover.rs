//! The decisions of a mover, which relays the commands of the moves out of one partition.
//!
//! A mover has no state: each step follows from the result of the previous one.

use onebox_service::{Fault, Keyspace, Outcome};

use super::{Move, MoveCommand};

/// Microseconds between two searches for a move.
pub const SEARCH_INTERVAL: u64 = 50_000;
/// Microseconds after which a command without a response has failed.
pub const COMMAND_TIME_MAX: u64 = 5_000_000;
/// Microseconds between a failed command and the next search.
const RETRY_INTERVAL: u64 = 500_000;

/// The next work of a mover's host.
#[derive(Debug, Clone)]
pub enum MoverStep {
    /// Send the command to the leader of the partition, and then call [`MoverStep::after`].
    Send(u32, Box<MoveCommand>),
    /// Wait for so many microseconds. If this node then leads, call [`MoverStep::search`]. The
    /// result of a move is for the operator.
    Wait(u64, Option<Outcome<Box<Move>>>),
}

impl MoverStep {
    /// Returns the first step for the published state of a leader.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn search(space: &dyn Keyspace) -> Result<MoverStep, Fault> {
        Ok(MoverStep::after(Ok(MoveCommand::first(space)?.unwrap_or_default())))
    }

    /// Returns the step after the response to a command.
    #[must_use]
    pub fn after(response: Outcome<MoveCommand>) -> MoverStep {
        match response.map(|command| (command.recipient(), command)) {
            Ok((Some(partition), command)) => MoverStep::Send(partition, Box::new(command)),
            // No tenant is moving, or another mover has overtaken this one.
            Ok((None, end)) if end.state.name.is_empty() => MoverStep::Wait(SEARCH_INTERVAL, None),
            Ok((None, end)) => MoverStep::Wait(SEARCH_INTERVAL, Some(Ok(Box::new(end.state)))),
            Err(refusal) => MoverStep::Wait(RETRY_INTERVAL, Some(Err(refusal))),
        }
    }
}
