//! The request that resumes a run.
//!
//! A wake travels as a request of the workflow's own method, so that timers and replies deliver it
//! exactly once. Its fields have numbers that protobuf forbids in schemas. A client cannot send one,
//! because the gateway drops unknown fields.

use prost::{Enumeration, Message};

use crate::delivery::message::ReplyTemplate;
use crate::timer::{AnyRequest, TimerSet};
use crate::workflow::journal::{Entry, EntryKind, Run};
use crate::{Payload, Time};

/// The key of the field `run`, with which each wake begins.
const PREFIX: [u8; 3] = [0xC0, 0xA3, 0x09];
/// The fields `response`, `refusal` and `reason`.
const RESULT_FIELDS: (u32, u32, u32) = (19_003, 19_004, 19_005);

/// The purpose of a wake.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum WakeAction {
    /// Delivers the result of a step.
    Result = 0,
    /// Passes the inputs that the journal already has to the function.
    Continue = 1,
    /// Ends the function, and runs its compensations.
    Cancel = 2,
    /// Continues a parked run. A failed compensation runs again.
    Retry = 3,
    /// Gives up a failed compensation, and continues with the next one.
    Skip = 4,
    /// Ends a run without its compensations.
    Abandon = 5,
    /// Deletes an ended run.
    Expire = 6,
    /// Only compares the function with the journal.
    Check = 7,
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Message)]
pub struct Wake {
    /// The id of the run. Never 0.
    #[prost(uint64, tag = "19000")]
    pub run: u64,
    /// A [`WakeAction`].
    #[prost(enumeration = "WakeAction", tag = "19001")]
    pub action: i32,
    /// The entry of the step that has ended.
    #[prost(uint64, tag = "19002")]
    pub step: u64,
    /// The encoded response of the step.
    #[prost(bytes = "vec", tag = "19003")]
    pub response: Vec<u8>,
    /// The name of the step's refusal.
    #[prost(string, tag = "19004")]
    pub refusal: String,
    /// The text of the step's refusal.
    #[prost(string, tag = "19005")]
    pub reason: String,
}

impl Wake {
    /// Decodes a request if it is a wake.
    #[must_use]
    #[inline]
    pub fn of(request: &[u8]) -> Option<Wake> {
        request.starts_with(&PREFIX).then(|| Wake::decode(request).ok())?
    }

    /// Like [`Wake::of`], also for a stored request.
    #[must_use]
    pub fn in_request<P: Payload>(request: &AnyRequest<P>) -> Option<Wake> {
        Wake::of(request.value.content())
    }

    /// Returns the event that wakes a run at a time.
    #[must_use]
    pub fn timer<P: Payload>(run: &Run<P>, action: WakeAction, at: Time) -> TimerSet {
        let request = Some(Wake::request(run, action, 0));
        TimerSet { at: Some(at.into()), request, ..TimerSet::default() }
    }

    /// Describes the timer with this wake for operators, as a verb whose object is the run.
    #[must_use]
    pub fn purpose_of_timer(&self) -> &'static str {
        match self.action() {
            WakeAction::Result => "ends a sleep of",
            WakeAction::Continue => "continues",
            WakeAction::Cancel => "cancels",
            WakeAction::Retry => "retries",
            WakeAction::Skip => "skips a compensation of",
            WakeAction::Abandon => "abandons",
            WakeAction::Expire => "deletes the ended",
            WakeAction::Check => "checks",
        }
    }

    pub(super) fn into_input(self, kind: EntryKind) -> Entry {
        let Wake { step, response: data, refusal, reason, .. } = self;
        Entry { step, data, refusal, reason, ..Entry::new(kind, "") }
    }

    pub(crate) fn request<P: Payload>(run: &Run<P>, action: WakeAction, step: u64) -> AnyRequest {
        let wake = Wake { run: run.id, action: action.into(), step, ..Wake::default() };
        AnyRequest::new(&run.workflow, wake.encode_to_vec())
    }

    /// Returns the request that delivers the result of a run's next step.
    pub(super) fn reply(run: &Run) -> ReplyTemplate {
        ReplyTemplate::new(Wake::request(run, WakeAction::Result, run.next), RESULT_FIELDS)
    }
}
