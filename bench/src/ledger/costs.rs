//! Runs the program `onebox-count`. Unlike times, its figures do not depend on the machine's load.

use std::path::Path;
use std::process::Command;

use onebox_harness::output;

/// The requests of a short and of a long run. The difference omits the start of the program.
const FEW: u64 = 2_000;
const MANY: u64 = 20_000;

/// Describes the allocations and the instructions per request or transfer of a load.
pub(crate) fn measure(load: &str) -> Result<String, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let program = program.with_file_name("onebox-count");
    let counts = output(Command::new(&program).args([load, &MANY.to_string()]))?;
    let (allocations, bytes) = counts.split_once(' ').ok_or("onebox-count printed no counts")?;
    let instructions = match [FEW, MANY].map(|count| instructions(&program, load, count)) {
        [Some(few), Some(many)] => format!("{} instructions", (many - few) / (MANY - FEW)),
        _ => "instructions not counted (install valgrind)".to_owned(),
    };
    Ok(format!("{instructions}, {allocations} allocations, {bytes} bytes allocated"))
}

fn instructions(program: &Path, load: &str, count: u64) -> Option<u64> {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]);
    let output = valgrind.arg(program).args([load, &count.to_string()]).output().ok()?;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    text.lines().find_map(|line| line.split_once("Collected :"))?.1.trim().parse().ok()
}
