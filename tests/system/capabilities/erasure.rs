//! Encryption, the rotation of master keys, and the erasure of a tenant from all copies of its data.

use std::fs;
use std::path::Path;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, try_run};

use crate::copies::backup::shown;
use crate::setup::client::{Reply, Request};
use crate::setup::server::command;
use crate::turn;

const OLD_KEY: &str = "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=";
const NEW_KEY: &str = "bmV3IG5ldyBuZXcgbmV3IG5ldyBuZXcgbmV3IG5ldyA=";

/// Machines with a keyring each, and one archive. The machine `plain` has no keyring.
pub(crate) struct Site(TestFolder);

impl Site {
    pub(crate) fn new(name: &str) -> Site {
        let site = Site(TestFolder::new(name));
        fs::write(site.path("master"), OLD_KEY).unwrap();
        site.run("a", "keyring create").unwrap();
        site
    }

    pub(crate) fn path(&self, name: &str) -> String {
        shown(&self.0.join(name))
    }

    pub(crate) fn copy_keyring(&self, from: &str, to: &str) {
        fs::create_dir_all(self.path(&format!("keys-{to}"))).unwrap();
        let [from, to] = [from, to].map(|it| self.path(&format!("keys-{it}/inventory.keyring")));
        fs::copy(from, to).unwrap();
    }

    pub(crate) fn command(&self, machine: &str, line: &str) -> std::process::Command {
        let mut command = command(&[("ONEBOX_ARCHIVE_INTERVAL_MS", "50")]);
        if machine != "plain" {
            command.env("ONEBOX_KEYRING", format!("keys-{machine}"));
            command.env(
                "ONEBOX_MASTER_KEY",
                if machine == "b" { "command:cat master" } else { "file:master" },
            );
        }
        let url = format!("file://{}", self.path("archive"));
        if line.contains("--peer-listen") {
            command.env("ONEBOX_ARCHIVE", &url);
        }
        command
            .current_dir(self.path(""))
            .args(line.split(' ').map(|word| word.replace("@archive", &url)));
        command
    }

    pub(crate) fn run(&self, machine: &str, line: &str) -> Result<String, String> {
        try_run(&mut self.command(machine, line)).map_err(|it| it.stderr)
    }

    #[track_caller]
    pub(crate) fn check_failure(&self, machine: &str, line: &str, expected: &str) {
        let error = self.run(machine, line).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }

    pub(crate) fn serve(&self, machine: &str, flags: &str) -> Server {
        let line = format!("serve --listen 127.0.0.1:0 {flags}");
        Server::run(self.command(machine, &line)).until_ready()
    }

    pub(crate) fn join(&self, machine: &str, peer: &Server) -> Server {
        let peer = peer.peer_address();
        self.serve(machine, &format!("--data {machine} --peer-listen 127.0.0.1:0 --peers {peer}"))
    }
}

fn secrets(tenant: &str) -> impl Iterator<Item = String> {
    let mut random = fastrand::Rng::with_seed(tenant.len() as u64);
    (0..100).map(move |_| (0..16).map(|_| random.alphanumeric()).collect())
}

fn create(server: &Server, tenant: &str) -> Reply {
    server.connect().request(&Request::post("/onebox/v1/tenants", &json!({ "name": tenant })))
}

fn add(tenant: &str, sku: &str) -> Request {
    Request::post("/v1/products", &json!({ "skus": [sku] })).with("Onebox-Tenant", tenant)
}

/// Writes the secrets into requests, events, rows, row keys, idempotency keys and samples.
fn plant(server: &Server, tenant: &str) {
    assert!(create(server, tenant).status < 300);
    let mut connection = server.connect();
    secrets(tenant)
        .for_each(|secret| drop(connection.succeed(&add(tenant, &secret).keyed(secret))));
    check_products(server, tenant);
}

fn check_products(server: &Server, tenant: &str) {
    let mut connection = server.connect();
    for secret in secrets(tenant) {
        assert_eq!(connection.request(&add(tenant, &secret)).code(), "ALREADY_EXISTS");
    }
}

fn check_erased(server: &Server) {
    let events = Request::get("/onebox/v1/events").with("Onebox-Tenant", "acme");
    let [write, read] = [add("acme", "new"), events].map(|it| server.connect().request(&it));
    for reply in [write, read, create(server, "acme")] {
        assert!(String::from_utf8_lossy(&reply.body).contains("was erased"), "{reply}");
    }
}

/// Returns the number of a tenant's secrets in a text.
fn count(text: &str, tenant: &str) -> usize {
    secrets(tenant).filter(|secret| text.contains(secret)).count()
}

