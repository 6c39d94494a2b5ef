//! Continues the data directories, backups and pruned archives of the service in Rust.

use std::fs;

use super::{TENANTS, await_counters, open_and_continue, restore, run_at, unpack};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers, compare_digests, compare_logs, compare_outputs};
use crate::machine::{Machine, eventually};
use crate::release::{Release, tests_of};
use crate::strict_reader::{StrictReader, object_names};

tests_of! { a8f1f152 A8F1F152:
    a_killed_node_continues_grows_and_prunes,
    an_import_is_refused_if_the_file_lacks_one_of_its_rows,
    an_encrypted_backup_is_restored_and_continues,
    a_pruned_archive_is_restored_and_continues_after_the_activation,
    a_moment_whose_checkpoint_is_pruned_is_restored,
    archived_entries_write_the_same_rows_and_are_replayed,
    the_saved_runs_of_both_languages_can_continue,
    placed_partitions_continue,
    placed_partitions_continue_after_the_activation,
}

tests_of! { r226e0d70 R226E0D70:
    a_killed_node_continues_grows_and_prunes,
    a_pruned_archive_is_restored_and_continues_after_the_activation,
    placed_partitions_continue,
    placed_partitions_continue_after_the_activation,
}

fn a_killed_node_continues_grows_and_prunes(release: Release) {
    let mut machine = unpack(release, "waiting");
    open_and_continue(&mut machine, Origin::Same, Format::Kept);

    // These commands write the remaining kinds of records and objects.
    let node = machine.serve("serve");
    let client = node.client();
    let run = |line| run_at(&machine, &client, line);
    run("cluster add-partitions --total 3 --yes");
    run("pause");
    client.of("acme").call("POST /v1/releases", r#"{"card": "paused"}"#);
    run("tenant move acme --to-partition 2");
    run("imports forget lines --tenant acme");
    run("tenant erase moved --rows-only --yes");
    run("backup --to ARCHIVE");
    select_format(&machine, "data", Format::Kept);
    node.stop();
    StrictReader::of_previous_release().check_folder(&machine.path("data"));
    let marks = || object_names(&machine.path("archive")).concat().matches("/pruned/").count();
    let marks_before = marks();
    machine.run("archive prune --yes");
    assert!(marks() > marks_before, "nothing was pruned");
    StrictReader::of_previous_release().check_archive(&machine.path("archive"));
    machine.run("archive verify");
}

/// 0.2.0 has stored no options of an import, so only its rows can show that the options are equal.
fn an_import_is_refused_if_the_file_lacks_one_of_its_rows(release: Release) {
    let machine = unpack(release, "waiting");
    let node = machine.serve("serve");
    select_format(&machine, "data", Format::Activated);
    fs::write(machine.path("rows.csv"), "Name\nimported\nnew\n").expect("the folder is writable");
    let at = node.client().address;
    let import = format!("import Count rows.csv --if-seen continue --tenant acme --at {at}");
    let refusal = machine.try_run(&import).expect_err("the file lacks two rows");
    assert!(refusal.contains("could take effect twice"), "{refusal}");
}

fn an_encrypted_backup_is_restored_and_continues(release: Release) {
    let mut machine = unpack(release, "encrypted");
    restore(&machine, "backup");
    open_and_continue(&mut machine, Origin::Restored, Format::Kept);
}

fn a_pruned_archive_is_restored_and_continues_after_the_activation(release: Release) {
    let mut machine = unpack(release, "waiting");
    restore(&machine, "ARCHIVE");
    open_and_continue(&mut machine, Origin::Restored, Format::Activated);
}

fn a_moment_whose_checkpoint_is_pruned_is_restored(release: Release) {
    let machine = unpack(release, "waiting");
    restore(&machine, &format!("ARCHIVE --until {}", machine.read("after-round-2.txt")));
    let node = machine.serve("serve");
    for tenant in TENANTS {
        await_counters(&node.client().of(tenant), &[("rounds", 2), ("imported", 2)]);
    }
}

fn archived_entries_write_the_same_rows_and_are_replayed(release: Release) {
    for fixture in ["waiting", "encrypted"] {
        let machine = unpack(release, fixture);
        compare_digests(&machine, "verification.txt", &machine.run("archive verify"));
        // The cancellation of run 5 removes the timer of its wait, which 0.2.0 has kept.
        let report = machine.try_run("replay").expect_err("the cancellations differ");
        assert_eq!(report.matches("not expected onebox.TimerCancelled").count(), 2, "{report}");
        assert!(report.contains("differences: 2;"), "{report}");
    }
}

fn the_saved_runs_of_both_languages_can_continue(release: Release) {
    for fixture in ["waiting", "pushed"] {
        Machine::new(release, "check-payments-journals").with_fixture(fixture).run("");
    }
}

fn placed_partitions_continue(release: Release) {
    continue_placed(release, Format::Kept);
}

fn placed_partitions_continue_after_the_activation(release: Release) {
    continue_placed(release, Format::Activated);
}

fn continue_placed(release: Release, format: Format) {
    let mut machine = unpack(release, "placed");
    let nodes = super::serve_placed(&mut machine);
    let at = "node-0";
    let client = nodes[0].client();
    compare_outputs(&machine, &client);
    select_format(&machine, at, format);
    // Each node lacks one partition, and forwards its requests.
    for node in &nodes {
        compare_answers(&machine, &node.client(), Origin::Same);
    }
    compare_logs(&machine, at);
    super::repeat_imports(&machine, &client);

    // The voters confirm each other's clocks, so all deadlines of 2021 have passed.
    eventually(|| machine.try_run(&format!("resume --at {at}")));
    super::finish_too_late(&nodes);
    let reader = StrictReader::of_previous_release();
    if format == Format::Kept {
        reader.check_node(&machine, "", at);
    }
    drop(nodes);
    if format == Format::Kept {
        (0..3).for_each(|node| reader.check_folder(&machine.path(&format!("node-{node}"))));
    }
}
