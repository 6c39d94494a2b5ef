//! An import notices other options, other files and other names, and repeats no row.

use std::process::Stdio;

use onebox_harness::{Process, Signal};
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use super::{User, stock_import};
use crate::copies::backup::stock;
use crate::setup::client::Request;
use crate::setup::server::{InventoryServer, example};

/// A node in which each row changes one stock.
struct Store {
    server: Server,
    user: User,
    location: i64,
    import: String,
    _folder: TestFolder,
}

impl Store {
    fn new(name: &str) -> Store {
        let folder = TestFolder::new(name);
        let server = Server::start(&folder.join("data"), &[]);
        let (location, import) = stock_import(&server);
        Store { user: User::at(&server, &folder), server, location, import, _folder: folder }
    }

    fn stock(&self) -> i64 {
        stock(&mut self.server.connect(), self.location)
    }

    #[track_caller]
    fn check(&self, words: &str, code: i32, expected: &str, on_hand: i64) {
        self.user.check(&format!("{} {words}", self.import), code, expected);
        assert_eq!(self.stock(), on_hand, "{words}");
    }
}

#[test]
fn changed_options_stop_a_run_and_then_apply_only_to_the_other_rows() {
    let store = Store::new("import-options");
    store.user.write("a.csv", "change\n10\n10\n12.5\n");
    store.check("a.csv --if-unsure continue", 1, "2 imported", 20);
    store.check("a.csv --scale change=2", 1, "read without --scale change=2", 20);
    store.check("a.rejected.csv --scale change=2 --if-seen stop", 1, "options have changed", 20);
    store.user.write("a.csv", "change\n10\n10\n12.5\n13.5\n");
    store.check("a.csv --scale change=2", 1, "match no row now", 20);
    store.user.write("a.csv", "change\n12.5\n10\n10\n10\n");
    store.check("a.csv --scale change=2 --if-seen continue", 0, "2 imported, 2 imported", 2_270);
    store.check("a.rejected.csv --scale change=2", 1, "an equal one took effect", 2_270);
    for options in
        [" --if-unsure continue", " --scale change=2", " --scale change=3 --if-seen continue"]
    {
        store.check(&format!("a.csv{options}"), 0, "0 imported, 4 imported earlier", 2_270);
    }
    store.user.write("a.csv", "count\n10\n");
    store.check("a.csv --map count=change --scale count=1", 1, "match no row now", 2_270);
    store.user.check("imports forget a.csv", 0, "forgot 4 rows");
    store.check("a.csv --map count=change --if-seen stop", 0, "1 imported", 2_280);
}

#[test]
fn a_new_row_that_equals_an_old_one_in_another_reading_stops_the_run() {
    let store = Store::new("import-shared-mark");
    store.user.write("a.csv", "change\n100\n");
    store.check("a.csv", 0, "1 imported", 100);
    store.user.write("a.csv", "change\n100\n2\n");
    store.check("a.csv --scale change=2 --if-seen continue", 0, "1 imported,", 300);
    for (rows, lines) in [("100\n2\n1", [2, 4]), ("1\n2\n100", [4, 2])] {
        store.user.write("a.csv", &format!("change\n{rows}\n"));
        let doubt = format!("line {} with former options equals line {}", lines[0], lines[1]);
        store.check("a.csv --scale change=2", 1, &doubt, 300);
    }
}

#[test]
fn a_mended_row_that_proves_another_decimal_mark_repeats_no_other_row() {
    let store = Store::new("import-detected");
    store.user.write("a.csv", "change;\n2.000;\n-9000,0;\n");
    store.check("a.csv --scale change=0", 1, "1 imported", 2_000);
    store.user.write("a.csv", "change;\n2.000;\n-9.0;\n");
    store.check("a.csv --scale change=0", 1, "read with --decimal comma", 2_000);
}

#[test]
fn another_file_under_an_old_name_and_a_renamed_copy_are_noticed() {
    let store = Store::new("import-names");
    store.user.write("a.csv", "change\n1\n2\n");
    store.check("a.csv --if-seen stop", 0, "2 imported", 3);
    store.check("a.csv --if-seen stop", 0, "give it another --name", 3);
    store.user.write("a.csv", "change\n1\n2\n4\n");
    store.check("a.csv --if-seen stop", 1, "1 more rows", 3);
    store.user.write("a.csv", "change\n1\n4\n");
    store.check("a.csv --if-seen stop", 1, "lacks 1 of the imported rows, and repeats 1", 3);
    store.check("a.csv", 1, "this is another file", 3);
    store.check("a.csv --if-seen continue", 0, "warning: this is another file", 7);
    store.check("a.csv --name copy", 1, "--name \"a.csv\"", 7);
    store.check("a.csv --name b --scale change=2 --if-seen stop", 1, "--name \"a.csv\"", 7);

    store.user.write("keyed", "id,change\n1,10\n2,x\n");
    store.check("keyed --key id --if-seen stop", 1, "1 imported", 17);
    store.user.write("mended", "id,change\n2,20\n1,10\n");
    store.check("mended --key id --if-seen stop", 1, "--name \"keyed\"", 17);
    store.check("mended --key id --if-seen stop --name keyed", 0, "1 imported,", 37);
    store.user.write("products", "id,sku\n1,a\n2,b\n");
    store.user.check("import AddProducts products --key id --if-seen stop", 0, "2 imported");
}

