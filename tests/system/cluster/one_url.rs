//! The verbs for operators need only one URL and a token: that of a follower, of a gateway node, or
//! of a load balancer. Without an administrator's token, they are refused.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::{fs, io, thread};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_service::Format;
use serde_json::{Value, json};
use test_harness::{Cluster, Server, TestFolder, await_condition, try_run};

use crate::cluster::gateway_nodes::{await_reason, start_gateway};
use crate::setup::client::{Request, text};
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const REQUIRED: (&str, &str) = ("ONEBOX_GATEWAY_AUTHENTICATION", "required");
const PEER_LISTEN: (&str, &str) = ("ONEBOX_PEER_LISTEN", "127.0.0.1:0");
const ADMIN: &str = "/onebox/v1/admin/";
const RELAY: &str = "/onebox/v1/admin/relay";
const REPORT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/functions/modules/report.wasm");
/// The rows and the log of these products need several chunks.
const PRODUCTS: usize = 4_000;

/// An operator who has only a URL and a token, and runs commands in a folder.
#[derive(Clone)]
struct Operator<'a> {
    folder: &'a TestFolder,
    url: String,
    token: String,
}

impl<'a> Operator<'a> {
    /// Creates the first API key on the machine of the node with the directory `node-0`.
    fn of(folder: &'a TestFolder, node: &Server) -> Operator<'a> {
        let nobody = Operator { folder, url: String::new(), token: String::new() };
        let token = nobody.succeed("keys create alice --role admin --at node-0");
        Operator { token, ..nobody }.at(node.address())
    }

    /// Returns the operator with another URL, once that URL accepts the token.
    fn at(&self, address: SocketAddr) -> Operator<'a> {
        let operator = Operator { url: format!("http://{address}"), ..self.clone() };
        await_condition("the node accepts the token", || operator.run("keys list").is_ok());
        operator
    }

    fn command(&self, line: &str) -> Command {
        let mut command = command(&[("ONEBOX_URL", &self.url)]);
        command.envs((!self.token.is_empty()).then_some(("ONEBOX_TOKEN", &self.token)));
        command.current_dir(self.folder.join("")).args(line.split(' '));
        command
    }

