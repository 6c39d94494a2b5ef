//! A request whose code never ends stops at most one node, and only until that node has restarted.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use test_harness::{Cluster, Server, TestFolder, await_condition, command_of};

use crate::capabilities::messages::operate;
use crate::copies::backup::run;
use crate::setup::client::{Connection, Request};
use crate::setup::server::INVENTORY;
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

/// The service with endless requests: `endless_service.rs`.
pub(crate) const ENDLESS_SERVICE: &str = env!("CARGO_BIN_EXE_test-services");
/// A part of the error response to a request that never ends.
pub(crate) const REFUSED: &str = "a node did not finish this request within 2 s";

/// Creates the tenant that sends endless requests.
pub(crate) fn create_tenant(connection: &mut Connection) {
    connection.succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme" })));
}

/// A request of this tenant. It never ends if the name of the product contains `endless`.
pub(crate) fn add_product(name: &str) -> Request {
    Request::post("/v1/products", &json!({ "skus": [name] })).with("Onebox-Tenant", "acme")
}

fn start_binary(binary: &str, data: &Path) -> Server {
    let mut command = command_of(&[], binary, &[]);
    // An abort may leave a core file.
    command.current_dir(data.parent().expect("the data is in the folder of a test"));
    Server::try_serve(command, data)
}

/// Waits until the node has restarted because of the endless request, and is ready.
pub(crate) fn await_restart(server: &Server) {
    let restarting = "a request did not end: restarting this process";
    server.await_line(restarting);
    await_condition("the restarted node is ready", || {
        let log = server.log();
        let (before, after) = log.rsplit_once(restarting).expect("the line was logged");
        assert!(!before.contains(restarting), "the node restarted twice:\n{log}");
        after.contains("serving ") && server.is_ready()
    });
}

#[test]
fn a_single_node_restarts_once_because_of_an_endless_request() {
    let _turn = turn();
    let folder = TestFolder::new("endless-single");
    let binary = folder.join("service");
    // A copy by this process could leave a writable descriptor in the child of another test.
    let copied = Command::new("cp").arg(ENDLESS_SERVICE).arg(&binary).status();
    assert!(copied.is_ok_and(|status| status.success()));
    let server = start_binary(&binary.to_string_lossy(), &folder.join("data")).until_ready();
    // A deployment replaces the file while the node runs.
    fs::remove_file(&binary).and_then(|()| fs::write(&binary, "")).expect("the disk works");
    create_tenant(&mut server.connect());
    // The response may be an error, or the connection may end with the process.
    let _ = server.connect().send(&add_product("endless"));
    await_restart(&server);
    assert_eq!(fs::read_to_string(format!("/proc/{}/comm", server.pid())).unwrap(), "service\n");
    let reply = server.connect().request(&add_product("endless"));
    assert!(reply.to_string().contains(REFUSED), "{reply}");
    server.connect().succeed(&add_product("chair"));
}

/// Returns the leader and the followers of a new cluster with the tenant.
fn start_cluster(folder: &TestFolder) -> (Server, [Server; 2]) {
    let mut binary = command_of(&[], ENDLESS_SERVICE, &[]);
    // An abort may leave a core file.
    binary.current_dir(folder.join(""));
    let [leader, followers @ ..] = Cluster::new(folder, binary).start().take_all();
    create_tenant(&mut leader.connect());
    (leader, followers)
}

#[test]
fn other_nodes_refuse_a_request_that_does_not_end_on_the_leader() {
    let (_turn, folder) = (turn(), TestFolder::new("endless-cluster"));
    let (leader, followers) = start_cluster(&folder);
    let reply =
        followers[0].connect().request(&add_product("endless").with("Onebox-Timeout", "60s"));
    assert!(reply.to_string().contains(REFUSED), "{reply}");
    followers[1].connect().succeed(&add_product("chair"));
    leader.await_line("a request does not end");
    for follower in &followers {
        let line = follower.await_line("refusing a request for ten minutes");
        assert!(line.contains("AddProducts") && line.contains("acme"), "{line}");
    }
    await_restart(&leader);
    leader.await_line("refusing a request for ten minutes");
    for follower in followers {
        assert!(!follower.log().contains("restarting this process"), "{}", follower.log());
    }
}

#[test]
fn a_timer_that_overflows_the_stack_ends_one_node_and_is_parked() {
    let (_turn, folder) = (turn(), TestFolder::new("endless-timer"));
    let (leader, followers) = start_cluster(&folder);
    // The timer may end the leader before the response.
    followers[0].connect().request(&add_product("timer:recursive"));
    let (code, log) = leader.exit();
    assert!(code.is_none() && log.contains("has overflowed its stack"), "{log}");
    await_gauge(&followers[1], "timers_stuck", 1);
    let at = followers[0].peer_address().to_string();
    let timers = || run(&["timers", "--tenant", "acme", "--at", &at]).unwrap();
    await_condition("the timer is parked", || timers().contains("parked until `timers retry`"));
    let (parked, command) = (timers(), await_problem(&followers[1], "timerStuck"));
    assert_eq!(command, format!("timers retry {} --tenant acme", &parked[..32]));
    followers[1].connect().succeed(&add_product("chair"));
}

#[test]
fn a_message_that_overflows_the_stack_of_a_single_node_is_parked_after_the_restart() {
    let (_turn, folder) = (turn(), TestFolder::new("endless-message"));
    let start = |binary| start_binary(binary, &folder.join("data")).until_ready();
    let server = start(ENDLESS_SERVICE);
    create_tenant(&mut server.connect());
    let _ = server.connect().send(&add_product("message:recursive"));
    assert_eq!(server.exit().0, None);
    let server = start(ENDLESS_SERVICE);
    let command = await_problem(&server, "outboxStuck");
    assert_eq!(command, "messages retry inventory --tenant acme");
    server.stop();

    // Without the file, the refusal ends now instead of after ten minutes.
    fs::remove_file(folder.join("data/slow-requests")).expect("the node has stored the refusal");
    let corrected = start(INVENTORY);
    let messages = || operate(&corrected, "messages --tenant acme");
    assert!(messages().contains("1 waiting\n    error: ABORTED: parked"), "{}", messages());
    operate(&corrected, &command);
    await_condition("it is delivered", || messages() == "to inventory: 1 delivered, 0 waiting\n");
}
