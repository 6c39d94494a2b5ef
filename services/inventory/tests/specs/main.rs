//! Tests of the service's specs in all modes, and of the subcommands that use specs.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests start the binary")]

mod against;
mod binary;
mod holds;
