//! Compiles the schema into the types of the service and of the imported services.

fn main() {
    onebox_schema::build_with_imports(
        "orders.proto",
        &["../capacity", "../inventory", "../ledger"],
    );
}
