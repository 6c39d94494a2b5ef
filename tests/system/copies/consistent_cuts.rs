//! A ledger of four partitions on three nodes sends money between tenants that move. Each backup,
//! each restore from the archive, a recovery and a forced promotion must have balanced books.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value, json};
use test_harness::{
    Cluster, Server, TestFolder, await_condition, exits_with, file_names, number_from,
};

use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request, number};
use crate::setup::server::example;
use crate::turn;

const TENANTS: [&str; 4] = ["t0", "t1", "t2", "t3"];
const FUNDS: i64 = 1_000_000;

struct Ledger {
    cluster: Cluster,
    has_archive: bool,
}

impl Ledger {
    fn start(name: &str, has_archive: bool) -> Ledger {
        let folder = TestFolder::new(name);
        let settings = [("ONEBOX_SEGMENT_BYTES", "67108864"), ("ONEBOX_HEARTBEAT_MS", "100")];
        let mut binary = example("ledger", &settings);
        binary.current_dir(folder.join(""));
        let mut ledger = Ledger { cluster: Cluster::new(&folder, binary), has_archive };
        ledger.cluster.spawn_node(0, ledger.binary(0));
        ledger.cluster.admin(&["init", "--partitions", "4"]).unwrap();
        ledger.cluster.server(0).await_line("serving ");
        (1..3).for_each(|node| ledger.cluster.start_node_with(node, ledger.binary(node)));
        ledger.cluster.await_joined();
        let mut connection = ledger.cluster.server(0).connect();
        for (partition, tenant) in TENANTS.into_iter().enumerate() {
            let mut post = |path, body| connection.succeed(&request(tenant, path, &body));
            post("/onebox/v1/tenants", json!({ "name": tenant, "partition": partition }));
            let account =
                |id| json!({ "id": id, "currency": "EUR", "mayBeNegative": id == "bank" });
            post("/v1/accounts", json!({ "accounts": [account("bank"), account("user")] }));
            post(
                "/v1/transfers",
                json!({ "id": "in", "from": "bank", "to": "user", "amount": FUNDS }),
            );
            for other in TENANTS.into_iter().filter(|other| *other != tenant) {
                let limit = json!({ "tenant": other, "currency": "EUR", "limit": FUNDS });
                post("/v1/credit-limits", limit);
            }
        }
        ledger
    }

    fn command(&self, line: &str) -> std::process::Command {
        let mut command = self.cluster.command();
        let words = line
            .split(' ')
            .map(|word| word.replace("@archive", &self.cluster.folder.url("archive")));
        command.args(words);
        command
    }

    /// Each node uploads at another interval, so the archives of the partitions end far apart.
    fn binary(&self, node: usize) -> std::process::Command {
        let mut serve = self.cluster.command();
        serve
            .envs(self.has_archive.then(|| ("ONEBOX_ARCHIVE", self.cluster.folder.url("archive"))));
        serve.env("ONEBOX_ARCHIVE_INTERVAL_MS", ["300", "700", "1100"][node]);
        serve
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        exits_with(0, &mut self.command(line))
    }

    /// Sends money in a circle, and moves tenants, while `work` runs.
    fn under_load(&self, sent: &Sent, work: impl FnOnce()) {
        let enough = AtomicBool::new(false);
        thread::scope(|scope| {
            let _stop = SetOnDrop(&enough);
            for (from, count) in sent.iter().enumerate() {
                let (mut connection, enough) = (self.cluster.server(from % 2).connect(), &enough);
                scope.spawn(move || {
                    while !enough.load(SeqCst) {
                        connection.succeed(&send(from, &count.load(SeqCst).to_string()));
                        count.fetch_add(1, SeqCst);
                        // Limits the growth of the log during a backup.
                        thread::sleep(Duration::from_millis(25));
                    }
                });
            }
            scope.spawn(|| {
                while !enough.load(SeqCst) {
                    let (tenant, to) = (TENANTS[fastrand::usize(..2)], fastrand::u32(..4));
                    let at = self.cluster.server(0).address();
                    let line = format!("tenant move {tenant} --to-partition {to} --at {at}");
                    self.command(&line).output().expect("the binary can be started");
                    let goal = sent[0].load(SeqCst) + 10;
                    let has_sent = || enough.load(SeqCst) || sent[0].load(SeqCst) >= goal;
                    await_condition("the first tenant sends", has_sent);
                }
            });
            await_transfers(sent);
            work();
        });
    }

