//! Generates the code of the schema.

fn main() {
    onebox_schema::build("depot.proto");
}
