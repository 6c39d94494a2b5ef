//! Compiles the schema into the types of the service.

fn main() {
    onebox_schema::build("wholesale.proto");
}
