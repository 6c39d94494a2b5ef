//! An idle node rests, and still does all its work when requests return.

use std::thread;
use std::time::Duration;

use test_harness::{Server, TestFolder, command_of};

use super::endless_requests::{
    ENDLESS_SERVICE, REFUSED, add_product, await_restart, create_tenant,
};
use crate::setup::client::Request;
use crate::turn;

/// A replica rests after five idle seconds.
const IDLE_TIME: Duration = Duration::from_secs(7);
/// A resting replica would not find so many tenants before their readers give up.
const READERS: usize = 800;

#[test]
fn a_resting_node_wakes_for_readers_of_events_and_for_an_endless_request() {
    let (_turn, folder) = (turn(), TestFolder::new("rest"));
    let mut command = command_of(&[], ENDLESS_SERVICE, &[]);
    // An abort may leave a core file.
    command.current_dir(folder.join(""));
    let server = Server::try_serve(command, folder.join("data")).until_ready();
    create_tenant(&mut server.connect());
    thread::sleep(IDLE_TIME);

    let connections = Vec::from_iter((0..READERS).map(|_| server.connect()));
    thread::scope(|scope| {
        for mut connection in connections {
            scope.spawn(move || {
                let read = Request::get("/onebox/v1/events").with("Onebox-Tenant", "unknown");
                let reply = connection.request(&read);
                assert_eq!(reply.status, 404, "{reply}");
            });
        }
    });

    let _ = server.connect().send(&add_product("endless"));
    await_restart(&server);
    let reply = server.connect().request(&add_product("endless"));
    assert!(reply.to_string().contains(REFUSED), "{reply}");
}
