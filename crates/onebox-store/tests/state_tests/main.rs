//! Tests of the state: random operations against a model, power losses, corruption and formats.

mod compaction;
mod conversion;
mod corruption;
mod crash;
mod erasure;
mod fixture;

mod format;
mod growth;
mod lookups;
mod model;
mod runs;
