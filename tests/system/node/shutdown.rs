//! SIGTERM under load: accepted requests are completed, rejected ones change nothing, and the next
//! start has nothing to replay.

use test_harness::{Server, TestFolder};

use crate::setup::load::Load;
use crate::setup::server::{InventoryServer, serve_command};
use crate::turn;

const WORKERS: usize = 12;
const RESPONSES: u64 = 500;

#[test]
fn a_shutdown_under_load_completes_accepted_requests_and_flushes() {
    let _turn = turn();
    let folder = TestFolder::new("terminate");
    let data = folder.join("data");
    let server = Server::start(&data, &[]);
    let mut load = Load::new(&server, WORKERS, 7);
    load.run(server, RESPONSES, |server| {
        server.terminate();
        let (code, log) = server.exit();
        assert_eq!(code, Some(0), "{log}");
        assert!(log.contains("stopped; everything is flushed"), "{log}");
    });

    let server = Server::start(&data, &[]);
    let opened = server.await_line("\"to_apply\"");
    // The only entry is the first one of the new term.
    assert!(
        opened.contains("\"to_apply\":1}"),
        "the start after a graceful stop replayed entries: {opened}"
    );
    let comparison = load.compare(server.address());
    assert_eq!(
        comparison.took_effect, 0,
        "a graceful stop lost the response to a request that took effect: {comparison:?}"
    );
    eprintln!(
        "SIGTERM: {} requests acknowledged, {} rejected after the stop, {} retries returned the first response; restart {:.0} ms",
        load.acknowledged(),
        comparison.open,
        comparison.repeated,
        server.ready_after.as_secs_f64() * 1000.0,
    );
    server.stop();
}

#[test]
fn a_shutdown_during_the_start_is_graceful() {
    let folder = TestFolder::new("terminate-start");
    let data = folder.join("data");
    for _ in 0..5 {
        let server = Server::launch(serve_command(&data, "127.0.0.1:0", &[]));
        server.await_line("\"to_apply\"");
        server.terminate();
        let (code, log) = server.exit();
        assert_eq!(code, Some(0), "{log}");
    }
    Server::start(&data, &[]).stop();
}
