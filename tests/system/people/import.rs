//! Imports: each row takes effect once, whatever happens to the file, the command or the cluster.

mod history;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use onebox_harness::{Process, Signal};
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::add_product_and_location;
use crate::copies::backup::stock;
use crate::setup::client::Request;
use crate::setup::cluster::three_nodes;
use crate::setup::server::{InventoryServer, command, example};
use crate::turn;

/// A user in a folder, with the URL of a node.
struct User {
    folder: PathBuf,
    url: String,
}

impl User {
    fn at(server: &Server, folder: &TestFolder) -> User {
        User { folder: folder.join(""), url: server.url() }
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.join(name), text).unwrap();
    }

    /// `words` can end with `< FILE`.
    fn command(&self, words: &str) -> Command {
        let (words, input) = words.split_once(" < ").unwrap_or((words, "/dev/null"));
        let mut command = command(&[("ONEBOX_URL", &self.url)]);
        command.args(words.split(' ')).current_dir(&self.folder);
        command.stdin(fs::File::open(self.folder.join(input)).unwrap());
        command
    }

    /// Checks the exit code and a part of the output. Returns the standard output.
    #[track_caller]
    fn check(&self, words: &str, code: i32, expected: &str) -> String {
        let output = self.command(words).output().unwrap();
        let text = String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && text.contains(expected), "{words}: {text}");
        String::from_utf8(output.stdout).unwrap()
    }
}

/// Returns a new location, and the words that import changes of its stock.
fn stock_import(server: &Server) -> (i64, String) {
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    (location, format!("import UpdateStock --set location={location} --set product={product}"))
}

#[test]
fn rows_are_mended_in_the_rejected_file_or_in_the_original() {
    let folder = TestFolder::new("import-mend");
    let server = Server::start(&folder.join("data"), &[]);
    let (user, (location, import)) = (User::at(&server, &folder), stock_import(&server));
    let check = |words: &str, code, expected: &str, on_hand| {
        user.check(&format!("{import} {words}"), code, expected);
        assert_eq!(stock(&mut server.connect(), location), on_hand, "{words}");
    };
    user.write("a.csv", "Counted in March\r\n\r\nCHANGE\r\n5\r\nten\r\n-3\r\n-3\r\n");
    check("a.csv --dry-run", 1, "3 valid, 1 rejected", 0);
    check("a.csv", 1, "2 imported, 0 imported earlier, 2 rejected", 2);
    let rejected = fs::read_to_string(folder.join("a.rejected.csv")).unwrap();
    assert!(rejected.contains("\n5,") && rejected.contains("\n7,"), "{rejected}");
    user.write("a.rejected.csv", &rejected.replace("ten", "10"));
    check("a.rejected.csv", 0, "a.csv: 2 imported", 9);
    user.write("a.csv", "change;\n100;\n-3;\n5,0;\n10;\n-3;\n");
    check("a.csv", 1, "--if-unsure continue; nothing was sent", 9);
    check("a.csv --if-unsure continue", 1, "--if-seen continue accepts this", 9);
    check(
        "a.csv --if-unsure continue --if-seen continue",
        0,
        "1 imported, 4 imported earlier",
        109,
    );
    check("a.csv --key change --if-unsure continue --if-seen continue", 1, "without --key", 109);
    check("- --if-unsure continue < a.csv", 1, "--name", 109);
    user.check("imports", 0, "a.csv  5");
    user.check("imports forget a.csv", 0, "forgot 5 rows");
    check("a.csv --if-unsure continue", 0, "5 imported", 218);

    user.write("b", "{\"id\": 1, \"change\": 2}\n");
    check("b --key id", 0, "1 imported", 220);
    user.write("b", "id,change\n1,3\n2,3\n");
    check("b --key id --if-seen continue", 1, "line 2: the row has changed", 223);
    let metrics = server.connect().request(&Request::get("/metrics")).body;
    assert!(
        String::from_utf8_lossy(&metrics).contains("import_rows_total{outcome=\"repeated\"} 4")
    );
}

#[test]
fn each_row_takes_effect_once_despite_ctrl_c_a_kill_and_a_failover() {
    const ROWS: i64 = 6_000;
    let (_turn, folder) = (turn(), TestFolder::new("import-kill-files"));
    let mut cluster = three_nodes("import-kill");
    let leader = cluster.leading();
    let follower = cluster.server((leader + 1) % 3);
    let (user, (location, import)) = (User::at(follower, &folder), stock_import(follower));
    let mut connection = follower.connect();
    user.write("a.csv", &format!("change\n{}", "1\n".repeat(ROWS as usize)));
    let import = format!("{import} a.csv");
    for signal in [Some(Signal::INT), Some(Signal::KILL), None] {
        let before = stock(&mut connection, location).min(ROWS - 1);
        let mut running =
            Process::start(user.command(&import).stdout(Stdio::null()), Signal::KILL).unwrap();
        await_condition("further rows arrive", || stock(&mut connection, location) > before);
        match signal {
            Some(signal) => running.signal(signal).unwrap(),
            None => cluster.take(leader).kill(),
        }
        assert!(running.wait().unwrap().success() || signal.is_some());
    }
    assert_eq!(stock(&mut connection, location), ROWS);
    user.check("imports forget a.csv", 0, "forgot 6,000 rows");
    user.check("imports", 0, "none");
}

