//! The service `auth` on real nodes. `AUTH_USERS` sets the size of the test with three nodes, and
//! `AUTH_BINARY` names another build.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{env, fs, thread};

use onebox::private::prost::Message;
use onebox_service::Address;
use onebox_service::delivery::{BatchedMessage, MessageBatch};
use onebox_service::timer::AnyRequest;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, command_of, file_names};

use crate::access::authentication::output_of;
use crate::setup::client::{Request, text};
use crate::setup::server::INVENTORY;
use crate::turn;

const PASSWORD: &str = "planted-password";
/// A part of each user's name. The search must find it.
const CONTROL: &str = "planted-control";
const FAILURES_MAX: usize = 3;
const STREAMS: usize = 12;

#[test]
fn no_file_has_a_password_or_a_token() {
    let (_turn, folder) = (turn(), TestFolder::new("logins-files"));
    let users = env::var("AUTH_USERS").map_or(120, |users| users.parse().expect("it is a number"));
    let archive = folder.url("archive");
    let start = |name, peer| start_node(&folder.join(name), peer, ("ONEBOX_ARCHIVE", &archive));
    let first = start("0", None);
    let (second, third) = (start("1", Some(&first)), start("2", Some(&first)));
    let nodes = [first, second, third];
    nodes[0].connect().succeed(&set_policy(86_400));

    let user =
        |n| json!({ "name": format!("{CONTROL}-{n}"), "password": format!("{PASSWORD}-{n}") });
    let users: Vec<_> = (0..users).map(user).collect();
    call_all(&nodes, "CreateUser", &users, "linearizable");
    let logins = call_all(&nodes, "LogIn", &users, "linearizable");
    let with = |field: &str, responses: &[Value]| -> Vec<_> {
        responses.iter().map(|response| json!({ field: response["tokens"][field] })).collect()
    };
    let refreshed = call_all(&nodes, "Refresh", &with("refreshToken", &logins), "linearizable");
    let wrong = nodes[0].connect().request(&log_in(text(&users[0]["name"]), PASSWORD));
    let newest = format!("at-least {}", wrong.header("onebox-position").expect("it is sent"));
    for consistency in [&newest, "stale", "linearizable"] {
        let verified =
            call_all(&nodes, "VerifyToken", &with("accessToken", &refreshed), consistency);
        assert!(verified.iter().zip(&users).all(|(found, user)| found["name"] == user["name"]));
    }

    // The second backup adds a checkpoint to the archive.
    let at = nodes[0].peer_address().to_string();
    for to in [&folder.join("backup").display().to_string(), &archive] {
        output_of(auth(&[]).args(["backup", "--to", to, "--at", &at]));
    }
    for (number, node) in nodes.into_iter().enumerate() {
        fs::write(folder.join(&format!("{number}.stderr")), node.log()).expect("it is written");
        node.kill();
    }
    // Nodes move only a long log to their history. A restore writes all entries there.
    let (backup, restored) = (folder.join("backup"), folder.join("restored"));
    output_of(auth(&[]).args(["restore", "--from"]).arg(backup).arg("--data").arg(restored));
    let replay = output_of(auth(&[]).args(["replay", "--from", &archive]));
    assert!(replay.contains("differences: 0") && !replay.contains("secret"), "{replay}");

    let root = folder.join("");
    decompress_all(&root);
    let mut secrets = vec![PASSWORD];
    for response in logins.iter().chain(&refreshed) {
        let tokens = ["accessToken", "refreshToken"].map(|field| text(&response["tokens"][field]));
        secrets.extend(tokens.map(|token| &token[token.len() - 16..]));
    }
    assert_eq!(files_with(&root, &secrets), "");
    secrets.push(CONTROL);
    let found = files_with(&root, &secrets);
    for place in ["/0/log/", "/1/log/", "/2/log/", ".redb", ".history-content", ".archive-content"]
    {
        assert!(found.contains(place), "the control string is not in {place}:\n{found}");
    }
}

