//! Deploys the builds of the example, on real and on simulated clusters.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests start processes")]

mod nodes;
mod restarts;
mod simulated;