#[test]
fn an_import_moves_and_is_restored_with_its_tenant_and_ends_with_an_erasure() {
    let folder = TestFolder::new("import-copies");
    let server = Server::start(&folder.join("data"), &[("ONEBOX_PARTITIONS", "2")]);
    let user = User::at(&server, &folder);
    let create = Request::post("/onebox/v1/tenants", &json!({"name": "acme", "partition": 0}));
    server.connect().succeed(&create);
    let import = "import AddProducts a.csv --tenant acme";
    user.write("a.csv", "sku\nA\nB\n");
    user.check(import, 0, "2 imported,");
    let archive = folder.url("archive");
    user.check(&format!("backup --to {archive}"), 0, "");
    user.check(&format!("replay --from {archive}"), 0, "requests: 2;");
    user.check("tenant move acme --to-partition 1", 0, "");
    user.check("backup --to backup", 0, "");
    user.write("a.csv", "sku\nA\nB\nC\n");
    let longer = format!("{import} --if-seen continue");
    user.check(import, 1, "1 more rows");
    user.check(&longer, 0, "1 imported, 2 imported earlier");
    user.check("tenant erase acme --yes --rows-only", 0, "");
    user.check(import, 1, "was erased");
    user.check("imports --tenant acme", 1, "erased");
    user.check("restore --from backup --data restored", 0, "");
    let restored = Server::start(&folder.join("restored"), &[]);
    User::at(&restored, &folder).check(import, 1, "1 more rows");
    User::at(&restored, &folder).check(&longer, 0, "1 imported, 2 imported earlier");
}

#[test]
fn lines_can_be_inserted_into_a_file_of_calls_and_a_named_stream() {
    let folder = TestFolder::new("import-calls");
    let server = Server::start(&folder.join("data"), &[]);
    let (product, location) = add_product_and_location(&mut server.connect(), "thing");
    let line = |change: &i64| {
        let request = json!({"location": location, "product": product, "change": change});
        format!("UpdateStock {request}\n")
    };
    let (user, file) = (User::at(&server, &folder), "call --file calls --name calls");
    let send = |changes: &[i64], words: &str, code, on_hand| {
        user.write("calls", &String::from_iter(changes.iter().map(line)));
        let output = user.check(words, code, "");
        assert_eq!(stock(&mut server.connect(), location), on_hand, "{changes:?}");
        output
    };
    send(&[1, -5], file, 1, 1);
    let responses = send(&[100, 1, -5], file, 0, 96);
    assert_eq!(send(&[100, 1, -5], file, 0, 96), responses);
    send(&[1, 1], file, 0, 97);
    send(&[-5, 1, 1, 1, 100], "call --stream --name calls < calls", 0, 98);
    user.check("imports forget calls", 0, "forgot 5 rows");
    send(&[1], file, 0, 99);

    // Without a name, a moved line would take effect again.
    user.check("imports forget calls", 0, "forgot 1 row");
    send(&[2], "call --file calls", 1, 99);
    send(&[2], "call --file calls --key k", 1, 99);
    user.check("imports", 0, "none");
}

#[test]
fn a_row_that_is_mended_to_equal_an_imported_row_stays_rejected() {
    let folder = TestFolder::new("import-equal");
    let server = Server::start(&folder.join("data"), &[]);
    let (user, (location, import)) = (User::at(&server, &folder), stock_import(&server));
    user.write("a.csv", "change\n5\nfive\n");
    user.check(&format!("{import} a.csv"), 1, "1 imported,");
    for name in ["a.rejected.csv", "a.rejected-2.csv"] {
        user.write(name, &fs::read_to_string(folder.join(name)).unwrap().replace("five", "5"));
        user.check(&format!("{import} {name}"), 1, "mend it in the original file");
    }
    user.write("a.csv", "change\n5\n5\n");
    user.check(&format!("{import} a.csv"), 0, "1 imported, 1 imported earlier");
    assert_eq!(stock(&mut server.connect(), location), 10);
}

#[test]
fn a_changed_secret_is_not_skipped_silently() {
    let folder = TestFolder::new("import-secrets");
    let auth = || example("auth", &[]);
    let server = Server::serve(auth(), folder.join("data"));
    let user = User::at(&server, &folder);
    let warns = |words: &str, text: &str| {
        user.write("a", text);
        let mut command = auth();
        command.args(words.split(' ')).args(["--name", "users", "--at", &user.url]);
        command.current_dir(&user.folder).stdin(fs::File::open(folder.join("a")).unwrap());
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("does not compare secret fields")
    };
    let line = |password| format!("CreateUser {}\n", json!({"name": "a", "password": password}));
    assert!(!warns("call --file a", &line("first-password")));
    assert!(warns("call --file a", &line("second-password")));
    assert!(warns("call --stream", &line("second-password")));
    assert!(warns("import CreateUser a", "name,password\na,second-password\n"));
}

