//! Compiles both schemas.

#![allow(warnings, unused, clippy::all)]

#[path = "../api/onebox_schema.rs"]
mod api;

fn main() {
    onebox_schema::build("frozen/service/billing/billing.proto");
    onebox_schema::build_with_imports("frozen/service/library.proto", &["frozen/service/billing"]);
}
