//! Starts builds of the kiosk on the data of other builds.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests start processes")]

mod apply_lock;
mod node;
mod open_version;
mod renames;
mod timers;
