//! The part `endurance`: an hour of writes, reads, deletions and pushes, with the memory of a small container.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tokio::time::Instant;

use crate::cluster::{Cluster, Program, run_beside};
use crate::generator::{Generator, Outcome, count};
use crate::regions::LONG_PATIENCE;
use crate::{Options, Result, begin_table, http, usage};

/// Each period has one push, and one row of the table.
const PERIODS: u32 = 12;
/// Each write adds a note, and deletes the one that is so many writes older.
const NOTES: u64 = 50_000;
const NOTE_BYTES: usize = 1_000;
/// The sizes that a node selects in a container with 448 MiB.
const SIZES: [(&str, &str); 3] = [
    ("ONEBOX_CACHE_BYTES", "64MiB"),
    ("ONEBOX_DIRTY_BYTES_MAX", "64MiB"),
    ("ONEBOX_FLUSH_BYTES", "16MiB"),
];

const PROJECT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/notes");
const TABLE: &str = r#"key: ["id"]"#;
const INDEXED_TABLE: &str = r#"key: ["id"] index: { fields: ["topic"] }"#;

pub(crate) async fn run(options: &Options) -> Result {
    let folder = TempDir::with_prefix("onebox-surge-")?;
    let [project, archive] = ["notes", "archive"].map(|name| folder.path().join(name));
    fs::create_dir_all(project.join("src"))?;
    fs::create_dir(&archive)?;
    for file in ["notes.proto", "package.json", "schema.lock", "tsconfig.json", "src/notes.ts"] {
        fs::copy(Path::new(PROJECT).join(file), project.join(file))?;
    }
    let mut program = Program::typescript(&options.binaries, &project)?;
    program.settings = Vec::from(SIZES.map(|(name, size)| (name, size.to_owned())));
    program.settings.push(("ONEBOX_ARCHIVE", format!("file://{}", archive.display())));
    let cluster = Cluster::start(&program).await?;
    let generator = Generator::new(&cluster.addresses(), request);
    generator.patience.set(LONG_PATIENCE);
    begin_table(
        &format!("Endurance at {} requests/s; the largest node", options.rate),
        "minute | answered | unanswered | push, s | MiB: allocated, resident at most (goal: ≤ 384) | open files | \
         checkpoint, MiB",
    );
    let period = options.duration_or(3_600) / PERIODS;
    for number in 1..=PERIODS {
        let (calls, pushed) = tokio::join!(
            generator.open_loop(options.rate, Instant::now(), period),
            push(&program, &cluster, &project, number),
        );
        let (answered, mut checkpoint) = (count(&calls, Outcome::Answered), 0.0);
        for node in &cluster.nodes {
            let name = r#"onebox_disk_bytes{partition="0",part="checkpoint.redb""#;
            checkpoint = node.gauge(name).await?.max(checkpoint);
        }
        let largest = |of: &dyn Fn(u32) -> f64| {
            cluster.nodes.iter().map(|it| of(it.process.id())).fold(0.0, f64::max)
        };
        println!(
            "| {} | {answered} | {} | {:.0} | {:.0}, {:.0} | {} | {:.0} |",
            (period * number).as_secs() / 60,
            calls.len() - answered,
            pushed?.as_secs_f64(),
            largest(&|it| usage::status_mib(it, "RssAnon:")),
            largest(&|it| usage::status_mib(it, "VmHWM:")),
            largest(&usage::files_without_sockets),
            checkpoint / f64::from(1 << 20),
        );
    }
    Ok(())
}

/// Every fourth request is a read.
fn request(number: u64) -> Vec<u8> {
    let (round, writes) = (number / 4, number - number / 4);
    if number % 4 == 3 {
        return http::get(
            &format!("/v1/notes/{}", writes.saturating_sub(round * 7_919 % NOTES)),
            "*/*",
        );
    }
    let digits = (0..)
        .map(|it: u64| format!("{:016x}", (number ^ it << 40).wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    let text = String::from_iter(digits.take(NOTE_BYTES / 16));
    let note = json!({"id": writes + 1, "topic": round % 100, "text": text, "kept": NOTES});
    http::post("/v1/notes", &note)
}

/// Adds an index in odd periods, and drops it in the others. Returns the time of the push.
async fn push(
    program: &Program,
    cluster: &Cluster,
    project: &Path,
    period: u32,
) -> Result<Duration> {
    let schema = fs::read_to_string(Path::new(PROJECT).join("notes.proto"))?;
    let table = if period % 2 == 1 { INDEXED_TABLE } else { TABLE };
    fs::write(project.join("notes.proto"), schema.replace(TABLE, table))?;
    let mut command = program.command(&format!("push --unchecked --yes --at {}", cluster.at));
    command.env("ONEBOX_SERVICE", project);
    let start = Instant::now();
    run_beside(command).await.map(|()| start.elapsed())
}
