//! Tests of the log and its history, on disks in memory.

mod corruption;
mod crash;
mod format;
mod history;
mod model;
mod properties;
mod property_checks;
