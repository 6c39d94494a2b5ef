//! Generates the Rust services of the tests.

fn main() {
    onebox_schema::build("../../examples/providers/webhooks/webhooks.proto");
    onebox_schema::build("api/accounts/accounts.proto");
    onebox_schema::build_with_imports(
        "typescript/contracts/typescript/foreign.proto",
        &["typescript/contracts/typescript/imports"],
    );
    onebox_schema::build("typescript/encoding/kinds.proto");
    onebox_schema::build("typescript/lookups/typescript/lookups.proto");
    onebox_schema::build("typescript/personal/typescript/members.proto");
}
