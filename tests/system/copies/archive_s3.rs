//! Kills the archiver and the restore at random points, against a real S3-compatible server behind
//! a proxy that injects errors. `tests/system/install/s3-server` installs the server.
//!
//! `ARCHIVE_KILLS` sets the number of kills of each.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, thread};

use fastrand::Rng;
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, number_from, reserve_port};

use crate::api::headers::{add_product_and_location, put};
use crate::copies::backup::{shown, stock};
use crate::setup::client::Request;
use crate::setup::programs;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const URL: &str = "s3://tests/a/prefix";
/// The proxy fails one of this number of requests, and loses one of this number of responses.
const FAILURE_ONE_IN: u32 = 20;

static REQUESTS: AtomicU64 = AtomicU64::new(0);
static ERRORS: AtomicU64 = AtomicU64::new(0);

#[test]
#[ignore = "needs SeaweedFS; run tests/all"]
fn the_archiver_and_the_restore_resume_after_kills_and_errors() {
    let weed = programs::installed("s3-server", "bin/weed");
    let (_turn, folder) = (turn(), TestFolder::new("archive-s3"));
    let (kills, seed) = (number_from("ARCHIVE_KILLS", 3), u64::from(std::process::id()));
    let mut random = Rng::with_seed(seed);
    let (_s3, address) = start_s3(&weed, &folder.join("s3"));
    let endpoint = format!("http://{}", start_proxy(address, random.fork()));
    let settings = [
        ("AWS_ENDPOINT", &endpoint[..]),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", "tests"),
        ("AWS_SECRET_ACCESS_KEY", "tests"),
        ("ONEBOX_ARCHIVE", URL),
        ("ONEBOX_ARCHIVE_INTERVAL_MS", "50"),
        ("ONEBOX_ARCHIVE_CHECKPOINT_BYTES", "20000"),
        ("ONEBOX_LOG_REPLAY_BYTES_MAX", "2000"),
    ];
    // A command may fail because of the injected errors, but never because of damaged objects.
    let run = |words: &[&str]| loop {
        let ran = command(&settings).args(words).output().unwrap();
        let error = String::from_utf8_lossy(&ran.stderr);
        if ran.status.success() {
            return String::from_utf8_lossy(&ran.stdout).into_owned();
        }
        assert!(
            error.contains("S3 error") && ERRORS.load(Ordering::Relaxed) < 1_000 * kills,
            "{error}"
        );
    };

    let data = shown(&folder.join("data"));
    let mut server = Server::start(Path::new(&data), &settings);
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    let mut writes = 0;
    for _ in 0..kills {
        let (mut connection, until) = (server.connect(), requests() + random.u64(10..60));
        await_condition("the archiver sends requests", || {
            writes += 1;
            put(&mut connection, location, product, 1);
            let skus: Vec<_> = (0..20).map(|number| format!("{writes}-{number}")).collect();
            connection.succeed(&Request::post("/v1/products", &json!({ "skus": skus })));
            requests() >= until
        });
        server.kill();
        server = Server::start(Path::new(&data), &settings);
    }
    // This command competes with the archiver of the node.
    run(&["backup", "--to", URL, "--at", &data]);
    let pruned = run(&["archive", "prune", "--before", "2999-01-01T00:00:00Z", "--yes"]);
    server.kill();
    let verified = pruned + &run(&["archive", "verify"]);

    let (restored, mut killed, mut restores) = (shown(&folder.join("restored")), 0, 0);
    while killed < kills {
        let mut words = vec!["restore", "--from", URL, "--data", &restored];
        words.extend((restores % 2 == 0).then_some("--events-only"));
        let marker = Path::new(&restored).join("restoring");
        while marker.exists() || !Path::new(&restored).join("cluster").exists() {
            if killed == kills {
                run(&words);
                break;
            }
            let until = requests() + random.u64(8..30);
            let mut restore =
                command(&settings).args(&words).stdout(Stdio::null()).spawn().unwrap();
            let mut status = None;
            await_condition("the restore sends requests", || {
                status = restore.try_wait().unwrap();
                requests() >= until || status.is_some()
            });
            killed += u64::from(status.is_none_or(|status| !status.success()));
            restore.kill().and_then(|()| restore.wait()).unwrap();
        }
        let server = Server::start(Path::new(&restored), &[]);
        assert_eq!(stock(&mut server.connect(), location), writes);
        server.kill();
        fs::remove_dir_all(&restored).unwrap();
        restores += 1;
    }
    eprintln!(
        "{kills} kills of the archiver, {killed} interruptions of {restores} restores, {ERRORS:?} \
         errors in {REQUESTS:?} requests, {writes} counted writes\n{verified}"
    );
}

fn requests() -> u64 {
    REQUESTS.load(Ordering::Relaxed)
}

/// Starts the server and creates the bucket.
fn start_s3(weed: &Path, data: &Path) -> (Server, SocketAddr) {
    fs::create_dir_all(data).unwrap();
    let mut command = Command::new(weed);
    command.args(["server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.port.iceberg=0"]);
    command.args([
        "-master.volumeSizeLimitMB=64",
        "-volume.max=100",
        "-master.telemetry=false",
        "-dir=.",
    ]);
    command.envs([("AWS_ACCESS_KEY_ID", "tests"), ("AWS_SECRET_ACCESS_KEY", "tests")]);
    let mut reserved = Vec::new();
    for part in ["s3", "master", "volume", "filer"] {
        for flag in ["port", "port.grpc"] {
            let port = reserve_port();
            command.arg(format!("-{part}.{flag}={}", port.local_addr().unwrap().port()));
            reserved.push(port);
        }
    }
    let address = reserved[0].local_addr().unwrap();
    command.current_dir(data);
    let server = Server::launch(command);
    await_condition("the server creates the bucket", || {
        thread::sleep(Duration::from_millis(200));
        let signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "tests:tests"];
        let request = ["-sf", "-X", "PUT", &format!("http://{address}/tests")];
        Command::new("curl").args(signed).args(request).status().unwrap().success()
    });
    (server, address)
}

/// Starts the proxy. Its threads end with the process.
fn start_proxy(server: SocketAddr, mut random: Rng) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(server) else { return };
            let back = (server.try_clone().unwrap(), client.try_clone().unwrap());
            for (from, to) in [(client, server), back] {
                let random = random.fork();
                thread::spawn(move || forward(from, to, random));
            }
        }
    });
    address
}

/// Forwards bytes until it rejects a request with status 503, or cuts a request or a response.
fn forward(mut from: TcpStream, mut to: TcpStream, mut random: Rng) {
    let mut buffer = vec![0; 1 << 16];
    let _ = to.set_nodelay(true);
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        let bytes = &buffer[..length];
        let is_request = bytes.starts_with(b"GET /") || bytes.starts_with(b"PUT /");
        REQUESTS.fetch_add(u64::from(is_request), Ordering::Relaxed);
        if (is_request || bytes.starts_with(b"HTTP/")) && random.u32(..FAILURE_ONE_IN) == 0 {
            ERRORS.fetch_add(1, Ordering::Relaxed);
            let _ = match is_request && random.bool() {
                true => from.write_all(b"HTTP/1.1 503 Slow Down\r\nContent-Length: 0\r\n\r\n"),
                false => to.write_all(&bytes[..random.usize(..length)]),
            };
            break;
        }
        if to.write_all(bytes).is_err() {
            break;
        }
    }
    let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}
