//! Backups of a node and of a cluster under load, restored as a new cluster, and the recovery of a
//! cluster that has lost a majority.

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, file_names, try_run};

use crate::api::headers::{add_product_and_location, outcome_of, put, request_id};
use crate::cluster::membership::SetOnDrop;
use crate::setup::area::AreaState;
use crate::setup::client::{Connection, Request, number};
use crate::setup::cluster::{three_nodes, three_partitioned_nodes};
use crate::setup::server::{InventoryServer, command};
use crate::setup::worker::{Step, Worker};
use crate::turn;

const WORKERS: usize = 6;
/// Responses before the backup begins, and again after it has ended.
const RESPONSES: u64 = 400;

/// Runs a command of the binary. Returns standard output, or standard error if it failed.
pub(crate) fn run(words: &[&str]) -> Result<String, String> {
    try_run(&mut operator_command(words)).map_err(|it| it.stderr)
}

fn operator_command(words: &[&str]) -> Command {
    let mut command = command(&[]);
    command.args(words);
    command
}

pub(crate) fn shown(path: &Path) -> String {
    path.display().to_string()
}

pub(crate) fn stock(connection: &mut Connection, location: i64) -> i64 {
    let read = connection.succeed(&Request::get(format!("/v1/locations/{location}/stock")));
    number(&read["items"][0]["onHand"])
}

#[test]
fn a_node_without_peers_is_backed_up_and_restored() {
    let _turn = turn();
    let folder = TestFolder::new("backup-one");
    let (data, file, restored) =
        (shown(&folder.join("data")), shown(&folder.join("backup")), folder.join("restored"));
    let server = Server::start(Path::new(&data), &[]);
    let mut connection = server.connect();
    let (product, location) = add_product_and_location(&mut connection, "thing");
    let kept = put(&mut connection, location, product, 7);
    run(&["backup", "--to", &file, "--at", &data]).expect("the node runs");
    let error = run(&["backup", "--to", &file, "--at", &data]).expect_err("the file exists");
    assert!(error.contains("exists already"), "{error}");
    let lost = put(&mut connection, location, product, 1);
    server.stop();

    run(&["restore", "--from", &file, "--verify-only"]).expect("the backup is correct");
    let error = run(&["restore", "--from", &file, "--data", &data]).expect_err("it has data");
    assert!(error.contains("is not empty"), "{error}");
    run(&["restore", "--from", &file, "--data", &shown(&restored)]).expect("the directory is new");
    let server = Server::start(&restored, &[]);
    let mut connection = server.connect();
    assert_eq!(stock(&mut connection, location), 7);

    // Positions of the original cluster are valid up to the backup. Its request ids are not.
    let position = |reply: &crate::setup::client::Reply| {
        reply.header("onebox-position").expect("every response has a position").to_owned()
    };
    let read = Request::get(format!("/v1/locations/{location}/stock"));
    let at_kept = connection.request(&read.clone().with("Onebox-At-Least", position(&kept)));
    assert_eq!(at_kept.status, 200, "{at_kept}");
    put(&mut connection, location, product, 10);
    let at_lost = connection.request(&read.with("Onebox-At-Least", position(&lost)));
    assert!(at_lost.to_string().contains("from before a restore"), "{at_lost}");
    assert_eq!(connection.request(&outcome_of(request_id(&kept))).status, 404);

    let at = shown(&restored);
    let status = run(&["cluster", "status", "--at", &at]).expect("the node runs");
    assert!(status.contains("outgoing work is paused"), "{status}");
    run(&["resume", "--at", &at]).expect("the node runs");
    let status = run(&["cluster", "status", "--at", &at]).expect("the node runs");
    assert!(!status.contains("outgoing work is paused"), "{status}");
    server.stop();

    // The restored log has every event, so the state can be built again from it.
    std::fs::remove_file(restored.join("checkpoint.redb")).expect("the node has a checkpoint");
    let server = Server::start(&restored, &[]);
    let opened = server.await_line("\"to_apply\"");
    assert!(opened.contains("\"checkpoint\":0"), "{opened}");
    assert_eq!(stock(&mut server.connect(), location), 17);
    server.stop();
}

#[test]
fn a_reset_of_log_time_keeps_writes_and_idempotency_keys() {
    let _turn = turn();
    let folder = TestFolder::new("reset-time");
    let (data, new) = (shown(&folder.join("data")), shown(&folder.join("new")));
    let server = Server::start(Path::new(&data), &[]);
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    let body = json!({"product": product, "change": 7});
    let add = Request::post(format!("/v1/locations/{location}/stock"), &body)
        .with("Idempotency-Key", "once");
    server.connect().succeed(&add);
    let reset = || run(&["cluster", "reset-time", "--data", &data, "--to", &new, "--yes"]);
    reset().expect_err("the node runs");
    server.stop();
    reset().expect("the only voter has stopped");

    std::fs::remove_file(folder.join("new/checkpoint.redb")).expect("the node has a checkpoint");
    let server = Server::start(Path::new(&new), &[]);
    let mut connection = server.connect();
    assert_eq!(stock(&mut connection, location), 7);
    connection.succeed(&add);
    assert_eq!(stock(&mut connection, location), 7);
    server.stop();
}

