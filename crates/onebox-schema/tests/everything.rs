//! Compiles and runs the code generated from a schema that uses every feature. The code must
//! compile with `onebox` as its only dependency.
//!
//! To update the generated files, run `UPDATE_EXPECT=1 cargo test -p onebox-schema --lib`.

include!("everything/onebox.everything.v1.generated");

#[path = "everything/callers.rs"]
mod callers;
#[path = "everything/codecs.rs"]
mod codecs;
#[path = "everything/declared.rs"]
mod declared;
#[path = "everything/differential.rs"]
mod differential;
#[path = "everything/features.rs"]
mod features;
#[path = "everything/json.rs"]
mod json;
#[path = "everything/programs.rs"]
mod programs;
#[path = "everything/properties.rs"]
mod properties;
#[path = "everything/property_checks.rs"]
mod property_checks;
#[path = "everything/run.rs"]
mod run;