#[test]
fn an_import_without_stored_options_continues_only_if_the_file_has_all_its_rows() {
    let folder = TestFolder::new("import-without-notes");
    let server = Server::start(&folder.join("data"), &[]);
    let user = User::at(&server, &folder);
    user.write("calls", "AddProducts {\"skus\": [\"A\"]}\n");
    user.check("call --file calls --name products", 0, "");
    let import = "import AddProducts a.csv --name products --if-seen continue";
    user.write("a.csv", "sku\nB\n");
    user.check(import, 1, "could take effect twice");
    user.write("a.csv", "sku\nA\nB\n");
    user.check(import, 0, "1 imported, 1 imported earlier");
}

#[test]
fn a_dry_run_prints_no_secret() {
    let folder = TestFolder::new("import-dry-secrets");
    let wrong_types = "{\"name\":\"bo\",\"password\":987654321}\n\
                       {\"name\":\"cy\",\"password\":[\"987654321\"]}\n";
    let lines = format!("{}\n{wrong_types}", json!({"name": "ann", "password": "x987654321"}));
    for (name, text, options) in [
        ("a.csv", "name,password\nann,x987654321\n", &[][..]),
        ("b.csv", "name\nann\n", &["--set", "password=x987654321"]),
        ("c.jsonl", &lines, &[]),
    ] {
        fs::write(folder.join(name), text).unwrap();
        let mut command = example("auth", &[]);
        command.args(["import", "CreateUser", "--dry-run"]).arg(folder.join(name)).args(options);
        let output = command.output().unwrap();
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(shown.contains(r#""name":"ann""#) && shown.contains("(secret)"), "{shown}");
        assert!(!shown.contains("987654321"), "{shown}");
    }
}

#[test]
fn a_mended_row_without_a_key_warns_about_its_original() {
    let folder = TestFolder::new("import-warning");
    let server = Server::start(&folder.join("data"), &[]);
    let (user, (_, import)) = (User::at(&server, &folder), stock_import(&server));
    user.write("a.csv", "change\n-5\n");
    user.check(&format!("{import} a.csv"), 1, "1 rejected");
    let rejected = fs::read_to_string(folder.join("a.rejected.csv")).unwrap();
    user.write("a.rejected.csv", &rejected.replace(",-5", ",5"));
    user.check(&format!("{import} a.rejected.csv"), 0, "make the same changes in the original");
}

#[test]
fn only_calls_with_the_name_of_an_import_need_a_role() {
    let folder = TestFolder::new("import-role");
    let server =
        Server::start(&folder.join("data"), &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    let user = User::at(&server, &folder);
    let denied = "requires the role import or admin";
    for (role, code, expected) in
        [("clerk", 1, denied), ("import", 0, "1 imported,"), ("admin", 0, "1 imported,")]
    {
        let create = format!("keys create {role} --role {role} --tenant default --at ./data");
        let token = format!("--token {}", user.check(&create, 0, "").trim());
        let mut read = user.command(&format!("call ListReports {{}} {token}"));
        await_condition("the key is valid", || read.output().unwrap().status.success());
        user.write(role, &format!("sku\n{role}\n"));
        user.check(&format!("import AddProducts {role} --if-seen stop {token}"), code, expected);
        let foreign = format!("import AddProducts {role} --if-seen stop --tenant other {token}");
        user.check(&foreign, 1, if role == "clerk" { denied } else { "token" });
        for (form, code) in
            [("--file calls --name b", code), ("--stream", 0), ("--stream --name a", code)]
        {
            let request = json!({"skus": [format!("{role}-{}", form.len())]});
            user.write("calls", &format!("AddProducts {request}\n"));
            user.check(&format!("call {form} {token} < calls"), code, "");
        }
    }
}

#[test]
fn the_survey_names_an_option_that_then_repeats_no_row() {
    let folder = TestFolder::new("import-survey");
    let server = Server::start(&folder.join("data"), &[]);
    let user = User::at(&server, &folder);
    user.write("a.csv", "skus\nA/B\n\"C,D\"\n(2 rows)\n");
    let import = "import AddProducts a.csv --totals skip";
    let split = format!("{import} --list skus=comma");
    let requests = user.check(&format!("{split} --dry-run"), 0, r#"C,D -> ["C","D"]"#);
    assert!(requests.starts_with(r#"{"skus":["A/B"]}"#), "the survey is on stdout: {requests}");
    let warning = "warning: line 3, column \"skus\": \"C,D\" is read as one item";
    user.check(import, 1, warning);
    user.check(&format!("{split} --sheet 1"), 1, "--sheet has no effect");
    user.check("imports", 0, "none");
    user.check(&format!("{import} --if-unsure continue"), 0, warning);
    user.check(&split, 1, "nothing was sent");
}