    fn run(&self, line: &str) -> Result<String, String> {
        let trim = |text: String| text.trim().to_owned();
        try_run(&mut self.command(line)).map(trim).map_err(|it| trim(it.stderr))
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        self.run(line).unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    #[track_caller]
    fn check(&self, line: &str, words: &str) {
        let output = self.succeed(line);
        assert!(output.contains(words), "{line}: {output}");
    }

    #[track_caller]
    fn check_refused(&self, line: &str, words: &str) {
        let error = self.run(line).expect_err(line);
        assert!(error.contains(words), "{line}: {error}");
    }

    fn post(&self, path: &str, body: &Value) -> Request {
        Request::post(path, body).with("Authorization", format!("Bearer {}", self.token))
    }

    /// Returns the id and the role of a node, from `cluster status`.
    fn member(&self, node: &Server) -> (String, String) {
        let (status, at) = (self.succeed("cluster status"), format!(" {} ", node.peer_address()));
        let line = status.lines().find(|line| line.contains(&at)).expect("the node is listed");
        let mut words = line.split_whitespace().map(str::to_owned);
        (words.next().expect("an id"), words.next().expect("a role"))
    }
}

/// Starts three nodes that require tokens. The first one leads.
fn start_cluster(folder: &TestFolder) -> Vec<Server> {
    Cluster::new(folder, command(&[REQUIRED])).start().take_all().into()
}

/// Passes each connection to the next node, until the tests end. The `hidden` routes respond with 404.
fn start_balancer(nodes: Vec<SocketAddr>, hidden: &'static [&str]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("the listener has an address");
    let copy = move |from: &TcpStream, to: &TcpStream| {
        let (mut from, mut to) = (from.try_clone()?, to.try_clone()?);
        thread::spawn(move || {
            let mut buffer = vec![0; 1 << 16];
            while let Ok(count @ 1..) = from.read(&mut buffer) {
                let bytes = &mut buffer[..count];
                for start in hidden
                    .iter()
                    .flat_map(|it| ["GET", "POST"].map(|verb| format!("{verb} {ADMIN}{it}")))
                {
                    if bytes.starts_with(start.as_bytes()) {
                        bytes[start.len() - 1] = b'0';
                    }
                }
                if to.write_all(bytes).is_err() {
                    break;
                }
            }
            let _ = to.shutdown(Shutdown::Both);
        });
        io::Result::Ok(())
    };
    thread::spawn(move || {
        for (client, node) in listener.incoming().flatten().zip(nodes.iter().cycle()) {
            let node = TcpStream::connect(node).expect("the node runs");
            copy(&client, &node).and_then(|()| copy(&node, &client)).expect("sockets are cloned");
        }
    });
    address
}

/// Runs the verbs that leave the members as they are. `name` is new for each call.
fn check_verbs(operator: &Operator<'_>, name: &str) {
    let status = operator.succeed("cluster status");
    assert!(status.contains(" leader ") && !status.contains("unreachable"), "{status}");
    assert_eq!(status.matches(" voter ").count(), 2, "{status}");
    operator.check("cluster format activate", "is active already");
    operator.check("pause", "is paused");
    operator.check("resume", "is not paused");
    operator.check("tenant list", "default");
    operator.check("tenant move default", "partition 0");
    operator.succeed("function list");
    operator.check(&format!("function run {REPORT}"), "product,sku");
    operator.check(&format!("export --out {name}.sqlite"), "wrote");
    operator.check(&format!("backup --to {name}.backup"), "wrote");
    operator.succeed(&format!("restore --from {name}.backup --verify-only"));

    let token = operator.succeed(&format!("keys create {name} --tenant default"));
    let id = token.split('_').nth(1).expect("a token contains its id");
    await_condition("the key is revoked", || operator.run(&format!("keys revoke {id}")).is_ok());

    let mirror = operator.command(&format!("mirror --to {name}.mirror --data {name}-mirror"));
    Server::launch(mirror).await_line("lag of the mirror");
}

fn sku(number: usize) -> String {
    format!("a-product-with-a-long-name-{number}")
}

#[test]
fn the_verbs_work_through_a_follower_a_gateway_node_and_a_load_balancer() {
    let (_turn, folder) = (turn(), TestFolder::new("one-url"));
    let mut nodes = start_cluster(&folder);
    let operator = Operator::of(&folder, &nodes[0]).at(nodes[2].address()).at(nodes[1].address());
    assert_eq!(operator.member(&nodes[1]).1, "voter");
    let mut connection = nodes[1].connect();
    for skus in Vec::from_iter((0..PRODUCTS).map(sku)).chunks(100) {
        connection.succeed(&operator.post("/v1/products", &json!({ "skus": skus })));
    }
    connection.succeed(&operator.post("/onebox/v1/tenants", &json!({ "name": "acme" })));

    check_verbs(&operator, "follower");
    operator.succeed("timers");
    operator.succeed("migrate status");
    operator.check("log", &sku(PRODUCTS - 1));
    nodes[1].await_line("relaying an admin command");
    let gateway = start_gateway(&nodes[0], &[REQUIRED]);
    check_verbs(&operator.at(gateway.address()), "gateway");
    let addresses = Vec::from_iter(nodes.iter().map(Server::address));
    // Earlier releases have only the relay.
    let earlier = operator.at(start_balancer(addresses.clone(), &["replica", "copy-"]));
    earlier.check_refused("cluster add 1", "is not connected");
    check_verbs(&earlier, "earlier");
    // From here on, each verb must use the operations of the contract.
    let operator = operator.at(start_balancer(addresses, &["relay"]));
    operator.check_refused("migrate status", "404");
    check_verbs(&operator, "balancer");
    operator.succeed("person erase 7 --yes --rows-only --skip-search");
    operator.check("person status 7", "erased at");
    operator.succeed("tenant erase acme --yes --rows-only");
    let write = operator.post("/v1/products", &json!({ "skus": ["x"] }));
    let erased = nodes[1].connect().request(&write.with("Onebox-Tenant", "acme"));
    assert!(erased.status >= 400 && erased.to_string().contains("erased"), "{erased}");

    let third = operator.member(&nodes[2]).0;
    operator.succeed(&format!("cluster transfer {third}"));
    assert_eq!(operator.member(&nodes[2]).1, "leader");
    operator.succeed(&format!("cluster remove {third}"));
    // The removed node keeps the status from before the pause.
    operator.succeed("pause");
    operator.at(nodes[2].address()).succeed("resume");
    operator.succeed(&format!("cluster add {third}"));
    await_condition("no node is paused", || !operator.succeed("cluster status").contains("paused"));
    let promote = format!("cluster promote {third}");
    await_condition("the node is promoted", || operator.run(&promote).is_ok());
    let operator = operator.at(start_balancer(vec![gateway.address()], &["relay"]));
    operator.succeed(&format!("cluster drain {third}"));
    assert_eq!(nodes.remove(2).exit().0, Some(0));
    operator.check("cluster status", "unreachable");
}

#[test]
fn the_verbs_are_refused_without_the_token_of_an_administrator() {
    let (_turn, folder) = (turn(), TestFolder::new("one-url-refused"));
    let nodes = start_cluster(&folder);
    let gateway = start_gateway(&nodes[0], &[REQUIRED]);
    let admin = Operator::of(&folder, &nodes[0]);
    let tokens = [
        (String::new(), "ONEBOX_TOKEN"),
        ("ob_0_wrong".to_owned(), "the API key is unknown"),
        (admin.succeed("keys create clerk"), "requires the role admin"),
        (admin.succeed("keys create owner --role admin --tenant default"), "for all tenants"),
    ];
    // A node that knows this key also knows the earlier ones.
    let admin = Operator { token: admin.succeed("keys create bob --role admin"), ..admin };
    for entrance in [&nodes[1], &gateway] {
        let admin = admin.at(entrance.address());
        for (token, words) in &tokens {
            for line in [
                "cluster status",
                "cluster drain 1",
                "cluster format activate",
                "pause",
                "resume",
                "keys create thief --role admin",
                "timers",
                "migrate status",
                "tenant move default",
                "tenant erase acme --yes --rows-only",
                "function list",
                "log",
                "export --out stolen",
                "backup --to stolen",
            ] {
                Operator { token: token.clone(), ..admin.clone() }.check_refused(line, words);
            }
        }
        assert!(!folder.join("stolen").exists());
        check_route(&admin, entrance);
    }

    let (client, peer) = (nodes[1].address(), nodes[1].peer_address());
    admin.succeed(&format!("resume --at {client}"));
    let stranger = Operator { token: Default::default(), ..admin.clone() };
    stranger.check_refused(&format!("pause --at {client}"), "ONEBOX_TOKEN");
    admin.check_refused(&format!("pause --at http://{peer}"), "A peer address has no scheme");
    admin.check_refused(&format!("pause --at http://{client}/other"), "check that the URL");
    admin.check_refused("cluster init", "name its peer address");
    Operator { url: client.to_string(), ..admin }.check_refused("pause", "ONEBOX_URL is not a URL");
}

/// Sends requests to the route that the command line never sends. The messages are in FORMAT.md.
fn check_route(admin: &Operator<'_>, entrance: &Server) {
    // Hello { protocol: 1, service: "inventory.v1.Inventory", format_max: NEWEST }
    let fields = b"\x08\x01\x12\x16inventory.v1.Inventory\x48";
    let hello = STANDARD.encode([&fields[..], &[Format::NEWEST.0 as u8]].concat());
    let relay = |node: &str, packet: &str| {
        admin.post(RELAY, &json!({ "node": node, "hello": hello, "packet": packet }))
    };
    let code = |request: Request| entrance.connect().request(&request).code();
    // Packet { request: Request { status: {} } }
    let status = "GgI6AA==";
    let response = entrance.connect().succeed(&relay("", status));
    let hello = STANDARD.decode(text(&response["hello"])).expect("the hello is in base64");
    let key = fs::read(admin.folder.join("node-0").join("cluster-key")).expect("the file exists");
    assert!(!hello.is_empty() && !hello.windows(key.len()).any(|bytes| bytes == key));

    // Packet { request: Request { attempt: {} } }, and Packet { replica: {} }
    for packet in ["GgIaAA==", "EgA="] {
        assert_eq!(code(relay("", packet)), "PERMISSION_DENIED");
    }
    assert_eq!(code(relay("1", status)), "FAILED_PRECONDITION");
    assert_eq!(code(relay(&entrance.address().to_string(), status)), "INVALID_ARGUMENT");
    assert_eq!(code(relay("", "not base64")), "INVALID_ARGUMENT");
    let foreign = relay("", status).with("Origin", "https://other.example");
    assert_eq!(entrance.connect().request(&foreign).header("access-control-allow-origin"), None);
    assert_eq!(entrance.connect().request(&relay("", &"A".repeat(1 << 20))).status, 413);
    let get = Request { method: "GET", body: None, ..relay("", status) };
    assert_eq!(code(get), "NOT_FOUND");
}

#[test]
fn a_second_site_follows_and_fences_a_single_node_through_its_url() {
    let (_turn, folder) = (turn(), TestFolder::new("one-url-site"));
    let archive = folder.url("archive");
    let settings = [REQUIRED, ("ONEBOX_ARCHIVE", &archive), ("ONEBOX_ARCHIVE_INTERVAL_MS", "100")];
    let primary = Server::start(&folder.join("node-0"), &settings);
    let without_relay = start_balancer(vec![primary.address()], &["relay"]);
    let operator = Operator::of(&folder, &primary).at(without_relay);
    let verify = format!("archive verify --from {archive}");
    await_condition("the archive has begun", || operator.run(&verify).is_ok());
    let (url, token) = (&operator.url, &operator.token);
    let follow = operator.command(&format!(
        "serve --listen 127.0.0.1:0 --data site --follow {archive} --primary {url}"
    ));
    let site = Server::run_until_it_listens(follow);
    await_reason(&site, "following the primary");
    site.stop();
    let stored = fs::read_to_string(folder.join("site").join("following")).expect("it exists");
    assert!(!stored.contains(token), "{stored}");

    let fence = operator.post(&format!("{ADMIN}fence"), &json!({ "timeline": "1", "site": "1" }));
    assert_eq!(primary.connect().request(&fence).code(), "FAILED_PRECONDITION");
    operator.check("resume", "is not paused");
    let nobody = Operator { token: String::new(), ..operator.clone() };
    nobody.check_refused("promote --data site", "ONEBOX_TOKEN");
    operator.check("promote --data site", "promoted site");
    let write =
        primary.connect().request(&operator.post("/v1/products", &json!({ "skus": ["x"] })));
    assert!(write.to_string().contains("is fenced"), "{write}");
}

#[test]
fn a_node_that_ignores_tokens_refuses_the_verbs() {
    let folder = TestFolder::new("one-url-without-tokens");
    let node = Server::start(&folder.join("node"), &[("ONEBOX_GATEWAY_AUTHENTICATION", "none")]);
    let url = node.url();
    let anybody = Operator { folder: &folder, url, token: String::new() };
    anybody.check_refused("keys create mallory --role admin", "the node ignores tokens");
    anybody.succeed("keys create alice --role admin --at node");
}

#[test]
fn usual_mistakes_fail_with_advice() {
    let folder = TestFolder::new("one-url-mistakes");
    let node = Server::spawn(&folder.join("node-0"), "127.0.0.1:0", &[PEER_LISTEN]);
    node.create_cluster(command(&[]));
    let at = |url| Operator { folder: &folder, url, token: String::new() };
    let advice = "check http or https, and use the port for clients";
    at(format!("http://{}", node.peer_address())).check_refused("tenant list", advice);
    at(format!("https://{}", node.address())).check_refused("tenant list", advice);

    let operator = at(node.url());
    operator.check_refused("cluster stauts", "a similar subcommand exists: 'status'");
    operator.check_refused("backup --to node-0", "is a directory; name a new file in it");
    operator.check_refused("restore --from node-0 --data new", "name an archive with a URL");
    node.stop();
    operator.check_refused("resume --at node-0", "is a node running there?");
}
