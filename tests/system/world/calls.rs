//! Files and streams of calls, which people mend, interrupt and send again.

use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{BufRead, BufReader, Read, Write};
use std::process::Stdio;

use onebox_harness::{Process, Signal};
use test_harness::{Server, TestFolder, succeed};

use super::values::as_editors_save;
use super::{assert_contains, run_at};
use crate::api::headers::add_product_and_location;
use crate::copies::backup::stock;
use crate::setup::client::Request;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

fn change(location: impl ToString, product: impl ToString, by: &str) -> String {
    let (location, product) = (location.to_string(), product.to_string());
    format!("UpdateStock {{\"location\": {location}, \"product\": {product}, \"change\": {by}}}\n")
}

#[test]
fn each_line_of_each_file_takes_effect_once() {
    let folder = TestFolder::new("world-call-files");
    let server = Server::start(&folder.join("data"), &[]);
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    let (line, on_hand) =
        (|by| change(location, product, by), || stock(&mut server.connect(), location));
    let send = |name: &str, bytes: Vec<u8>| {
        fs::write(folder.join(name), bytes).unwrap();
        run_at(&server, &["call", "--file", folder.join(name).to_str().unwrap(), "--name", name])
    };
    let error =
        send("a", [line("5.0"), "\n".repeat(35), line("true")].concat().into()).unwrap_err();
    assert_contains(&error, "a, line 37: ");
    assert_contains(&error, "field change");
    let text = [line("5.0"), line("-8")].concat();
    assert_contains(send("a", text.clone().into()).unwrap_err(), "a, line 2: the service refused");
    send("b", line("5.0").into()).unwrap();
    assert_eq!(on_hand(), 10);
    // This sends the keys of e124071.
    for (number, by) in [(1, "1"), (2, "-1")] {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(line(by).trim());
        let body = serde_json::json!({ "product": product, "change": by });
        let request = Request::post(format!("/v1/locations/{location}/stock"), &body);
        server
            .connect()
            .succeed(&request.with("Idempotency-Key", format!("line-{number}-{hash:016x}")));
    }
    send("old", line("1").into()).unwrap();
    for bytes in as_editors_save(&text) {
        send("a", bytes).unwrap();
        assert_eq!(on_hand(), 2);
    }
    send("a", format!("# a comment\n{text}").into()).unwrap();
    assert_eq!(on_hand(), 2);
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(line("7").as_bytes()).unwrap();
    drop(writer);
    succeed(
        command(&[("ONEBOX_URL", &server.url())])
            .args(["call", "--file", "/dev/stdin", "--name", "pipe"])
            .stdin(reader),
    );
    send("after-a-pipe", line("7").into()).unwrap();
    assert_eq!(on_hand(), 16);
    // The second of two equal lines has the number under which the first one took effect.
    send("moved", format!("\n{}", line("3")).into()).unwrap();
    send("moved", line("3").repeat(2).into()).unwrap();
    assert_eq!(on_hand(), 22);
}

#[test]
fn an_interrupted_stream_names_its_last_line_and_continues_exactly() {
    const LINES: usize = 12_000;
    let (_turn, folder) = (turn(), TestFolder::new("world-call-stream"));
    let server = Server::start(&folder.join("data"), &[]);
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    fs::write(folder.join("input"), change(location, product, "1").repeat(LINES)).unwrap();
    let stream = || {
        let mut call = command(&[("ONEBOX_URL", &server.url())]);
        call.args(["call", "--stream", "--key", "import"]);
        call.stdin(fs::File::open(folder.join("input")).unwrap());
        call
    };
    let mut call = stream();
    call.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut call = Process::start(&mut call, Signal::KILL).unwrap();
    let mut responses = BufReader::new(call.stdout.take().unwrap()).lines();
    responses.next().unwrap().unwrap();
    call.signal(Signal::INT).unwrap();
    let (printed, mut error) = (1 + responses.count(), String::new());
    call.stderr.take().unwrap().read_to_string(&mut error).unwrap();
    assert_contains(error, &format!("interrupted after line {printed};"));
    assert_eq!(stock(&mut server.connect(), location), printed as i64);
    assert!(stream().output().unwrap().status.success());
    assert_eq!(stock(&mut server.connect(), location), LINES as i64);
}