/// The states that the area of a worker had, and the last one that a backup must at least contain.
#[derive(Default)]
struct Past {
    states: Vec<AreaState>,
    before_backup: usize,
}

/// Removes the part that only lookups fill.
fn comparable(state: &AreaState) -> AreaState {
    AreaState { skus: Default::default(), ..state.clone() }
}

#[test]
fn a_backup_under_load_is_one_moment_of_the_cluster() {
    let _turn = turn();
    let cluster = three_nodes("backup-load");
    let folder = TestFolder::new("backup-load-restored");
    let file = shown(&folder.join("backup"));
    let mut connection = cluster.server(0).connect();
    let workers: Vec<Worker> =
        (0..WORKERS).map(|number| Worker::new(&mut connection, number, 1)).collect();
    let (responses, begun, ended) =
        (AtomicU64::new(0), AtomicBool::new(false), AtomicBool::new(false));
    let mut workers = thread::scope(|scope| {
        let running: Vec<_> = workers
            .into_iter()
            .enumerate()
            .map(|(number, mut worker)| {
                let address = cluster.server(number % 3).address();
                let (responses, begun, ended) = (&responses, &begun, &ended);
                scope.spawn(move || {
                    let mut connection =
                        Connection::open(address).expect("a node that is ready takes connections");
                    let mut past = Past::default();
                    past.states.push(worker.area.state.clone());
                    while !ended.load(Ordering::Relaxed) {
                        if !begun.load(Ordering::SeqCst) {
                            past.before_backup = past.states.len() - 1;
                        }
                        let step = worker.step(&mut connection);
                        assert_eq!(step, Step::Completed, "{}", worker.ended_by);
                        past.states.push(worker.area.state.clone());
                        responses.fetch_add(1, Ordering::Relaxed);
                    }
                    (worker, past)
                })
            })
            .collect();
        let _end = SetOnDrop(&ended);
        await_condition("the load has begun", || responses.load(Ordering::Relaxed) >= RESPONSES);
        begun.store(true, Ordering::SeqCst);
        let at = cluster.server(1).peer_address().to_string();
        run(&["backup", "--to", &file, "--at", &at]).expect("the cluster runs");
        let after = responses.load(Ordering::Relaxed) + RESPONSES;
        await_condition("the load goes on", || responses.load(Ordering::Relaxed) >= after);
        ended.store(true, Ordering::Relaxed);
        running
            .into_iter()
            .map(|worker| worker.join().expect("no request fails"))
            .collect::<Vec<_>>()
    });
    drop(cluster);

    // Restore on one node, then two others join.
    let first = folder.join("first");
    run(&["restore", "--from", &file, "--data", &shown(&first)]).expect("the backup is correct");
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0")];
    let mut nodes = vec![Server::start_node(&first, &settings)];
    let peer = nodes[0].peer_address().to_string();
    for name in ["second", "third"] {
        let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", &peer)];
        let node = Server::start_node(&folder.join(name), &settings);
        node.await_voter();
        nodes.push(node);
    }
    for node in &nodes {
        node.await_ready();
    }
    let digests = || {
        let status = run(&["cluster", "status", "--at", &peer]).expect("the node runs");
        let lines = status.lines().skip_while(|line| !line.starts_with("node "));
        let words = lines.skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
        words.map(|words| words.get(3).copied().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    let await_same_state = || {
        await_condition("all nodes have the same state", || {
            let digests = digests();
            digests.len() == 3 && digests.iter().all(|digest| *digest == digests[0])
        });
    };
    await_same_state();

    // The first node builds its state again from the events, and has the same state as the others.
    nodes.remove(0).stop();
    std::fs::remove_file(first.join("checkpoint.redb")).expect("the node has a checkpoint");
    let peers = nodes[0].peer_address().to_string();
    let settings = [("ONEBOX_PEER_LISTEN", &peer[..]), ("ONEBOX_PEERS", &peers)];
    nodes.insert(0, Server::start_node(&first, &settings));
    let opened = nodes[0].await_line("\"to_apply\"");
    assert!(opened.contains("\"checkpoint\":0"), "{opened}");
    nodes[0].await_ready();
    await_same_state();

    for node in &nodes {
        let mut connection = node.connect();
        for (worker, past) in &mut workers {
            let restored = comparable(&worker.area.read(&mut connection, None));
            let Past { states, before_backup } = past;
            assert!(
                states[*before_backup..].iter().any(|state| comparable(state) == restored),
                "{restored:?} was not a state since the backup began"
            );
        }
    }
}

/// Runs a command again and again, and kills it after a random time. Returns the number of runs
/// that were killed before they had succeeded.
fn kill_at_random(
    rng: &mut Rng,
    rounds: usize,
    words: &[&str],
    mut check: impl FnMut(bool),
) -> usize {
    let mut longest = Duration::from_millis(50);
    let mut killed = 0;
    for _ in 0..rounds {
        let mut child = operator_command(words)
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::null())
            .spawn()
            .expect("the binary can be started");
        thread::sleep(longest.mul_f64(rng.f64()));
        let _ = child.kill();
        let succeeded = child.wait().expect("a child can be waited for").success();
        killed += usize::from(!succeeded);
        if !succeeded {
            longest = longest.mul_f64(1.2);
        }
        check(succeeded);
    }
    killed
}

#[test]
fn a_killed_backup_or_restore_leaves_nothing_that_looks_complete() {
    let _turn = turn();
    let folder = TestFolder::new("backup-kill");
    let data = shown(&folder.join("data"));
    let (file, whole, restored) =
        (folder.join("backup"), shown(&folder.join("whole")), folder.join("restored"));
    let server = Server::start(Path::new(&data), &[]);
    let mut connection = server.connect();
    let skus: Vec<String> = (0..20_000).map(|number| format!("sku {number}")).collect();
    for part in skus.chunks(1_000) {
        connection.succeed(&Request::post("/v1/products", &json!({ "skus": part })));
    }
    run(&["backup", "--to", &whole, "--at", &data]).expect("the node runs");
    let mut rng = Rng::with_seed(19);
    let name = shown(&file);
    let killed = kill_at_random(&mut rng, 15, &["backup", "--to", &name, "--at", &data], |_| {
        if file.exists() {
            run(&["restore", "--from", &name, "--verify-only"]).expect("a named file is complete");
            std::fs::remove_file(&file).expect("the file can be removed");
        }
    });
    assert!(killed > 0, "no backup was killed");
    let target = shown(&restored);
    let words = ["restore", "--from", &whole, "--data", &target];
    let killed = kill_at_random(&mut rng, 15, &words, |succeeded| {
        if !succeeded && !file_names(&restored).is_empty() {
            let started = Server::spawn(&restored, "127.0.0.1:0", &[]);
            if started.await_address().is_some() {
                // It was killed after its last step.
                assert!(!restored.join("restoring").exists());
                started.kill();
            } else {
                let (code, log) = started.exit();
                assert!(code == Some(1) && log.contains("run the restore again"), "{log}");
            }
        }
        if !restored.join("restoring").exists() && restored.exists() {
            std::fs::remove_dir_all(&restored).expect("the data can be removed");
        }
    });
    assert!(killed > 0, "no restore was killed");
    run(&words).expect("an interrupted restore can be repeated");
    let server = Server::start(&restored, &[]);
    let added = server.connect().succeed(&Request::post("/v1/products", &json!({"skus": ["new"]})));
    assert!(number(&added["products"][0]) > 20_000, "{added}");
}

#[test]
fn a_cluster_that_lost_a_majority_is_recovered_from_the_last_node() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("recover", "2");
    let (product, location) = add_product_and_location(&mut cluster.server(0).connect(), "thing");
    let written = put(&mut cluster.server(0).connect(), location, product, 7);
    let position = written.header("onebox-position").expect("every response has a position");
    let read = Request::get(format!("/v1/locations/{location}/stock"));
    // The node that survives has the write.
    cluster.server(2).connect().succeed(&read.with("Onebox-At-Least", position));
    let data = |number: usize| shown(&cluster.data(number));
    let (survivor, second) = (data(2), data(1));
    let to = shown(&cluster.data(9));
    cluster.take(2).kill();
    let words = ["cluster", "recover", "--data", &survivor, "--to", &to, "--yes"];
    let error = run(&words).expect_err("the other two nodes are a majority");
    assert!(error.contains("has a leader"), "{error}");
    (0..2).for_each(|number| cluster.take(number).kill());
    let reset = ["cluster", "reset-time", "--data", &survivor, "--to", &to, "--yes"];
    let error = run(&reset).expect_err("one of three nodes may lack writes");
    assert!(error.contains("not a majority"), "{error}");
    let majority = ["cluster", "recover", "--data", &survivor, "--data", &second, "--to", &to];
    let error = run(&majority).expect_err("two of three nodes survive");
    assert!(error.contains("a majority of the voters survives"), "{error}");
    let words = ["cluster", "recover", "--data", &survivor, "--to", &to];
    let error = run(&words).expect_err("nobody confirms");
    assert!(error.contains("--yes"), "{error}");
    let text = run(&[&words[..], &["--yes"]].concat()).expect("the survivor has data");
    assert!(text.contains("lost voters: "), "{text}");

    let node = Server::start_node(Path::new(&to), &[("ONEBOX_PEER_LISTEN", "127.0.0.1:0")]);
    let peer = node.peer_address().to_string();
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PEERS", &peer[..])];
    let joined = Server::start_node(&cluster.data(10), &settings);
    joined.await_voter();
    for server in [&node, &joined] {
        server.await_ready();
        assert_eq!(stock(&mut server.connect(), location), 7);
    }
}
