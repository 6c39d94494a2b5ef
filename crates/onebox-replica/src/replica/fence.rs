//! Stops the work of a cluster that a second site has replaced.
//!
//! Invariant: no request takes effect after the fence in the log. The executor rejects attempts,
//! because they may be queued already. This module rejects the other inputs.

use onebox_service::attempt::Reply;
use onebox_service::{Code, Fault};

use super::input::Input;
use super::{Replica, STOPPED};
use crate::archive::archiver::Archiver;
use crate::capabilities::erasure::ErasureCommand;
use crate::capabilities::timelines::FENCED;
use crate::protocol::caller::{Consistency, Read};
use crate::protocol::clock::Clock;
use crate::protocol::stop_reason::StopReason;

impl Replica {
    /// Returns true if the input was rejected. A linearizable read would miss the writes of the new
    /// primary.
    pub(super) fn reject_if_fenced(&mut self, input: &Input) -> bool {
        let (Input::Read(Read { token, consistency: Consistency::Linearizable, .. })
        | Input::ActivateVersion(token)
        | Input::ActivateFormat(token, _)
        | Input::PauseOutgoing(token)
        | Input::ResumeOutgoing(token)
        | Input::Move(token, _)
        | Input::Migrate(token, _)
        | Input::SetApiKey(token, _)
        | Input::Function(token, _)
        | Input::ChangeQuota(token, _)
        | Input::Erasure(token, ErasureCommand { begins: true, .. })
        | Input::TimerCommand(token, _)) = *input
        else {
            return false;
        };
        match self.is_leader().then(|| self.executor.is_fenced()) {
            None | Some(Ok(false)) => return false,
            Some(Ok(true)) => self.reply(token, Reply::refused(Code::Unavailable, FENCED)),
            Some(Err(fault)) => {
                self.reply(token, Reply::Retry(STOPPED));
                self.stop(StopReason::Fault(fault));
            }
        }
        true
    }

    /// Logs a fence that the archiver has found.
    pub(super) fn fence_if_requested(&mut self, clock: Clock) -> Result<(), Fault> {
        if let Some(fence) = self.archiver.as_ref().and_then(Archiver::requested_fence)
            && self.accepts_writes()
            && !self.executor.is_fenced()?
        {
            self.begin_entry(clock)?;
            self.executor.fence(fence)?;
        }
        Ok(())
    }
}
