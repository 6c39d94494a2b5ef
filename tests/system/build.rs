//! Generates the Rust services of the tests.

use std::os::unix::fs::symlink;
use std::path::PathBuf;

fn main() {
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets the variable"));
    let build = out.ancestors().find(|it| it.ends_with("build")).expect("cargo has this folder");
    for link in ["members", "office", "provider-webhooks", "queries"].map(|name| out.join(name)) {
        if !link.is_symlink() {
            symlink(build.with_file_name("test-services"), link).expect("the folder is writable");
        }
    }
    onebox_schema::build("../../examples/providers/webhooks/webhooks.proto");
    onebox_schema::build("api/accounts/accounts.proto");
    onebox_schema::build("typescript/amounts/typescript/prices.proto");
    onebox_schema::build_with_imports(
        "typescript/contracts/typescript/foreign.proto",
        &["typescript/contracts/typescript/imports"],
    );
    onebox_schema::build("typescript/dues/typescript/dues.proto");
    onebox_schema::build("typescript/encoding/kinds.proto");
    onebox_schema::build("typescript/lookups/typescript/lookups.proto");
    onebox_schema::build("typescript/owners/typescript/office.proto");
    onebox_schema::build("typescript/personal/typescript/members.proto");
    onebox_schema::build("typescript/queries/typescript/queries.proto");
}