/// Returns the content of all files below a path, without the sectors of zeros.
pub(crate) fn all_files(path: &Path) -> String {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.map(|entry| all_files(&entry.unwrap().path())).collect();
    }
    let bytes = fs::read(path).unwrap_or_default();
    bytes.chunks(4096).filter(|it| **it != [0; 4096]).map(String::from_utf8_lossy).collect()
}

#[test]
fn an_erased_tenant_is_unreadable_in_all_nodes_backups_and_the_archive() {
    let (_turn, site) = (turn(), Site::new("erasure"));
    ["b", "c", "site", "stale"].iter().for_each(|machine| site.copy_keyring("a", machine));
    let a = Server::run(
        site.command("a", "serve --listen 127.0.0.1:0 --data a --peer-listen 127.0.0.1:0"),
    );
    a.create_cluster(command(&[]));
    let [b, c] = ["b", "c"].map(|machine| site.join(machine, &a));
    [&b, &c].iter().for_each(|node| node.await_voter());
    ["acme", "globex"].iter().for_each(|tenant| plant(&a, tenant));
    b.connect().succeed(&Request::get("/onebox/v1/events").with("Onebox-Tenant", "acme"));
    let before = a.connect().request(&add("acme", "last"));
    site.check_failure("plain", "backup --at a --to plain.backup", "needs the keyring");
    site.run("a", "backup --at a --to old.backup").unwrap();
    site.run("a", "backup --at a --to @archive").unwrap();
    let second_site = site.serve("site", "--data site --follow @archive");

    site.check_failure("a", "tenant erase acme --at a", "nothing was erased");
    site.check_failure("a", "tenant erase acne --at a --yes", "there is no tenant");
    c.kill();
    site.check_failure("a", "tenant erase acme --at a --yes --timeout 0", "no receipt yet");
    let c = site.join("c", &a);
    let receipt = site.run("a", "tenant erase acme --at a --yes").unwrap();
    assert_eq!(receipt.matches("confirmed by node").count(), 3, "{receipt}");
    second_site.await_line("destroyed the keys");
    check_receipt(&site, &receipt);
    [&a, &b, &c].into_iter().for_each(check_erased);
    check_products(&b, "globex");

    // Only a keyring from before the erasure decrypts the requests.
    for (machine, expected) in [("a", 0), ("b", 0), ("c", 0), ("site", 0), ("stale", 100)] {
        let log = site.run(machine, "log --at a").unwrap();
        assert_eq!((count(&log, "acme"), count(&log, "globex")), (expected, 100), "{machine}");
    }
    site.run("a", "backup --at a --to @archive").unwrap();
    let verified = site.run("a", "archive verify --from @archive").unwrap();
    site.run("a", "replay --from @archive").unwrap();
    let logs: String = [a, b, c, second_site].map(|node| node.log()).concat();

    let position = before.header("onebox-position").unwrap();
    for (data, from) in
        [("d", "old.backup".to_owned()), ("e", format!("@archive --until {position}"))]
    {
        site.run("a", &format!("restore --data {data} --from {from}")).unwrap();
        let restored = site.serve("a", &format!("--data {data}"));
        check_erased(&restored);
        check_products(&restored, "globex");
    }
    let files = all_files(&site.0.join("")) + &logs;
    assert_eq!((count(&files, "acme"), count(&files, "globex")), (0, 0));
    eprintln!("{receipt}{verified}found 0 of 100 strings in all files");
}

pub(super) fn check_receipt(site: &Site, receipt: &str) {
    let shown = site.run("c", "keyring show").unwrap();
    let key = shown.lines().find_map(|line| line.strip_prefix("public key: ")).unwrap();
    let verify = format!("keyring verify receipt --public-key {key}");
    fs::write(site.path("receipt"), receipt).unwrap();
    site.run("plain", &verify).unwrap();
    fs::write(site.path("receipt"), receipt.replace("acme", "globex")).unwrap();
    site.check_failure("plain", &verify, "was changed");
}

#[test]
fn a_node_rotates_its_master_key_while_it_runs_and_rebuilds_after_an_erasure() {
    let (_turn, site) = (turn(), Site::new("rotation"));
    site.check_failure("a", "keyring create", "it exists");
    site.copy_keyring("a", "stale");
    let server = site.serve("a", "--data a");
    ["acme", "globex"].iter().for_each(|tenant| plant(&server, tenant));
    fs::write(site.path("master"), format!("{NEW_KEY}\n{OLD_KEY}\n")).unwrap();
    site.run("a", "keyring rotate").unwrap();
    fs::write(site.path("master"), NEW_KEY).unwrap();
    site.run("a", "tenant erase acme --at a --yes").unwrap();
    server.stop();

    let serve = "serve --listen 127.0.0.1:0 --data a";
    site.run("other", "keyring create").unwrap();
    site.check_failure("stale", serve, "no key from master_key fits");
    site.check_failure("other", serve, "needs the keyring");
    site.check_failure("plain", serve, "set keyring and master_key");
    for _ in ["with the checkpoint", "from the log"] {
        let server = site.serve("a", "--data a");
        check_erased(&server);
        check_products(&server, "globex");
        server.stop();
        fs::remove_file(site.path("a/checkpoint.redb")).unwrap();
    }
}

