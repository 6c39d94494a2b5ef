//! A nearly full disk: reads continue, writes are rejected before the disk is full and resume
//! automatically, and nothing is lost.
//!
//! The disk is a small tmpfs. The test runs itself again in a mount namespace, so that the mount
//! always disappears with the process.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use crate::setup::client::{Connection, Request};
use crate::setup::programs;
use crate::setup::server::InventoryServer;
use crate::setup::worker::{Step, Worker};
use crate::turn;

const MIB: u64 = 1024 * 1024;
/// The size of the disk: two log segments of 64 MiB, and space to fill.
const DISK: u64 = 400 * MIB;
/// The free space after the disk is filled: below the minimum for writes, but not zero.
const LEFT: u64 = 64 * MIB;
/// The server rejects writes below this free space.
const SETTINGS: [(&str, &str); 1] = [("ONEBOX_DISK_FREE_MIN", "100663296")];
/// Set for the run inside the namespace.
const INSIDE: &str = "FULL_DISK_DRILL_INSIDE";
const STEPS: u64 = 300;

#[test]
#[ignore = "needs unshare and user namespaces; run tests/all"]
fn writes_are_refused_before_the_disk_is_full_and_resume_automatically() {
    if std::env::var_os(INSIDE).is_some() {
        return drill();
    }
    let _turn = turn();
    let this = std::env::current_exe().expect("the path of the test binary is known");
    let mut command = programs::command("unshare");
    command.args(NAMESPACE).arg(this).args([
        "--exact",
        "--ignored",
        "--nocapture",
        "node::full_disk::writes_are_refused_before_the_disk_is_full_and_resume_automatically",
    ]);
    let output = command.env(INSIDE, "1").output().expect("unshare can be started");
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 1 passed"), "the run in a user namespace has failed: {report}");
}

/// The arguments of `unshare` that allow this process to mount.
const NAMESPACE: [&str; 3] = ["--user", "--map-root-user", "--mount"];

fn drill() {
    let folder = TestFolder::new("full-disk");
    let disk = folder.join("disk");
    fs::create_dir(&disk).expect("the directory can be created");
    let mounted = Command::new("mount")
        .args(["-t", "tmpfs", "-o", &format!("size={DISK}"), "none"])
        .arg(&disk)
        .status();
    assert!(mounted.expect("mount can be started").success(), "a tmpfs can be mounted here");
    let (data, ballast) = (disk.join("data"), disk.join("ballast"));

    let server = Server::start(&data, &SETTINGS);
    let mut connection = server.connect();
    let mut worker = Worker::new(&mut connection, 1, 11);
    (0..STEPS).for_each(|_| assert_eq!(worker.step(&mut connection), Step::Completed));

    // Fill the disk to slightly above the minimum, and continue to write. Wait for the preallocated
    // segment first, which takes space too.
    await_condition("the next log segment is preallocated", || {
        assert_eq!(worker.step(&mut connection), Step::Completed);
        // The log begins with a small segment.
        bytes_in(&data.join("log")) >= 128 << 20 && data.join("log/preallocated").exists()
    });
    grow(&ballast, DISK - LEFT - bytes_in(&data));
    let mut taken = 0;
    await_condition("writes are refused", || {
        let step = worker.step(&mut connection);
        taken += u64::from(step == Step::Completed);
        step == Step::Rejected
    });
    server.await_line("the disk is nearly full");
    refuses_writes_and_answers_reads(&mut connection, &mut worker);
    let room = fill(&ballast);
    assert!(room > LEFT / 2, "the node accepted writes until only {room} bytes were free");
    refuses_writes_and_answers_reads(&mut connection, &mut worker);

    // After `kill -9` on a completely full disk, the server starts and serves reads.
    server.kill();
    let server = Server::start(&data, &SETTINGS);
    let mut connection = server.connect();
    server.await_line("the disk is nearly full");
    refuses_writes_and_answers_reads(&mut connection, &mut worker);

    fs::remove_file(&ballast).expect("the ballast can be removed");
    await_condition("writes are accepted again", || {
        worker.step(&mut connection) == Step::Completed
    });
    server.await_line("the disk has enough free space again");
    (0..STEPS).for_each(|_| assert_eq!(worker.step(&mut connection), Step::Completed));
    server.kill();
    let server = Server::start(&data, &SETTINGS);
    let comparison = worker.compare(&mut server.connect());
    eprintln!(
        "full disk: {} requests acknowledged, {taken} of them while the disk filled; writes rejected with {} MiB free; {} retries returned the first response",
        worker.acknowledged,
        room / MIB,
        comparison.repeated
    );
    server.stop();
    // Unmount the disk before the directory is removed.
    let unmounted = Command::new("umount").arg("--lazy").arg(&disk).status();
    assert!(unmounted.expect("umount can be started").success(), "the disk can be unmounted");
}

fn refuses_writes_and_answers_reads(connection: &mut Connection, worker: &mut Worker) {
    let reply =
        connection.request(&Request::post("/v1/products", &json!({"skus": ["does not fit"]})));
    assert!(reply.status == 429 && reply.code() == "RESOURCE_EXHAUSTED", "{reply}");
    assert!(reply.to_string().contains("disk"), "{reply}");
    assert_eq!(worker.area.read(connection, None), worker.area.state, "reads go on");
    await_condition("the health route reports the full disk", || {
        let ready = connection.request(&Request::get("/health/ready"));
        ready.status == 200 && ready.to_string().contains("disk")
    });
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder)
        .expect("the directory can be listed")
        .map(|entry| entry.expect("an entry can be read"));
    entries
        .map(|entry| {
            if entry.path().is_dir() {
                bytes_in(&entry.path())
            } else {
                entry.metadata().expect("a file has a size").len()
            }
        })
        .sum()
}

fn grow(file: &Path, bytes: u64) {
    let mut file = File::create(file).expect("the ballast file can be created");
    let block = vec![1; usize::try_from(MIB).expect("a MiB fits into usize")];
    (0..bytes / MIB).for_each(|_| file.write_all(&block).expect("the ballast file can be filled"));
}

/// Fills the disk completely. Returns the number of bytes written.
fn fill(file: &Path) -> u64 {
    let mut file = OpenOptions::new().append(true).open(file).expect("the ballast can be opened");
    let mut written = 0;
    for block in [64 * 1024, 4096] {
        let block = vec![1; block];
        while file.write_all(&block).is_ok() {
            written += block.len() as u64;
        }
    }
    written
}