    /// Starts a restored node. It must have these transfers, and finish all transfers and a new one.
    fn check_books(&self, data: &str, acknowledged: [u64; 4]) {
        let serve = self.command(&format!("serve --data {data} --listen 127.0.0.1:0"));
        let server = Server::run(serve).until_ready();
        let mut connection = server.connect();
        for (from, count) in acknowledged.into_iter().enumerate().filter(|(_, count)| *count > 0) {
            let again = connection.request(&send(from, &(count - 1).to_string()));
            assert!(again.repeated(), "an acknowledged transfer is lost: {again}");
        }
        self.run(&format!("resume --at {data}"));
        (0..TENANTS.len()).for_each(|from| drop(connection.succeed(&send(from, "new"))));
        await_condition("no money is in flight", || {
            TENANTS.into_iter().all(|tenant| {
                let messages = Request::get("/onebox/v1/messages").with("Onebox-Tenant", tenant);
                let messages = connection.succeed(&messages).to_string();
                assert!(!messages.contains("DATA_LOSS"), "{messages}");
                balance(&mut connection, tenant, "@in-flight/EUR") == 0
            })
        });
        let balances = TENANTS.map(|tenant| balance(&mut connection, tenant, "user"));
        assert_eq!(balances.iter().sum::<i64>(), 4 * FUNDS, "{balances:?}");
        let usage = connection.succeed(&Request::get("/onebox/v1/usage?after="));
        assert_eq!(usage["tenants"].as_array().map(Vec::len), Some(5), "{usage}");
        server.kill();
        fs::remove_dir_all(self.cluster.folder.join(data)).expect("the folder exists");
    }
}

/// The acknowledged transfers of each tenant.
type Sent = [AtomicU64; 4];

fn await_transfers(sent: &Sent) {
    let goals = sent.each_ref().map(|count| count.load(SeqCst) + 10);
    await_condition("all tenants send", || {
        sent.iter().zip(goals).all(|(it, n)| it.load(SeqCst) >= n)
    });
}

fn request(tenant: &str, path: &str, body: &Value) -> Request {
    Request::post(path, body).with("Onebox-Tenant", tenant).with("Onebox-Timeout", "60s")
}

fn send(from: usize, id: &str) -> Request {
    let (to, amount) = (TENANTS[(from + 1) % TENANTS.len()], from + 1);
    let body = json!({ "id": id, "from": "user", "tenant": to, "to": "user", "amount": amount });
    request(TENANTS[from], "/v1/transfers:send", &body).keyed(id)
}

fn balance(connection: &mut Connection, tenant: &str, account: &str) -> i64 {
    let balances = request(tenant, "/v1/balances", &json!({ "accounts": [account] }));
    number(&connection.succeed(&balances)["balances"][0]["balance"])
}

/// `ONEBOX_TEST_RESTORES` sets the number of rounds.
#[test]
fn backups_and_restores_from_the_archive_have_balanced_books() {
    let (_turn, rounds) = (turn(), number_from("ONEBOX_TEST_RESTORES", 1));
    // The load runs during each backup, so the data of one cluster grows by half with each round.
    for first in (0..rounds).step_by(5) {
        check_restores(first..rounds.min(first + 5));
    }
}

fn check_restores(rounds: std::ops::Range<u64>) {
    let (ledger, sent, mut reports) = (Ledger::start("cuts", true), Sent::default(), Vec::new());
    for round in rounds {
        let (at, mut before) =
            (ledger.cluster.server(round as usize % 3).peer_address(), [[0; 4]; 2]);
        let acknowledged = || sent.each_ref().map(|count| count.load(SeqCst));
        ledger.under_load(&sent, || {
            before[0] = acknowledged();
            ledger.run(&format!("backup --to backup-{round} --at {at}"));
            if round % 4 == 0 {
                before[1] = acknowledged();
                ledger.run(&format!("backup --to @archive --at {at}"));
            }
            await_transfers(&sent);
            reports.push(ledger.run("restore --from @archive --data from-archive"));
        });
        ledger.run(&format!("restore --from backup-{round} --verify-only"));
        reports.push(ledger.run(&format!("restore --from backup-{round} --data from-file")));
        ledger.check_books("from-file", before[0]);
        ledger.check_books("from-archive", before[1]);
    }
    assert!(!reports.concat().contains("WARNING"), "{reports:#?}");
    let cut = reports.iter().filter(|report| report.contains("are given up")).count();
    eprintln!("{} restores are balanced; {cut} gave up entries; {sent:?} transfers", reports.len());
}

