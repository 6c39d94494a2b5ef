//! Compiles the schemas of the service `library`, whose frozen source is the root of a binary.

// The frozen script names its files from the folder of its release, so it is only compiled.
#[rustfmt::skip]
#[path = "e124071/frozen/service/build.rs"]
mod frozen;

fn main() {
    onebox_schema::build("e124071/frozen/service/billing/billing.proto");
    onebox_schema::build_with_imports(
        "e124071/frozen/service/library.proto",
        &["e124071/frozen/service/billing"],
    );
}