#[test]
fn a_copy_is_noticed_with_another_key_and_other_options() {
    let store = Store::new("import-copy-options");
    store.user.write("a", "id,change\n1,1\n2,2\n");
    store.check("a --ignore id --scale change=1", 0, "2 imported", 30);
    for options in ["--key id", "--ignore id", "--ignore change --map id=change"] {
        store.check(&format!("a --name copy {options}"), 1, "--name \"a\"", 30);
    }
    for constants in ["", " --set location=98 --set product=99"] {
        let copy = format!("import UpdateStock a --name copy --ignore id{constants}");
        store.user.check(&copy, 1, "--name \"a\"");
    }

    store.user.write("b", "id,change\n3,5\n4,7\n");
    store.check("b --key id", 0, "2 imported", 42);
    for options in ["--ignore id", "--ignore id --key change"] {
        store.check(&format!("b --name copy {options}"), 1, "--name \"b\"", 42);
    }
    store.check("b --name copy --ignore id --if-seen continue", 0, "2 imported", 54);
}

#[test]
fn the_original_of_mended_rows_is_not_another_file() {
    let store = Store::new("import-unmended");
    store.user.write("a.csv", "change\n5\nten\n");
    store.check("a.csv", 1, "1 imported", 5);
    let rejected = std::fs::read_to_string(store.user.folder.join("a.rejected.csv")).unwrap();
    store.user.write("a.rejected.csv", &rejected.replace("ten", "10"));
    store.check("a.rejected.csv", 0, "1 imported", 15);
    store.check("a.csv", 1, "mend them in this file as well", 15);
    store.user.write("a.csv", "change\n1\n2\n");
    store.check("a.csv --if-seen stop", 1, "this is another file", 15);
}

#[test]
fn files_with_keys_can_have_other_columns_under_one_name() {
    let store = Store::new("import-columns");
    store.user.write("a.csv", "id,change\n1,1\n2,2\n");
    store.check("a.csv --key id", 0, "2 imported", 3);
    store.user.write("a.csv", "id,change,remark\n2,2,x\n3,4,y\n");
    store.check(
        "a.csv --key id --ignore remark --if-seen continue",
        0,
        "1 imported, 1 imported earlier",
        7,
    );
}

#[test]
fn files_without_keys_can_gain_columns_under_one_name() {
    let store = Store::new("import-wider");
    store.user.write("a.csv", "change\n1\n2\n");
    store.check("a.csv", 0, "2 imported", 3);
    store.user.write("a.csv", "change,net\n2,20\n4,40\n");
    store.check("a.csv --ignore change --map net=change", 1, "took effect with other values", 3);
    store.check("a.csv --ignore net --if-seen continue", 0, "warning: this is another file", 7);

    let scaled = "a.csv --ignore net --scale change=1";
    store.user.write("a.csv", "change,net\n1.5,0\n2.5,0\n");
    store.check(scaled, 1, "match no row now", 7);
    store.check(&format!("{scaled} --if-seen continue"), 0, "2 imported", 47);
    store.user.write("a.csv", "change,net\n3.5,0\n4.5,0\n");
    store.check(scaled, 1, "this is another file", 47);
    store.check(&format!("{scaled} --if-seen continue"), 0, "warning: this is another file", 127);
}

/// The first run leaves the marks and the reading that release 0.3.0 left for the joined file.
#[test]
fn rows_that_took_effect_under_the_wrong_header_are_not_repeated() {
    let store = Store::new("import-joined");
    store.user.write("a.csv", "change,net\n1,10\n20,2\n");
    store.check("a.csv --ignore net", 0, "2 imported", 21);
    store.user.write("a.csv", "change,net\n1,10\nnet,change\n20,2\n40,4\n");
    store.check("a.csv --ignore net", 1, "add --headers each", 21);
    let each = "a.csv --ignore net --headers each";
    store.check(each, 1, "first line 4, took effect with other values", 21);
    let summary = "1 imported, 2 imported earlier, 0 rejected, 1 skipped";
    store.check(&format!("{each} --if-seen continue"), 0, summary, 25);
    store.check(each, 0, "0 imported, 3 imported earlier", 25);
}

