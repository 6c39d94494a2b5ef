//! Starts builds of the kiosk on the data of other builds.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests start processes")]

mod fingerprints;
mod node;
mod open_version;
mod renames;
mod timers;
