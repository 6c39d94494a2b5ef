//! Users of the service `lockers` see only their own parcels, and its public method needs no token.

use std::process::Command;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::access::authentication::output_of;
use crate::api::events::Stream;
use crate::setup::client::{Reply, Request, text};
use crate::setup::programs;
use crate::setup::server::example;
use crate::turn;
use crate::world::assert_contains;

const REQUIRED: (&str, &str) = ("ONEBOX_GATEWAY_AUTHENTICATION", "required");
const MINE: &str = "/v1/me/parcels";
const PUBLIC: &str = "/v1/availability";
/// A gRPC frame with an empty message.
const FRAME: &[u8] = &[0; 5];

fn lockers(settings: &[(&str, &str)]) -> Command {
    example("lockers", settings)
}

/// Returns the leader, a follower, and a follower that accepts one public call per second.
fn start_cluster(folder: &TestFolder) -> [Server; 3] {
    let node = || lockers(&[REQUIRED, ("ONEBOX_PEER_LISTEN", "127.0.0.1:0")]);
    let leader = Server::try_serve(node(), folder.join("data"));
    let peer = leader.peer_address().to_string();
    leader.create_cluster(lockers(&[]));
    let join = |name, rate| {
        let mut command = node();
        command.env("ONEBOX_PEERS", &peer).env("ONEBOX_GATEWAY_PUBLIC_REQUESTS_PER_SECOND", rate);
        let follower = Server::serve(command, folder.join(name));
        follower.await_voter();
        follower.until_ready()
    };
    [leader, join("follower", "100"), join("limited", "1")]
}

/// A caller at a node. An empty token is not sent.
struct User<'a> {
    node: &'a Server,
    token: String,
}

impl<'a> User<'a> {
    fn create(folder: &TestFolder, node: &'a Server, name: &str) -> User<'a> {
        let create = ["keys", "create", name, "--tenant", "default"];
        let token = output_of(lockers(&[]).args(create).current_dir(folder.join("")));
        let user = User { node, token };
        await_condition("the node knows the key", || user.get(MINE).status == 200);
        user
    }

    fn bearer(&self) -> Option<String> {
        (!self.token.is_empty()).then(|| format!("Bearer {}", self.token))
    }

    fn send(&self, mut request: Request) -> Reply {
        request.headers.extend(self.bearer().map(|bearer| ("Authorization", bearer)));
        self.node.connect().request(&request)
    }

    fn get(&self, path: &str) -> Reply {
        self.send(Request::get(path))
    }

    fn post(&self, path: &str, body: &Value) {
        let reply = self.send(Request::post(path, body));
        assert_eq!(reply.status, 200, "{}", reply.json());
    }

    fn reserve(&self, parcel: &str, recipient: &str) {
        self.post("/v1/lockers", &json!({}));
        self.post(&format!("/v1/parcels/{parcel}:reserve"), &json!({ "recipient": recipient }));
    }

    fn watch(&self, path: &str) -> Stream {
        let header = self.bearer().map(|bearer| format!("Authorization: {bearer}\r\n"));
        Stream::open(self.node.address(), path, &header.unwrap_or_default())
    }

    /// Sends a body over gRPC, and returns the response. A call that expects a denial sends no bytes,
    /// because curl can lose a response that precedes the end of its upload.
    fn grpc(&self, folder: &TestFolder, method: &str, body: &[u8]) -> String {
        std::fs::write(folder.join("frame"), body).unwrap();
        let mut curl = Command::new("curl");
        curl.args(["-si", "--http2-prior-knowledge", "-HContent-Type: application/grpc"]);
        curl.arg("-XPOST").current_dir(folder.join(""));
        if !body.is_empty() {
            curl.args(["--data-binary", "@frame"]);
        }
        curl.args(self.bearer().map(|bearer| format!("-HAuthorization: {bearer}")));
        curl.arg(format!("{}/lockers.v1.Lockers/{method}", self.node.url()));
        String::from_utf8_lossy(&curl.output().unwrap().stdout).into_owned()
    }
}

fn ids(list: &Value) -> Vec<&str> {
    let parcels = list["parcels"].as_array().unwrap_or_else(|| panic!("no list: {list}"));
    parcels.iter().map(|parcel| text(&parcel["id"])).collect()
}

/// Reads until the list is `expected`. No response on the way may contain another parcel.
#[track_caller]
fn await_list(stream: &mut Stream, expected: &[&str]) {
    loop {
        let (_, list) = stream.next();
        assert!(ids(&list).iter().all(|id| expected.contains(id)), "not {expected:?}: {list}");
        if ids(&list) == expected {
            return;
        }
    }
}

#[test]
fn a_follower_separates_users_and_serves_public_methods() {
    let _turn = turn();
    let folder = TestFolder::new("callers");
    let [_leader, follower, limited] = &start_cluster(&folder);
    let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| User::create(&folder, follower, name));
    check_live_queries(&ann, &bob, &eve);
    check_pages(&ann, &bob);
    let over_grpc = bob.grpc(&folder, "ListMyParcels", FRAME);
    assert!(over_grpc.contains("bob-1") && !over_grpc.contains("ann-"), "{over_grpc}");
    check_public_method(&folder, &ann);
    check_public_rate(&folder, &User::create(&folder, limited, "ann"));
}