/// The first run leaves the marks and the reading of a run of release 0.4.0 without the flag.
#[test]
fn an_import_continues_only_in_the_encoding_of_its_marks() {
    let store = Store::new("import-encoding");
    let user = &store.user;
    let write = |bytes: &[u8]| std::fs::write(user.folder.join("a.csv"), bytes).unwrap();
    let import = "import AddProducts a.csv";
    write(b"sku\nA\ncr\xe8me\n");
    user.check(&format!("{import} --encoding windows-1252"), 0, "2 imported");
    write(b"sku\nA\ncr\xe8me\nB\n");
    let error = "a.csv: line 3 is not UTF-8; save the file as UTF-8, or name its encoding with \
                 --encoding";
    user.check(import, 1, error);
    user.check(&format!("{import} --encoding windows-1250"), 1, "with --encoding windows-1252");
    let accepted = format!("{import} --if-seen continue");
    user.check(&format!("{accepted} --encoding latin1"), 0, "1 imported, 2 imported earlier");
    user.write("a.csv", "sku\nA\ncrème\nB\nC\n");
    user.check(&accepted, 0, "1 imported, 3 imported earlier");
}

#[test]
fn a_row_that_took_effect_is_not_rejected_when_no_row_is_valid() {
    let store = Store::new("import-invalid");
    store.user.write("a.csv", "change\n1.5\n2.5\nx\n");
    store.check("a.csv --scale change=0", 1, "0 imported earlier, 3 rejected", 0);
    store.check("a.csv --scale change=1", 1, "2 imported", 40);
    store.check("a.csv --scale change=0", 1, "0 imported, 2 imported earlier, 1 rejected", 40);
}

#[test]
fn a_run_with_other_options_stops_the_run_before_it() {
    const ROWS: i64 = 1_000;
    let store = Store::new("import-concurrent");
    store.user.write("a.csv", &format!("change\n{}", "1\n".repeat(ROWS as usize)));
    let mut command = store.user.command(&format!("{} a.csv", store.import));
    let mut first = Process::start(command.stdout(Stdio::null()), Signal::KILL).unwrap();
    await_condition("rows arrive", || store.stock() > 0);
    first.signal(Signal::STOP).unwrap();
    let second = format!("{} a.csv --scale change=4 --if-seen continue", store.import);
    await_condition("the second run ends", || {
        store.user.command(&second).output().unwrap().status.success()
    });
    first.signal(Signal::CONT).unwrap();
    first.wait().unwrap();
    assert_eq!(store.stock() / 10_000 + store.stock() % 10_000, ROWS);
}

/// A named stream marks its calls as release 0.2.0 marked rows, and leaves no notes.
#[test]
fn an_import_without_notes_continues_only_with_all_of_its_rows() {
    let store = Store::new("import-released");
    let product = store.import.rsplit('=').next().unwrap();
    let request = json!({"location": store.location, "product": product, "change": 12});
    store.user.write("calls", &format!("UpdateStock {request}\n"));
    store.user.check("call --stream --name a.csv < calls", 0, "");
    store.user.write("a.csv", "change\n7\n3\n");
    for options in ["", " --if-seen continue"] {
        store.check(&format!("a.csv{options}"), 1, "with `import` of release 0.4.0", 12);
    }
    store.user.write("a.csv", "change\n12\n3\n");
    store.check("a.csv --scale change=2 --if-seen continue", 1, "of release 0.4.0", 12);
    store.check("a.csv --name copy", 1, "--name \"a.csv\"", 12);
    store.user.check("call --stream --name a.csv < calls", 0, "\"repeated\":true");
    store.check("a.csv", 0, "1 imported, 1 imported earlier", 15);
}

#[test]
fn the_notes_have_no_value_and_no_hash_of_a_secret() {
    let folder = TestFolder::new("import-notes");
    let auth = || example("auth", &[]);
    let server = Server::serve(auth(), folder.join("data"));
    let user = User::at(&server, &folder);
    user.write("a", "name\nann\n");
    let words = ["import", "CreateUser", "a", "--set", "password=open-sesame-1", "--at", &user.url];
    assert!(auth().args(words).current_dir(&user.folder).status().unwrap().success());
    let inspect = Request::post("/onebox/v1/admin/inspect-import", &json!({"name": "a"}));
    let state = server.connect().succeed(&inspect);
    let notes = state["notes"].as_str().unwrap();
    assert!(notes.contains(r#"["--set","password"]"#) && !notes.contains("sesame"), "{notes}");
    assert!(notes.contains(r#""constants":null"#) && notes.contains(r#""digest":null"#), "{notes}");
}

#[test]
fn a_copy_is_noticed_with_more_or_fewer_columns() {
    let store = Store::new("import-columns");
    let check = |file: &str, text: &str, code, expected| {
        store.user.write(file, text);
        store.user.check(&format!("import AddLocations {file} --if-seen stop"), code, expected);
    };
    let parent = store.location;
    check("names", "name\nA\nB\n", 0, "2 imported");
    check("other", "name\nA2\nB2\n", 0, "2 imported");
    let with_parent =
        |names: [&str; 2]| format!("name,parent\n{},{parent}\n{},{parent}\n", names[0], names[1]);
    check("wider", &with_parent(["B", "A"]), 1, "--name \"names\"");
    check("wide", &with_parent(["C", "D"]), 0, "2 imported");
    check("narrower", "name\nC\nD\n", 1, "--name \"wide\"");
}
