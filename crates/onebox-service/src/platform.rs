//! The capabilities that onebox adds to the transaction of a feature: timers, messages,
//! subscriptions, scripts and canvases.
//!
//! A capability consists of events, the rows that their `apply` writes, and the methods of `Tx` and
//! `Spec` that record or expect these events. `events` lists the ids of all these events.

pub mod calendar;
pub mod canvas;
pub mod delivery;
pub mod delivery_rows;
pub(crate) mod events;
pub mod journal;
pub mod kafka;
pub mod login;
pub mod message;
pub mod ordering;
pub mod outside_call;
pub(crate) mod person_erasure;
pub(crate) mod personal_timers;
pub mod script;
pub mod timer;
