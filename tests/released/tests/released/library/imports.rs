//! Files of calls and imports, before and after the activation of the newest format.

use crate::activation::{Format, select_format};
use crate::library::unpack;
use crate::release::E124071;
use crate::strict_reader::StrictReader;

#[test]
fn a_file_of_calls_keeps_its_lines_through_the_activation() {
    let machine = unpack("plain");
    let node = machine.serve("serve");
    let send = |verb: &str, name: &str, text: &str| {
        std::fs::write(machine.path(name), text).unwrap();
        machine.try_run(&format!("{verb} {name} --tenant acme --at {}", node.client().address))
    };
    let import = || send("import AddBook", "books.csv", "ISBN,Pages\n900,1\n");
    assert!(import().unwrap_err().contains("run `cluster format activate`"));

    // The service refuses each of these lines if it executes a second time.
    let add = |isbn| format!("AddBook {{\"isbn\": \"{isbn}\", \"pages\": 1}}\n");
    let calls = add(901) + "Lend {\"book\": 2, \"member\": \"second\"}\n";
    send("call --key line --file", "with-the-keys-of-the-release", &add(901)).unwrap();
    assert!(
        send("call --file", "calls", &calls).unwrap_err().contains("line 2: the service refused")
    );
    send("call --file", "other", "GiveBack {\"book\": 2}").unwrap();
    let responses = send("call --file", "calls", &calls).unwrap();
    StrictReader::of(E124071).check_node(&machine, "", "data");

    select_format(&machine, "data", Format::Activated);
    assert_eq!(send("call --file", "calls", &calls).unwrap(), responses);
    assert_eq!(send("call --name calls --file", "calls", &calls).unwrap(), responses);
    send("call --name calls --file", "calls", &(add(902) + &calls)).unwrap();
    assert!(import().unwrap().contains("1 imported"));

    // Edition 2026 only warns of an ignored flag, an ambiguous cell, and another file.
    let other = |verb: &str| send(verb, "books.csv", "ISBN,Pages\n903,12.00\n");
    assert!(other("import AddBook --if-unsure stop").unwrap_err().contains("nothing was sent"));
    assert!(other("import AddBook --sheet 1").unwrap().contains("1 imported, 0"));
}
