//! TypeScript services, and their pushes, on simulated clusters.

use std::sync::{Arc, LazyLock};

use onebox::{Call, MethodId, Random, Service, Workload};
use onebox_service::mutant::enable_mutant;
use onebox_simulator::Capability::{
    Archive, Backups, Confirmation, Erasures, Functions, SecondSite,
};
use onebox_simulator::{Options, Report, Verdict};
use onebox_typescript::{PushedService, Version};
use test_harness::number_from;

use super::{Project, bundle, check_error};
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_simulator_finds_a_planted_bug_in_the_ledger() {
    let _turn = turn();
    let project = Project::of("services/ledger", "simulation");
    project.run("simulate --seed 1 --seeds 3 --duration 10s --jobs 1 --twice 100").unwrap();
    project.edit("src/transfer.ts", "payer.balance - payer.held", "payer.balance");
    check_error(
        project.run("simulate --seed 1 --seeds 50 --duration 10s --jobs 1"),
        "has spent held money, at src/workload.ts:",
    );
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_feature_can_refuse_with_a_code_that_the_platform_also_uses() {
    let _turn = turn();
    for code in ["NOT_FOUND", "ABORTED"] {
        let project = Project::of("services/starter", "codes");
        let refusal = format!("refuse({code:?}, name)");
        project.edit("src/add_item.ts", "refuse(NameTaken, { name })", &refusal);
        project.edit(
            "src/add_item.ts",
            "refused(NameTaken, { name: \"Apple\" })",
            &format!("refused({code:?})"),
        );
        std::fs::remove_file(project.path("src/workload.ts")).unwrap();
        project.run("simulate --seed 1 --seeds 2 --duration 5s --jobs 1").unwrap();
    }
}

/// The second version writes a second table, and the third one adds an index to the first.
static VERSIONS: LazyLock<[Vec<u8>; 3]> = LazyLock::new(|| {
    let table = |id, index| {
        format!(
            r#"message Row{id} {{ option (onebox.table) = {{ id: {id} name: "t{id}" key: ["n"] {index} }};
        uint32 n = 1; uint32 m = 2; }}"#
        )
    };
    let index = r#"index: [{ fields: ["m"] since_version: 2 }]"#;
    [(1, table(1, "")), (1, table(1, "") + &table(2, "")), (2, table(1, index) + &table(2, ""))]
        .map(|(version, tables)| {
            let proto = format!(
                r#"syntax = "proto3"; package a.v1; import "onebox/options.proto"; {tables}
            service A {{
              option (onebox.service) = {{ edition: 2027 newest_version: {version} }};
              rpc Put(Number) returns (Number);
            }}
            message Number {{ uint32 n = 1; }}
            message Added {{ option (onebox.event) = {{ id: 1 }}; uint32 n = 1; uint32 m = 2; }}
            {}"#,
                if tables.contains("t2") {
                    "message Rare { option (onebox.event) = { id: 2 }; }"
                } else {
                    ""
                }
            );
            let script = r#"onebox.feature("a.v1.Number", (tx, { n }) =>
              tx.record(tx.t2 && n < 9 ? "a.v1.Rare" : "a.v1.Added", { n, m: tx.random() % 9n }));
            onebox.apply("a.v1.Added", (rows, event) => rows.t1.put(event));
            try { onebox.apply("a.v1.Rare", (rows) => rows.t2.put({ n: 0, m: 0 })); } catch {}"#;
            bundle(&proto, script)
        })
});

struct Pushes(Arc<dyn Service>, &'static [Vec<u8>]);

impl Workload for Pushes {
    fn service(&self) -> Arc<dyn Service> {
        Arc::clone(&self.0)
    }

    fn modules(&self) -> Vec<&'static [u8]> {
        self.1.iter().map(Vec::as_slice).collect()
    }

    fn next_call(&mut self, _: usize, random: &mut Random) -> Call {
        Call {
            method: MethodId(0),
            body: vec![8, random.between(1, 99) as u8],
            read_only: false,
            always_writes: true,
        }
    }
}

pub(super) fn simulate_pushes(versions: &'static [Vec<u8>], seed: u64) -> Report {
    let service: Arc<dyn Service> =
        Arc::new(PushedService::new(Version::load(&versions[0]).unwrap()));
    let other = [Archive, Backups, Confirmation, Erasures, SecondSite][seed as usize % 5];
    let options = Options { micros: 10_000_000, ..Options::only(seed, &[Functions, other]) };
    onebox_simulator::run(&options, &mut || Box::new(Pushes(Arc::clone(&service), versions)))
}

pub(super) fn failure_of(report: Report, seed: u64) -> Option<String> {
    match report.verdict {
        Verdict::Passed => None,
        verdict => Some(format!("seed {seed}: {verdict:?}")),
    }
}

#[test]
fn no_rollback_leaves_stored_data_behind() {
    let _turn = turn();
    let failure = |seed| failure_of(simulate_pushes(&*VERSIONS, seed), seed);
    assert_eq!((0..number_from("ONEBOX_TEST_PUSH_SEEDS", 5)).find_map(failure), None);
    enable_mutant("rollback despite dependent data");
    let found = (0..50).find_map(failure).unwrap();
    assert!(found.contains("pushed code has the stored tables"), "{found}");
}
