//! Runs the commands in the first table of docs/operate/recovery.md, as they are written there.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde_json::json;
use test_harness::{Server, exits_with, succeed};

use crate::capabilities::erasure::Site;
use crate::setup::client::Request;
use crate::setup::server::command;
use crate::turn;

const PAGE: &str = include_str!("../../../docs/operate/recovery.md");

struct Drill {
    site: Site,
    /// Selects the keyring.
    machine: &'static str,
    settings: &'static [(&'static str, &'static str)],
    /// The commands that have not run, by their loss.
    commands: BTreeMap<&'static str, &'static str>,
    /// The values of their capital words.
    words: BTreeMap<&'static str, String>,
}

impl Drill {
    fn new(machine: &'static str, settings: &'static [(&'static str, &'static str)]) -> Drill {
        let row = |line: &'static str| {
            let loss = line.strip_prefix("| [")?.split_once(']')?.0;
            Some((loss, line.split_once("| `")?.1.split_once('`')?.0))
        };
        let commands =
            PAGE.lines().take_while(|line| !line.starts_with("## ")).filter_map(row).collect();
        let words = [("ARCHIVE", "@archive"), ("FILE", "file"), ("SITE", "site"), ("NEW", "new")];
        let words = words.map(|(word, value)| (word, value.to_owned())).into();
        Drill {
            site: Site::new(&format!("procedures-{machine}")),
            machine,
            settings,
            commands,
            words,
        }
    }

    fn command(&self, line: &str) -> Command {
        let words = line.split(' ').map(|word| self.words.get(word).map_or(word, String::as_str));
        let mut command = self.site.command(self.machine, &Vec::from_iter(words).join(" "));
        command.env("ONEBOX_ARCHIVE", format!("file://{}", self.site.path("archive")));
        command
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        exits_with(0, &mut self.command(line))
    }

    #[track_caller]
    fn mend(&mut self, loss: &str, flags: &str) -> String {
        let line = self.commands.remove(loss).expect(loss);
        self.run(format!("{line} {flags}").trim())
    }

    fn node(&self, data: &str, peer: Option<&Server>) -> Server {
        Server::run(self.serve(data, peer))
    }

    fn serve(&self, data: &str, peer: Option<&Server>) -> Command {
        let mut command = self.command(&format!(
            "serve --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --data {data}"
        ));
        command
            .envs(self.settings.iter().copied())
            .envs([("ONEBOX_HOST", data), ("ONEBOX_HEARTBEAT_MS", "100")]);
        command.envs(peer.map(|it| ("ONEBOX_PEERS", it.peer_address().to_string())));
        command
    }

    /// Checks the last product of a new directory. Removes it, and takes back the fence.
    #[track_caller]
    fn check(&self, data: &str, has_late: bool) {
        let products = products(&self.site.serve(self.machine, &format!("--data {data}")));
        assert!(products.contains("early") && products.contains("late") == has_late, "{products}");
        let script = format!("rm -rf {data} archive/*/*/fence");
        succeed(Command::new("sh").args(["-c", &script]).current_dir(self.site.path("")));
    }
}

/// Returns the position of the write.
fn add(node: &Server, sku: &str) -> String {
    let reply = node.connect().request(
        &Request::post("/v1/products", &json!({ "skus": [sku] })).with("Onebox-Timeout", "60s"),
    );
    assert_eq!(reply.status, 200, "{reply}");
    reply.header("onebox-position").unwrap().to_owned()
}

fn products(node: &Server) -> String {
    node.connect().succeed(&Request::get("/v1/products")).to_string()
}

fn follow_the_table(mut drill: Drill) {
    let _turn = turn();
    let a = drill.node("a", None);
    a.create_cluster(command(&[]));
    a.await_line("serving ");
    let [b, c] = ["b", "c"].map(|data| drill.node(data, Some(&a)));

    drill.words.extend([("MOMENT", add(&a, "early")), ("SURVIVOR", a.peer_address().to_string())]);
    drill.run("cluster wait --voters 3 --at SURVIVOR");
    fs::rename(drill.site.path("archive"), drill.site.path("lost")).unwrap();
    drill.mend("the archive", "");
    drill.run("backup --to caught-up --at c");
    c.stop();
    add(&a, "late");
    drill.run("backup --to ARCHIVE --at SURVIVOR");
    drill.run("backup --to FILE --at SURVIVOR");
    drill.site.serve(drill.machine, "--data site --follow @archive").stop();
    drop([a, b]);

    drill.words.insert("STOPPED", "c".to_owned());
    for source in ["--data SITE", "--backup FILE"] {
        drill.run(&format!(
            "cluster recover --data STOPPED {source} --to NEW --without-archive --yes"
        ));
        drill.check("new", true);
    }
    drill.run("restore --from ARCHIVE --verify-only");
    for (loss, flags, data, has_late) in [
        ("the same, if that command refuses", "--yes", "new", true),
        ("all nodes", "", "new", true),
        ("all nodes and the archive", "", "new", true),
        ("the primary site", "", "site", true),
        ("the correct data, by wrong writes", "", "new", false),
        ("the correct log time", "--data a --yes", "new", true),
    ] {
        drill.mend(loss, flags);
        drill.check(data, has_late);
    }

    let c = drill.node("c", None);
    c.await_line("serving ");
    drill.words.insert("SURVIVOR", c.peer_address().to_string());
    let report = drill.mend("the majority of a partition", "--yes --skip-entries 1000");
    assert!(report.contains("from the archive") && products(&c).contains("late"), "{report}");
    drill.run("resume --at SURVIVOR");
    add(&c, "afterwards");
    drill.run("backup --to ARCHIVE --at SURVIVOR");
    drill.run("archive verify");
    c.kill();
    let (code, log) = Server::launch(drill.serve("a", None)).exit();
    assert!(code == Some(1) && log.contains("recovered without this node"), "{log}");
    assert_eq!(drill.commands, BTreeMap::new(), "each command of the table runs");
}

#[test]
fn the_commands_of_the_manual_mend_a_cluster_with_one_partition() {
    follow_the_table(Drill::new("plain", &[]));
}

#[test]
fn the_commands_of_the_manual_mend_an_encrypted_cluster_with_placed_partitions() {
    follow_the_table(Drill::new("a", &[("ONEBOX_PARTITIONS", "2"), ("ONEBOX_REPLICAS", "3")]));
}
