//! Generates the Rust service with which the tests compare a loaded schema.

fn main() {
    onebox_schema::build("typescript/encoding/kinds.proto");
}
