//! Compiles the schema.

#![allow(warnings, unused, clippy::all)]

#[path = "../api/onebox_schema.rs"]
mod api;

fn main() {
    onebox_schema::build("frozen/service/payments.proto");
}
