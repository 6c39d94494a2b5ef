//! The list of the platform's own events: their ids, and the `apply` for each id.

use crate::canvas::{CanvasProtected, CanvasWiped, CanvasWritten};
use crate::delivery::message::{DeliveryRefused, MessageSent};
use crate::delivery::outside_call::EndpointCalled;
use crate::login::{LoginEnded, LoginIssued};
use crate::timer::{TimerCancelled, TimerFailed, TimerFired, TimerRetried, TimerSet};
use crate::values::identifiers::PLATFORM_EVENT_ID_MIN;
use crate::workflow::journal::{WorkflowAdvanced, WorkflowExpired};
use crate::{Apply, Event, EventId, PersonErased, Rows, ScriptInstalled};

macro_rules! events {
    ($($event:ident = $id:expr;)+) => {
        $(impl Event for $event {
            const ID: EventId = EventId(PLATFORM_EVENT_ID_MIN + $id);
            const NAME: &'static str = concat!("onebox.", stringify!($event));
            fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
        })+
    };
}

events! {
    TimerSet = 1;
    TimerCancelled = 2;
    TimerFired = 3;
    TimerFailed = 4;
    TimerRetried = 5;
    ScriptInstalled = 6;
    MessageSent = 10;
    DeliveryRefused = 11;
    CanvasWritten = 12;
    CanvasWiped = 13;
    CanvasProtected = 14;
    // `WorkflowAdvanced` has 15, and its own implementation.
    WorkflowExpired = 16;
    EndpointCalled = 17;
    PersonErased = 18;
    LoginIssued = 19;
    LoginEnded = 20;
}

/// Applies an event of the platform. Returns false if the event belongs to the service.
///
/// # Errors
/// A description if the event is unknown or invalid.
pub(crate) fn apply(event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<bool, String> {
    fn decoded<E: Apply>(bytes: &[u8], rows: &mut Rows<'_>) -> Result<bool, String> {
        rows.apply(
            E::decode(bytes).map_err(|error| format!("cannot decode {}: {error}", E::NAME))?,
        );
        Ok(true)
    }
    match event {
        MessageSent::ID => decoded::<MessageSent>(bytes, rows),
        DeliveryRefused::ID => decoded::<DeliveryRefused>(bytes, rows),
        TimerSet::ID => decoded::<TimerSet>(bytes, rows),
        TimerCancelled::ID => decoded::<TimerCancelled>(bytes, rows),
        TimerFired::ID => decoded::<TimerFired>(bytes, rows),
        TimerFailed::ID => decoded::<TimerFailed>(bytes, rows),
        TimerRetried::ID => decoded::<TimerRetried>(bytes, rows),
        ScriptInstalled::ID => decoded::<ScriptInstalled>(bytes, rows),
        CanvasWritten::ID => decoded::<CanvasWritten>(bytes, rows),
        CanvasWiped::ID => decoded::<CanvasWiped>(bytes, rows),
        CanvasProtected::ID => decoded::<CanvasProtected>(bytes, rows),
        WorkflowAdvanced::ID => decoded::<WorkflowAdvanced>(bytes, rows),
        WorkflowExpired::ID => decoded::<WorkflowExpired>(bytes, rows),
        EndpointCalled::ID => decoded::<EndpointCalled>(bytes, rows),
        PersonErased::ID => decoded::<PersonErased>(bytes, rows),
        LoginIssued::ID => decoded::<LoginIssued>(bytes, rows),
        LoginEnded::ID => decoded::<LoginEnded>(bytes, rows),
        EventId(id) if id >= PLATFORM_EVENT_ID_MIN => {
            Err(format!("event {id} of onebox is unknown to this build"))
        }
        EventId(_) => Ok(false),
    }
}
