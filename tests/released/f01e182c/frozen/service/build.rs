//! Compiles the schema.

fn main() {
    onebox_schema::build("frozen/service/rental.proto");
}