#[test]
fn without_encryption_the_files_keep_the_data_of_a_deleted_tenant() {
    let (_turn, site) = (turn(), Site::new("rows-only"));
    let server = site.serve("plain", "--data a");
    plant(&server, "acme");
    site.check_failure("plain", "tenant erase acme --at a --yes", "--rows-only");
    site.check_failure("plain", "tenant erase default --at a --yes", "cannot be erased");
    site.run("plain", "tenant erase acme --at a --yes --rows-only").unwrap();
    check_erased(&server);
    assert_eq!(count(&all_files(&site.0.join("a")), "acme"), 100);
}

#[test]
fn no_route_serves_an_erased_tenant() {
    let (_turn, site) = (turn(), Site::new("erased-routes"));
    let server = site.serve("a", "--data a");
    let record = || Request::post("/onebox/v1/admin/recording", &json!({}));
    server.connect().succeed(&record());
    plant(&server, "acme");
    let write = server.connect().request(&add("acme", &secrets("acme").next().unwrap()).keyed("k"));
    let index = server.connect().succeed(&Request::get("/"));
    let methods = index["methods"].as_array().unwrap().iter().map(|method| &method["routes"]);
    let routes = methods.chain([&index["platform"]]).flat_map(|routes| routes.as_array().unwrap());
    let mut paths = Vec::from_iter(routes.filter_map(|it| it.as_str()?.strip_prefix("GET ")));
    let reads = ["changes", "rows?table=products", "timers", "batch", "move?tenant=acme"];
    let reads = reads.map(|read| format!("/onebox/v1/admin/{read}"));
    paths.extend(reads.iter().map(String::as_str));
    let get = |path: &str| {
        let path = path.replace("{id}", crate::api::headers::request_id(&write));
        let path = path.split('/').map(|it| if it.starts_with('{') { "0" } else { it });
        let request = Request::get(Vec::from_iter(path).join("/")).with("Onebox-Tenant", "acme");
        server.connect().request(&request).to_string()
    };
    await_condition("the changes are recorded", || count(&get(&reads[0]), "acme") > 0);
    assert!(paths.iter().filter(|path| count(&get(path), "acme") > 0).count() >= 3);

    site.run("a", "tenant erase acme --at a --yes").unwrap();
    server.connect().succeed(&record());
    for path in paths {
        let reply = get(path);
        assert_eq!(count(&reply, "acme"), 0, "{path}: {reply}");
        let is_of_tenant = path.starts_with("/v1/") || reads.iter().any(|read| read == path);
        assert!(!is_of_tenant || reply.contains("was erased"), "{path}: {reply}");
    }
}

#[test]
fn an_erasure_after_a_restore_spares_the_tenants_of_other_timelines() {
    let (_turn, site) = (turn(), Site::new("lost-ids"));
    let add_tenant = |server: Server, name: &str| {
        assert!(create(&server, name).status < 300);
        server.connect().succeed(&add(name, "GPU"));
        server.stop();
    };
    let original = site.serve("a", "--data original");
    original.connect().succeed(&add("default", "GPU"));
    site.run("a", "backup --at original --to early.backup").unwrap();
    add_tenant(original, "original");
    for name in ["sibling", "acme"] {
        site.run("a", &format!("restore --data {name} --from early.backup")).unwrap();
        add_tenant(site.serve("a", &format!("--data {name}")), name);
    }
    let server = site.serve("a", "--data acme");
    site.copy_keyring("a", "stale");
    site.check_failure("a", "tenant erase acme --at acme --yes", "this cluster is a copy");
    site.run("a", "resume --at acme").unwrap();
    let receipt = site.run("a", "tenant erase acme --at acme --yes").unwrap();
    assert!(receipt.contains("not covered"), "{receipt}");
    server.stop();

    for name in ["original", "sibling"] {
        let server = site.serve("stale", &format!("--data {name}"));
        site.run("stale", &format!("backup --at {name} --to {name}.backup")).unwrap();
        server.stop();
        site.run("a", &format!("restore --data new-{name} --from {name}.backup")).unwrap();
        let restored = site.serve("a", &format!("--data new-{name}"));
        assert_eq!(restored.connect().request(&add(name, "GPU")).code(), "ALREADY_EXISTS");
        restored.stop();
    }
}