#[test]
fn attacks_through_a_gateway_node_get_no_token() {
    let (_turn, folder) = (turn(), TestFolder::new("logins-attacks"));
    let node = start_node(&folder.join("data"), None, ("ONEBOX_PARTITIONS", "2"));
    let gateway = Server::gateway(auth(&[]), &node).until_ready();
    let send = |request: Request| gateway.connect().request(&request);
    let succeed = |request: Request| gateway.connect().succeed(&request);
    succeed(set_policy(86_400));

    // Each call of a stream sees the calls before it.
    let ann = json!({ "name": "ann", "password": PASSWORD });
    let calls = [
        ("CreateUser", &ann),
        ("DeleteUser", &json!({ "name": "ann" })),
        ("CreateUser", &ann),
        ("LogIn", &ann),
    ]
    .map(|(method, request)| format!("{}\n", json!({ "method": method, "request": request })));
    assert!(responses(&stream(&gateway, &calls.concat(), "stale"))[3]["tokens"].is_object());

    // Another secret under a key is refused. A key repeats tokens only for a refresh token.
    let tokens = &succeed(log_in("ann", PASSWORD).keyed("login"))["tokens"];
    assert_eq!(send(log_in("ann", "guess").keyed("login")).status, 409);
    assert_eq!(succeed(log_in("ann", PASSWORD).keyed("login")), json!({ "needsNewKey": true }));
    let refresh = |token| Request::post("/v1/sessions:refresh", &json!({ "refreshToken": token }));
    let right = refresh(text(&tokens["refreshToken"]));
    let refreshed = succeed(right.clone().keyed("refresh"));
    assert_eq!(node.connect().succeed(&right.clone().keyed("refresh")), refreshed);
    assert_eq!(send(refresh("guess").keyed("refresh")).status, 409);
    let verify = |response: &Value| {
        let body = json!({ "accessToken": text(&response["tokens"]["accessToken"]) });
        send(Request::post("/v1/sessions:verify", &body)).status
    };
    assert_eq!(verify(&refreshed), 200);

    // Neither a call nor a message can supply the output of `prepare`.
    let forged = json!({ "prepared": { "session": tokens["session"], "generation": 2 } });
    assert_eq!(send(Request::post("/v1/sessions:refresh", &forged)).status, 401);
    let receipt = send(message("auth.v1.RefreshRequest")).to_string();
    assert!(receipt.contains("cannot be a message"), "{receipt}");
    assert_eq!((succeed(right), verify(&refreshed)), (json!({}), 401));

    // The gateway node has not cached the partitions of these tenants.
    for (name, partition) in [("a", 0), ("b", 0), ("c", 1), ("d", 1)] {
        let tenant = json!({ "name": name, "partition": partition });
        node.connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
        assert_eq!(send(refresh("guess").with("Onebox-Tenant", name)).status, 401);
    }

    succeed(set_policy(1));
    let short = succeed(log_in("ann", PASSWORD));
    assert!(short["tokens"].is_object());
    await_condition("a token expires on an idle cluster", || verify(&short) == 401);

    for name in ["ann", "nobody"] {
        let replies = in_parallel([&node, &gateway].repeat(10), |server| {
            server.connect().request(&log_in(name, "guess"))
        });
        let answered = replies.iter().filter(|reply| reply.status != 403).map(|reply| reply.json());
        assert_eq!(
            answered.collect::<Vec<_>>(),
            vec![json!({ "needsNewKey": false }); FAILURES_MAX]
        );
        assert_eq!(send(log_in(name, PASSWORD)).status, 403);
    }
}

#[test]
fn the_workload_passes_a_simulation() {
    let _turn = turn();
    output_of(auth(&[]).args(["simulate", "--seed", "1", "--seeds", "2", "--duration", "20s"]));
}

fn auth(settings: &[(&str, &str)]) -> Command {
    let beside = Path::new(INVENTORY).with_file_name("auth");
    let binary = env::var_os("AUTH_BINARY").map_or(beside, Into::into);
    assert!(binary.exists(), "build the service first: cargo build -p auth");
    command_of(&[], &binary.to_string_lossy(), settings)
}

fn start_node(data: &Path, peer: Option<&Server>, setting: (&str, &str)) -> Server {
    let peers = peer.map(|peer| peer.peer_address().to_string()).unwrap_or_default();
    let command = auth(&[("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", &peers), setting]);
    let node = Server::try_serve(command, data);
    match peer {
        Some(_) => node.await_voter(),
        None => node.create_cluster(auth(&[])),
    }
    node.until_ready()
}

fn set_policy(access_seconds: u32) -> Request {
    let policy = json!({
        "hashMemoryKib": 8, "hashPasses": 1, "failuresMax": FAILURES_MAX, "lockoutSeconds": 86_400,
        "accessSeconds": access_seconds, "sessionSeconds": 86_400,
    });
    Request::post("/v1/policy", &json!({ "policy": policy }))
}

fn log_in(name: &str, password: &str) -> Request {
    Request::post("/v1/sessions", &json!({ "name": name, "password": password }))
}

