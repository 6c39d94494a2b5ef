//! The copy that a node keeps of a data directory in an older format.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::activation::{Format, select_format};
use crate::machine::Machine;
use crate::release::{A8F1F152, E124071, F01E182C, R226E0D70};
use crate::strict_reader::StrictReader;

/// Returns the files of the log, the history and the checkpoints, by their paths below `data`.
fn files(data: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let (mut files, mut folders) = (BTreeMap::new(), vec![data.to_owned()]);
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()) {
            let is_of_log = folder.ends_with("log") || folder.ends_with("history");
            if path.is_dir() {
                folders.push(path);
            } else if is_of_log || path.ends_with("checkpoint.redb") || path.ends_with("node") {
                files.insert(path.strip_prefix(data).unwrap().to_owned(), fs::read(&path).unwrap());
            }
        }
    }
    files
}

fn older_nodes() -> [Machine; 3] {
    [
        Machine::open(E124071, "library", "partitions"),
        Machine::open(A8F1F152, "payments", "encrypted"),
        Machine::open(R226E0D70, "club", "sealed"),
    ]
}

#[test]
fn a_node_converts_older_data_and_keeps_the_original() {
    for machine in older_nodes() {
        let original = files(&machine.path("data"));
        let copy = machine.path(&format!("data/format-{}", machine.release.format));
        // The remains of starts that were killed during the copy, and right after it.
        for folder in [copy.with_added_extension("new"), copy.clone()] {
            fs::create_dir_all(folder.join("log")).unwrap();
            fs::write(folder.join("log/outdated"), "").unwrap();
        }
        for _ in 0..2 {
            let node = machine.serve("serve");
            select_format(&machine, "data", Format::Kept);
            assert!(node.log().contains("no erasure reaches it"), "{}", node.log());
            node.stop();
            assert!(files(&copy) == original, "{} differs from the original", copy.display());
        }

        // Releases since 0.3.0 read the same mark, and earlier ones refuse a key of another length.
        assert_ne!(fs::read(copy.join("cluster-key")).unwrap().len(), 32);
        let log = machine.start(&format!("serve --data {}", copy.display())).await_failure();
        assert!(log.contains("lacks the writes since its conversion"), "{log}");
        StrictReader::of(machine.release).check_folder(&copy);
        fs::remove_dir_all(&copy).unwrap();
        machine.serve("serve").stop();
        assert!(!copy.exists(), "converted data is not copied again");
    }
}

#[test]
fn data_of_the_previous_release_is_not_copied() {
    let machine = Machine::open(F01E182C, "rental", "node");
    machine.serve("serve").stop();
    let names = fs::read_dir(machine.path("data")).unwrap().map(|it| it.unwrap().file_name());
    let copies = Vec::from_iter(names.filter(|it| it.to_string_lossy().starts_with("format-")));
    assert!(copies.is_empty(), "{copies:?}");
}
