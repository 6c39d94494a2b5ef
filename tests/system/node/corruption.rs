//! Corruption on the disk is reported with file and offset, and never truncated. A missing
//! checkpoint is rebuilt from the log.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, file_names};

use crate::api::headers::{add_product_and_location, put};
use crate::setup::client::{Connection, Request};
use crate::setup::server::InventoryServer;

/// The size of a sector. Each log frame starts on a sector boundary.
const SECTOR: usize = 4096;
/// The magic number of a frame.
const FRAME: &[u8] = b"frm1";
/// The number of requests in the log. Each has its own frame, because they are sent one after the
/// other.
const REQUESTS: i64 = 60;

#[test]
fn corruption_of_the_log_stops_the_start_with_file_and_offset() {
    let folder = TestFolder::new("log-damage");
    for stopped in [true, false] {
        let data = folder.join(if stopped { "stopped" } else { "killed" });
        let server = filled(&data);
        if stopped {
            server.stop()
        } else {
            server.kill()
        }
        let segment = newest_segment(&data);
        let bytes = fs::read(&segment).expect("the segment can be read");
        let frames: Vec<usize> =
            (0..bytes.len()).step_by(SECTOR).filter(|&at| bytes[at..].starts_with(FRAME)).collect();
        assert!(frames.len() > 20, "only {} frames for {REQUESTS} requests", frames.len());
        let frame = frames[frames.len() / 2];
        flip(&segment, frame + 100, 8);
        let damaged = fs::read(&segment).expect("the segment can be read");

        for _ in 0..2 {
            let (code, words) = Server::spawn(&data, "127.0.0.1:0", &[]).exit();
            assert_eq!(code, Some(1), "{words}");
            let name = segment.file_name().expect("a segment has a name").to_string_lossy();
            for named in [&*name, &frame.to_string()] {
                assert!(words.contains(named), "the error does not contain {named}: {words}");
            }
        }
        assert!(
            fs::read(&segment).expect("the segment can still be read") == damaged,
            "the failed start changed the corrupt file"
        );
        // With the original bytes restored, the node starts and has all data.
        flip(&segment, frame + 100, 8);
        let server = Server::start(&data, &[]);
        assert_eq!(stock(&mut server.connect()), REQUESTS);
        server.stop();
    }
}

#[test]
fn a_torn_write_is_truncated_silently() {
    let folder = TestFolder::new("torn");
    let data = folder.join("data");
    filled(&data).kill();
    let segment = newest_segment(&data);
    let bytes = fs::read(&segment).expect("the segment can be read");
    let end = bytes.iter().rposition(|&byte| byte != 0).expect("a segment is not empty") / SECTOR
        * SECTOR
        + SECTOR;
    // The start of an incomplete frame.
    let mut torn = FRAME.to_vec();
    torn.extend_from_slice(&[0xa5; 2_000]);
    write(&segment, end, &torn);
    let server = Server::start(&data, &[]);
    assert_eq!(stock(&mut server.connect()), REQUESTS);
    server.stop();
}

#[test]
fn corruption_of_the_checkpoint_is_reported_at_the_start_or_by_a_read() {
    let folder = TestFolder::new("checkpoint-damage");
    let data = folder.join("data");
    filled(&data).stop();
    let checkpoint = data.join("checkpoint.redb");
    let bytes = fs::read(&checkpoint).expect("the checkpoint can be read");
    // The row of the location contains its name. Corrupt every copy of the name in the file.
    let places: Vec<usize> = bytes
        .windows(6)
        .enumerate()
        .filter(|(_, window)| *window == b"filled")
        .map(|(at, _)| at)
        .collect();
    assert!(!places.is_empty(), "the name of the location is in the checkpoint");
    places.iter().for_each(|&at| flip(&checkpoint, at, 2));

    let server = Server::spawn(&data, "127.0.0.1:0", &[]);
    let words = match serving(&server) {
        None => {
            let (code, words) = server.exit();
            assert_eq!(code, Some(1), "{words}");
            words
        }
        Some(mut connection) => {
            let reply = connection.send(&Request::get("/v1/locations/0"));
            if let Ok(reply) = reply {
                // If the scrub found the corruption first, the response is that the node has
                // stopped.
                assert!(reply.status >= 500, "a corrupt row was returned: {reply}");
            }
            let (code, words) = server.exit();
            assert_eq!(code, Some(1), "{words}");
            words
        }
    };
    assert!(words.contains("checkpoint.redb") && words.contains("move the file away"), "{words}");
    eprintln!("damage in the checkpoint: {}", words.lines().last().unwrap_or_default());
}