/// Returns the delivery of an empty request from another service.
fn message(name: &str) -> Request {
    let request = AnyRequest { type_url: format!("type.googleapis.com/{name}"), value: Vec::new() };
    let messages = vec![BatchedMessage { cause: None, request, has_reply: true, sent_at: 1 }];
    let mut batch =
        MessageBatch { from: Address::new("shop", "default"), messages, ..Default::default() };
    (batch.outbox.to, batch.outbox.epoch, batch.outbox.sent) = (Address::new("auth", ""), 1, 1);
    let headers = vec![("Content-Type", "application/protobuf".to_owned())];
    Request { headers, ..Request::post_text("/onebox/v1/messages:receive", batch.encode_to_vec()) }
}

/// Sends requests on streams to all nodes, and prints the rate. Every tenth request has a key.
fn call_all(nodes: &[Server], method: &str, requests: &[Value], consistency: &str) -> Vec<Value> {
    let line = |(number, request): (usize, &Value)| {
        let key =
            if number.is_multiple_of(10) { format!("{method}{number}") } else { String::new() };
        format!("{}\n", json!({ "method": method, "request": request, "idempotencyKey": key }))
    };
    let lines: Vec<_> = requests.iter().enumerate().map(line).collect();
    let bodies = lines.chunks(lines.len().div_ceil(STREAMS)).map(<[String]>::concat);
    let streams = nodes.iter().cycle().zip(bodies).collect();
    let began = Instant::now();
    let outputs = in_parallel(streams, |(node, calls)| stream(node, &calls, consistency));
    let rate = requests.len() as f64 / began.elapsed().as_secs_f64();
    eprintln!("{method} ({consistency}): {} calls, {rate:.0}/s", requests.len());
    let responses = responses(&outputs.concat());
    assert_eq!(responses.len(), requests.len());
    responses
}

fn stream(node: &Server, calls: &str, consistency: &str) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--data-binary", "@-", "-H", "Content-Type: application/x-ndjson"]);
    curl.args(["-H", "Onebox-Timeout: 60s", "-H", &format!("Onebox-Read: {consistency}")]);
    pipe(curl.arg(format!("http://{}/onebox/v1/calls", node.address())), calls)
}

fn responses(lines: &str) -> Vec<Value> {
    let response = |line| {
        let mut line: Value = serde_json::from_str(line).expect("each line is JSON");
        assert!(line["response"].is_object(), "{line}");
        line["response"].take()
    };
    lines.lines().map(response).collect()
}

fn in_parallel<I: Send, O: Send>(inputs: Vec<I>, work: impl Fn(I) -> O + Sync) -> Vec<O> {
    thread::scope(|scope| {
        let threads: Vec<_> = inputs.into_iter().map(|input| scope.spawn(|| work(input))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the thread succeeds")).collect()
    })
}

/// Writes the content of each history file and archived object beside it. The offsets are those in
/// FORMAT.md of the store.
fn decompress_all(path: &Path) {
    if !path.is_file() {
        return file_names(path).iter().for_each(|name| decompress_all(&path.join(name)));
    }
    let bytes = fs::read(path).expect("the file can be read");
    let number =
        |at: usize| u32::from_le_bytes(*bytes[at..].first_chunk().expect("4 bytes")) as usize;
    let (kind, content) = if bytes.starts_with(b"oneboxar") {
        ("archive", lz4_flex::block::decompress(&bytes[32..], number(28)).expect("it is LZ4"))
    } else if bytes.starts_with(b"oneboxhi") {
        let (mut at, mut content) = (96, Vec::new());
        while at < bytes.len() {
            let block = &bytes[at + 40..][..number(at + 4)];
            content.extend(lz4_flex::block::decompress(block, number(at + 8)).expect("it is LZ4"));
            at += 40 + block.len();
        }
        ("history", content)
    } else {
        return;
    };
    fs::write(format!("{}.{kind}-content", path.display()), content).expect("it is written");
}

/// Lists the files that contain any of the strings.
fn files_with(folder: &Path, strings: &[&str]) -> String {
    let mut grep = Command::new("grep");
    pipe(grep.env("LC_ALL", "C").args(["-rlF", "-f", "-"]).arg(folder), &strings.join("\n"))
}

/// Runs a command that reads its whole input before it writes. Returns its output.
fn pipe(command: &mut Command, input: &str) -> String {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the command starts");
    child.stdin.take().expect("it is piped").write_all(input.as_bytes()).expect("it reads");
    let output = child.wait_with_output().expect("the command ends");
    // grep returns 1 if it finds nothing.
    assert!(matches!(output.status.code(), Some(0 | 1)), "{command:?}: {}", output.status);
    String::from_utf8(output.stdout).expect("the output is text")
}
