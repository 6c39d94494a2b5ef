//! Services as an author wrote them for the release e124071. Every later build must compile them.
//!
//! One executable stands for several, because each costs time to link. The variable `PROGRAM`
//! selects one. Processes that it starts inherit the variable.

#![allow(warnings, unused, clippy::all)]

use std::process::ExitCode;

#[path = "../../api/onebox.rs"]
mod api;
mod books;
mod debts;
mod demo;
mod fines;
mod loans;
mod members;
mod wall;
mod workload;

onebox::schema!("library.v1");

const MODULE: &[u8] = include_bytes!("../function/wall.wasm");

fn library() -> onebox::Binary {
    onebox::Binary::new(Library)
        .simulation_workload(workload::Readers::default)
        .demo_load(demo::Audits)
        .web(onebox::web!["index.html", "page.js"])
}

fn main() -> ExitCode {
    match &std::env::var("PROGRAM").unwrap_or_default()[..] {
        "" | "library" => return library().run(),
        "billing" => return onebox::main(debts::Billing),
        "town" => {
            let billing = onebox::Binary::new(debts::Billing);
            return onebox::Services::new("town").with(library()).with(billing).demo(demo::Fines).run();
        }
        // The checks read the lock files in the folder `CARGO_MANIFEST_DIR`.
        "check-library" => {
            onebox::check_specs(Library);
            onebox::check_function(Library, MODULE, include_str!("../function/wall.spec"));
        }
        "check-billing" => {
            onebox::check_specs(debts::Billing);
            assert_eq!(onebox::uncovered_by_specs(debts::Billing), Vec::<String>::new());
        }
        other => panic!("there is no program {other}"),
    }
    ExitCode::SUCCESS
}