fn check_live_queries(ann: &User<'_>, bob: &User<'_>, eve: &User<'_>) {
    let (mut of_ann, mut of_bob) = (ann.watch(MINE), bob.watch(MINE));
    await_list(&mut of_ann, &[]);
    await_list(&mut of_bob, &[]);
    // The order of the ids differs from that of the reservations.
    bob.reserve("ann-2", "ann");
    await_list(&mut of_ann, &["ann-2"]);
    ann.reserve("bob-1", "bob");
    await_list(&mut of_bob, &["bob-1"]);

    let mut of_eve = eve.watch(MINE);
    await_list(&mut of_eve, &[]);
    ann.reserve("ann-3", "ann");
    await_list(&mut of_ann, &["ann-3", "ann-2"]);
    for (parcel, recipient) in [("eve-1", "eve"), ("bob-2", "bob"), ("ann-1", "ann")] {
        ann.reserve(parcel, recipient);
    }
    await_list(&mut of_eve, &["eve-1"]);
    await_list(&mut of_bob, &["bob-2", "bob-1"]);
    await_list(&mut of_ann, &["ann-1", "ann-3", "ann-2"]);
}

fn check_pages(ann: &User<'_>, bob: &User<'_>) {
    let after = |path, page: &Value| format!("{path}?page_token={}", text(&page["nextPageToken"]));
    let first = ann.get(&format!("{MINE}?page_size=2")).json();
    assert_eq!(ids(&first), ["ann-1", "ann-3"]);
    ann.reserve("ann-4", "ann");
    let second = ann.get(&after(MINE, &first)).json();
    assert_eq!((ids(&second), text(&second["nextPageToken"])), (vec!["ann-2"], ""));
    let foreign = bob.get(&after(MINE, &first));
    assert_eq!(foreign.status, 400);
    assert_contains(foreign.json(), "no token of this list");

    let first = ann.get("/v1/lockers?page_size=6").json();
    let second = ann.get(&after("/v1/lockers", &first)).json();
    assert_eq!(second["lockers"], json!([{ "locker": "7", "parcel": "ann-4" }]));
}

fn check_public_method(folder: &TestFolder, user: &User<'_>) {
    let [visitor, invalid] =
        ["", "ob_1_2"].map(|token| User { node: user.node, token: token.to_owned() });
    assert_eq!(visitor.get(PUBLIC).json(), json!({ "hasFreeLocker": false }));
    let mut live = visitor.watch(PUBLIC);
    assert_eq!(live.next().1["hasFreeLocker"], false);
    user.post("/v1/lockers", &json!({}));
    assert_eq!(live.next().1["hasFreeLocker"], true);
    // A frame of two bytes, in which field 1 is true.
    assert_contains(visitor.grpc(folder, "GetAvailability", FRAME), "\0\0\0\0\x02\x08\x01");

    let paths = &visitor.get("/openapi.json").json()["paths"];
    assert_eq!(
        [PUBLIC, MINE].map(|path| &paths[path]["get"]["x-public"]),
        [&json!(true), &json!(false)]
    );
    assert_eq!(visitor.send(Request::post("/v1/lockers", &json!({}))).status, 401);
    for (caller, path, method) in [
        (&visitor, MINE, "ListMyParcels"),
        (&visitor, "/v1/lockers", "ListLockers"),
        (&invalid, PUBLIC, "GetAvailability"),
    ] {
        for accept in ["application/json", "text/event-stream"] {
            let reply = caller.send(Request::get(path).with("Accept", accept));
            assert_eq!(reply.status, 401, "{path} as {accept}");
        }
        assert_contains(caller.grpc(folder, method, &[]), "grpc-status: 16");
    }
}

fn check_public_rate(folder: &TestFolder, user: &User<'_>) {
    let visitor = User { node: user.node, token: String::new() };
    assert_eq!(visitor.get(PUBLIC).status, 200);
    let refused = (0..100).map(|_| visitor.get(PUBLIC)).find(|reply| reply.status != 200).unwrap();
    assert_eq!((refused.status, refused.header("retry-after")), (429, Some("1")));
    assert_contains(refused.json(), "gateway.public_requests_per_second");
    assert!((0..20).all(|_| user.get(PUBLIC).status == 200));
    assert!(
        (0..100).any(|_| visitor.grpc(folder, "GetAvailability", &[]).contains("grpc-status: 8"))
    );
    await_condition("the rate allows another call", || visitor.get(PUBLIC).status == 200);
}

#[test]
#[ignore = "needs Chromium; run tests/all"]
fn the_page_of_the_tutorial_shows_my_parcels_live() {
    let mut chromium = programs::in_chromium("people/tutorial_page.mjs");
    let _turn = turn();
    let folder = TestFolder::new("callers-page");
    let node = Server::serve(lockers(&[REQUIRED]), folder.join("data")).until_ready();
    let keys = ["ann", "bob"].map(|name| User::create(&folder, &node, name).token);
    output_of(chromium.arg(node.url()).args(keys));
}

#[test]
fn simulated_users_list_only_their_own_parcels() {
    let _turn = turn();
    let simulate = "simulate --seed 1 --seeds 2 --duration 10s --nodes 3";
    let summary = output_of(lockers(&[]).args(simulate.split(' ')));
    let line = summary.lines().find(|line| line.starts_with("leaders per run: "));
    let fewest_writes = line.and_then(|line| line.rsplit(" minimum ").next()?.parse().ok());
    assert!(fewest_writes > Some(3_u64), "{summary}");
}