#[test]
fn a_recovery_gives_up_the_effects_of_lost_entries() {
    // Without an archive, each node has all events.
    let (_turn, mut ledger, sent) = (turn(), Ledger::start("cut-recovery", false), Sent::default());
    ledger.under_load(&sent, || {});
    // One partition of the survivor lags, as if its replica had been cut off from here on.
    let before = sent.each_ref().map(|count| count.load(SeqCst));
    ledger.run(&format!("backup --to caught-up --at {}", ledger.cluster.server(2).peer_address()));
    ledger.cluster.take(2).stop();
    let [lagging, kept] = ["node-2/partition-3", "kept"].map(|it| ledger.cluster.folder.join(it));
    let copied = std::process::Command::new("cp").arg("-a").args([&lagging, &kept]).status();
    assert!(copied.is_ok_and(|status| status.success()));
    ledger.cluster.start_node_with(2, ledger.binary(2));
    ledger.under_load(&sent, || await_transfers(&sent));
    ledger.run(&format!(
        "backup --to caught-up-again --at {}",
        ledger.cluster.server(2).peer_address()
    ));
    ledger.cluster.take(2).stop();
    (0..2).for_each(|node| ledger.cluster.take(node).kill());
    fs::remove_dir_all(&lagging).and_then(|()| fs::rename(kept, lagging)).expect("the disk works");

    let survivor = Server::run_until_it_listens(ledger.cluster.node_command(2, ledger.binary(2)));
    let in_place = format!("cluster recover-in-place --yes --at {}", survivor.peer_address());
    let refusal = String::from_utf8(ledger.command(&in_place).output().unwrap().stderr).unwrap();
    assert!(refusal.contains("effects of lost entries") && refusal.contains("t3"), "{refusal}");
    survivor.kill();

    let report = ledger.run("cluster recover --data node-2 --to recovered --yes");
    assert!(report.contains(" SendTransfer of \"t2\": "), "{report}");
    assert!(!report.contains("WARNING") && !report.contains("partition 3: entries"), "{report}");
    ledger.check_books("recovered", before);
}

#[test]
fn a_forced_promotion_gives_up_the_effects_of_lost_entries() {
    let (_turn, mut ledger, sent) = (turn(), Ledger::start("cut-promotion", true), Sent::default());
    let back_up = format!("backup --to @archive --at {}", ledger.cluster.server(0).peer_address());
    let timelines = file_names(&ledger.cluster.folder.join("archive"));
    let lagging = ledger.cluster.folder.join(&format!("archive/{}/3", timelines[0]));
    let objects = || {
        let folders = ["entries", "checkpoints"].map(|name| lagging.join(name));
        Vec::from_iter(folders.iter().flat_map(|it| file_names(it).into_iter().map(|n| it.join(n))))
    };
    let (mut before, mut kept) = ([0; 4], Vec::new());
    ledger.under_load(&sent, || {
        before = sent.each_ref().map(|count| count.load(SeqCst));
        ledger.run(&back_up);
        kept = objects();
        await_transfers(&sent);
        // The site begins with these checkpoints, so the cut needs older ones from the archive.
        ledger.run(&back_up);
    });
    drop(ledger.cluster.take_all());
    // The later uploads of one partition are lost.
    let mut lost = objects().into_iter().filter(|object| !kept.contains(object));
    lost.try_for_each(fs::remove_file).expect("the disk works");

    let follow = ledger.command("serve --data site --listen 127.0.0.1:0 --follow @archive");
    let site = Server::run(follow).until_ready();
    site.stop();
    let report = ledger.run("promote --data site --allow-data-loss");
    assert!(
        report.contains(" SendTransfer of \"t2\": ") && !report.contains("WARNING"),
        "{report}"
    );
    ledger.check_books("site", before);
}

#[test]
fn an_export_during_moves_has_each_tenant_once_with_its_acknowledged_transfers() {
    let (_turn, ledger, sent) = (turn(), Ledger::start("cut-export", false), Sent::default());
    ledger.under_load(&sent, || {
        for round in 0..2 {
            let at = ledger.cluster.server(round).peer_address();
            let all =
                ledger.run(&format!("export --parquet --all-tenants --out {round} --at {at}"));
            assert!(all.contains("rows of 5 tenants"), "{all}");
            let (tenant, before) = (TENANTS[round], sent[round].load(SeqCst));
            ledger.run(&format!("export --tenant {tenant} --out {round}.db --at {at}"));
            let rows =
                rusqlite::Connection::open(ledger.cluster.folder.join(&format!("{round}.db")));
            let sql = "SELECT count(*) FROM sent_transfers";
            let count: i64 = rows.unwrap().query_row(sql, [], |row| row.get(0)).unwrap();
            assert!(count as u64 >= before, "{tenant} has {count} of {before} transfers");
        }
    });
}
