//! The checkpoint changes its layout after the activation of format 5, whenever the node fails.

use std::sync::Arc;

use onebox_service::{Fault, Format, Keyspace, format};
use onebox_store::Disk;
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::state::{State, StateOptions};

use crate::fixture::{self, Rows, Writes};

const ENTRIES: u64 = 6;

pub(crate) fn activation() -> Writes {
    vec![(format::key(), Some(Format::V5.0.to_be_bytes().to_vec()))]
}

pub(crate) fn is_converted(disk: &MemoryDisk) -> bool {
    disk.read_file("checkpoint.redb").expect("exists")[16..].starts_with(b"oneboxly")
}

fn has_new_file(disk: &MemoryDisk) -> bool {
    disk.files().contains(&"checkpoint.new".to_owned())
}

/// The first entry has more rows than two steps copy.
fn entry(index: u64) -> Writes {
    let row = |number: u8| (vec![0x30, number], Some(vec![index as u8; 30_000]));
    match index {
        1 => (0..50).map(row).collect(),
        2 => activation(),
        _ => vec![row(index as u8), (vec![0x30, 20 + index as u8], None)],
    }
}

fn open(disk: &MemoryDisk) -> Result<State, Fault> {
    let options = StateOptions { cache_bytes: 128 << 10, ..fixture::options(usize::MAX) };
    Ok(State::open(Arc::new(disk.clone()), options)?.0)
}

fn flush_up_to(state: &mut State, last: u64) -> Result<(), Fault> {
    (state.applied().index.0 + 1..=last).try_for_each(|index| {
        // The disk may have failed while the old file was closed.
        entry(index).iter().try_for_each(|(key, _)| state.get(key).map(drop))?;
        fixture::commit(state, &entry(index), index);
        fixture::flush_all(state)
    })
}

fn check(state: &State, what: &str) {
    let mut rows = Rows::new();
    (1..=state.applied().index.0).for_each(|index| fixture::apply(&mut rows, &entry(index)));
    fixture::assert_holds(state, &rows, what);
    assert_eq!(fixture::scrub(state.scrub_job(), 100), Ok(rows.len() as u64), "{what}");
}

#[test]
#[ignore = "the checkpoint of format 4 is slow without optimization; run tests/all"]
fn a_conversion_survives_a_kill_or_a_power_loss_at_each_operation() {
    let legacy = fixture::disk_in(Format::V4);
    flush_up_to(&mut open(&legacy).unwrap(), 1).unwrap();
    assert!(!is_converted(&legacy));
    let mut interrupted = 0;
    for operations in 0.. {
        let what = format!("after {operations} operations");
        let mut disk = legacy.crash_image(0, CrashKind::Random);
        let mut state = open(&disk).unwrap();
        disk.fail_after(operations);
        if flush_up_to(&mut state, ENTRIES).is_ok() {
            assert!(is_converted(&disk) && interrupted > 50, "{interrupted}");
            return;
        }
        let flushed = state.checkpoint_applied();
        drop(state);
        interrupted += u32::from(has_new_file(&disk));
        match operations % 2 {
            0 => disk.restart_process(),
            _ => disk = disk.crash_image(operations, CrashKind::Random),
        }
        let mut state = open(&disk).unwrap();
        assert!(state.applied() >= flushed, "{what}");
        check(&state, &what);
        flush_up_to(&mut state, ENTRIES + 2).unwrap();
        assert!(is_converted(&disk) && !has_new_file(&disk), "{what}");
        check(&open(&disk.crash_image(1, CrashKind::Random)).unwrap(), &what);
    }
}

#[test]
fn a_conversion_gives_way_to_the_flushes_on_a_nearly_full_disk() {
    let disk = fixture::disk_in(Format::V4);
    let mut state = open(&disk).unwrap();
    flush_up_to(&mut state, 2).unwrap();
    assert!(has_new_file(&disk));
    let old_view = state.view();
    disk.set_capacity(u64::MAX - disk.free_bytes().unwrap() + (9 << 20));
    flush_up_to(&mut state, 4).unwrap();
    assert!(!has_new_file(&disk) && !is_converted(&disk));
    disk.set_capacity(u64::MAX);
    flush_up_to(&mut state, 9).unwrap();
    assert!(is_converted(&disk));
    check(&state, "converted");
    assert_eq!(fixture::scan(&old_view, &[0x30], &[0x31]).unwrap().len(), 50);
}
