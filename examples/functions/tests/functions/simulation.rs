//! Simulates the depot while its operator pushes and rolls back functions.

use depot::DepotWorkload;
use onebox_service::mutant::enable_mutant;
use onebox_simulator::{Capability, Options, Report, Verdict, run};

fn simulate(seed: u64) -> Report {
    let options = Options { micros: 8_000_000, ..Options::only(seed, &[Capability::Functions]) };
    run(&options, &mut || Box::<DepotWorkload>::default())
}

#[test]
fn some_seeds_pass() {
    for seed in 1..=3 {
        assert_eq!(simulate(seed).verdict, Verdict::Passed, "seed {seed}");
    }
}

#[test]
fn the_simulation_finds_the_mutants_of_functions_and_canvases() {
    for name in [
        "rollback keeps the function",
        "late function command takes effect",
        "canvas write ends with its first page",
    ] {
        enable_mutant(name);
        let mut verdicts = (1..=30).map(|seed| (seed, simulate(seed).verdict));
        let (seed, verdict) = verdicts.find(|(_, it)| *it != Verdict::Passed).expect(name);
        println!("{name}: seed {seed}: {verdict}");
    }
}