#[test]
fn a_missing_checkpoint_is_rebuilt_from_history_and_log() {
    let folder = TestFolder::new("rebuild");
    let data = folder.join("data");
    let flushing = [("ONEBOX_FLUSH_BYTES", "65536"), ("ONEBOX_LOG_REPLAY_BYTES_MAX", "4194304")];
    let server = Server::start(&data, &flushing);
    let mut connection = server.connect();
    fill(&mut connection);
    // Tags are logged with the request but not stored in rows. They make the log large and keep the
    // checkpoint small.
    let long = "x".repeat(900_000);
    let mut filler = 0;
    while file_names(&data.join("history")).is_empty() {
        filler += 1;
        assert!(
            filler < 400,
            "no segment was moved to history: {:?}",
            file_names(&data.join("log"))
        );
        let lines = json!([{"sku": "filled", "quantity": "1"}]);
        let reserve = Request::post(
            "/v1/reservations",
            &json!({"code": format!("filler {filler}"), "lines": lines, "tags": {"long": long}}),
        );
        let reserved = connection.succeed(&reserve);
        let reservation = reserved["reservation"].as_str().expect("a reservation has an id");
        connection.succeed(
            &Request::post(format!("/v1/reservations/{reservation}:cancel"), &json!({}))
                .keyed(format!("cancel {filler}")),
        );
    }
    let reads = [Request::get("/v1/locations/0/stock"), Request::get("/v1/locations/0")];
    let before: Vec<Vec<u8>> = reads.iter().map(|read| connection.request(read).body).collect();
    server.stop();

    let checkpoint = data.join("checkpoint.redb");
    fs::rename(&checkpoint, data.join("checkpoint.aside"))
        .expect("the checkpoint can be moved aside");
    let server = Server::start(&data, &[]);
    let opened = server.await_line("\"to_apply\"");
    assert!(opened.contains("\"checkpoint\":0"), "the log is applied from its beginning: {opened}");
    let mut connection = server.connect();
    let after: Vec<Vec<u8>> = reads.iter().map(|read| connection.request(read).body).collect();
    assert!(before == after, "the state built again differs");
    let again = connection.request(&put_request(1).keyed("put 1"));
    assert!(
        again.repeated() && again.json() == json!({"onHand": "1"}),
        "the idempotency keys were restored too: {again}"
    );
    eprintln!(
        "rebuilt from {} segments of history: ready after {:.0} ms",
        file_names(&data.join("history")).len(),
        server.ready_after.as_secs_f64() * 1000.0
    );
    server.stop();
}

/// Starts a server and sends [`REQUESTS`] requests, one after the other.
fn filled(data: &Path) -> Server {
    let server = Server::start(data, &[]);
    fill(&mut server.connect());
    server
}

fn fill(connection: &mut Connection) {
    let (product, location) = add_product_and_location(connection, "filled");
    assert_eq!((product, location), (1, 2), "a new server gives ids from 1");
    connection.succeed(&put_request(1).keyed("put 1"));
    (1..REQUESTS).for_each(|_| drop(put(connection, location, product, 1)));
}

fn put_request(change: i64) -> Request {
    Request::post("/v1/locations/2/stock", &json!({"product": "1", "change": change.to_string()}))
}

fn stock(connection: &mut Connection) -> i64 {
    let stock = connection.succeed(&Request::get("/v1/locations/2/stock"));
    crate::setup::client::number(&stock["items"][0]["onHand"])
}

fn newest_segment(data: &Path) -> PathBuf {
    let names = file_names(&data.join("log"));
    let newest =
        names.iter().rev().find(|name| name.ends_with(".seg")).expect("a log has a segment");
    data.join("log").join(newest)
}

/// Inverts `count` bytes of a file.
fn flip(file: &Path, at: usize, count: usize) {
    let bytes = fs::read(file).expect("the file can be read");
    let flipped: Vec<u8> = bytes[at..at + count].iter().map(|byte| !byte).collect();
    write(file, at, &flipped);
}

fn write(file: &Path, at: usize, bytes: &[u8]) {
    let file = OpenOptions::new().write(true).open(file).expect("the file can be opened");
    file.write_all_at(bytes, at as u64).expect("the file can be written");
}

/// Returns a connection once the server is ready, or `None` if it exits before.
fn serving(server: &Server) -> Option<Connection> {
    let address = server.await_address()?;
    let mut connection = None;
    await_condition("the server is ready or has exited", || {
        connection = Connection::open(address).ok();
        let ready =
            connection.as_mut().map(|connection| connection.send(&Request::get("/health/ready")));
        match ready {
            Some(Ok(reply)) => reply.status == 200,
            Some(Err(_)) | None => {
                connection = None;
                true
            }
        }
    });
    connection
}
