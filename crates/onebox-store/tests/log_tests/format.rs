//! Tests of the log's format against golden files, and of the disk operations per append.

use std::path::PathBuf;

use fastrand::Rng;
use onebox_service::FaultKind;
use onebox_store::log::{
    Batch, HardState, LogEntry, SegmentNumber, preallocate_segment, preceding_entry,
    remove_segments,
};
use onebox_store::memory::MemoryDisk;
use onebox_store::{LogIndex, Term};

use crate::model::{Model, copy_to_history, open_all, options, read_content, shorten};

const SEGMENT_BYTES: u64 = 16 << 10;

fn golden_path(segment: u64) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/log-v1-{segment}.seg"))
}

/// The batches of the golden log: all record kinds, a truncation, a marker and a second segment.
fn golden_batches() -> Vec<Batch> {
    let entry = |index: u64, term: u64, kind: u8, data: &[u8]| LogEntry {
        index: LogIndex(index),
        term: Term(term),
        kind,
        data: data.to_vec(),
    };
    let hard_state = |term: u64, vote: u64, commit: u64| {
        Some(HardState { term: Term(term), vote, commit: LogIndex(commit) })
    };
    vec![
        Batch {
            hard_state: hard_state(1, 7, 0),
            membership: Some(b"seven".to_vec()),
            entries: vec![entry(1, 1, 2, b"")],
        },
        Batch {
            hard_state: None,
            membership: None,
            entries: vec![entry(2, 1, 0, b"two"), entry(3, 1, 0, b"three")],
        },
        Batch {
            hard_state: hard_state(2, 9, 2),
            membership: None,
            entries: vec![entry(3, 2, 1, b"three again"), entry(4, 2, 0, &[4; 300])],
        },
        Batch {
            hard_state: hard_state(2, 9, 4),
            membership: None,
            entries: vec![entry(5, 2, 0, &[5; 5_000])],
        },
        Batch::default(),
    ]
}

fn written() -> (MemoryDisk, Model) {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let mut model = Model::default();
    for batch in golden_batches() {
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
    }
    (disk, model)
}

fn segment(number: u64) -> String {
    format!("log/{number:016}.seg")
}

/// To create the golden files of a new format version, run once with ONEBOX_WRITE_GOLDEN=1.
#[test]
#[expect(clippy::disallowed_methods, reason = "golden files are files of this repository")]
fn format_version_1_matches_the_golden_files() {
    let (disk, model) = written();
    let golden_disk = MemoryDisk::new();
    for number in [1, 2] {
        let mut bytes = disk.read_file(&segment(number)).expect("exists");
        if std::env::var_os("ONEBOX_WRITE_GOLDEN").is_some() {
            std::fs::write(golden_path(number), &bytes).expect("the golden file is writable");
        }
        let mut golden = std::fs::read(golden_path(number)).expect("the golden file is there");
        golden_disk.write_file(&segment(number), &golden);
        // The program version in the header, and the checksum that includes it, may differ.
        for changing in [12..16, 16..48] {
            golden[changing.clone()].fill(0);
            bytes[changing].fill(0);
        }
        assert!(golden == bytes, "segment {number} is no longer written as format version 1");
    }
    let mut opened = open_all(&golden_disk, SEGMENT_BYTES).expect("opens");
    assert_eq!(
        (opened.torn_write.clone(), read_content(&mut opened, &mut Rng::with_seed(0))),
        (None, Ok(model))
    );
}

#[test]
fn segments_of_another_program_version_are_not_changed() {
    let (disk, mut model) = written();
    let path = segment(2);
    let mut bytes = disk.read_file(&path).expect("exists");
    bytes[16..48].fill(0);
    bytes[16..23].copy_from_slice(b"0.0.1-a");
    bytes[12..16].fill(0);
    let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, &bytes[..4096]) as u32;
    bytes[12..16].copy_from_slice(&crc.to_le_bytes());
    disk.write_file(&path, &bytes);
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let batch = model.next_batch(&mut Rng::with_seed(1), 10);
    opened.reader.extend(opened.writer.append(&batch).expect("appends"));
    model.apply(&batch);
    assert_eq!(disk.read_file(&path), Some(bytes));
    assert!(disk.files().contains(&segment(3)));
    assert_eq!(
        read_content(&mut open_all(&disk, SEGMENT_BYTES).expect("opens"), &mut Rng::with_seed(2)),
        Ok(model)
    );
}

#[test]
fn an_append_is_one_write_and_one_sync() {
    let disk = MemoryDisk::new();
    // The first segment has 1 MiB, and holds all frames.
    let mut opened = open_all(&disk, 64 << 20).expect("opens");
    let mut model = Model::default();
    for seed in 0..50 {
        let batch = model.next_batch(&mut Rng::with_seed(seed), 300);
        let before = (disk.operations(), disk.sync_count(), disk.bytes_written());
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        let after = (disk.operations(), disk.sync_count(), disk.bytes_written());
        assert_eq!(after, (before.0 + 2, before.1 + 1, before.2 + batch.frame_bytes()));
        model.apply(&batch);
    }
}

#[test]
fn a_preallocated_file_becomes_the_next_segment() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    assert!(opened.writer.needs_preallocation());
    preallocate_segment(&disk, SEGMENT_BYTES).expect("prepares");
    opened.writer.on_preallocated();
    assert!(!opened.writer.needs_preallocation());
    assert_eq!(disk.files(), [segment(1), "log/preallocated".to_owned()]);
    let before = disk.bytes_written();
    let batch = Batch {
        entries: vec![LogEntry {
            index: LogIndex(1),
            term: Term(1),
            kind: 0,
            data: vec![1; 8_000],
        }],
        ..Batch::default()
    };
    opened.reader.extend(opened.writer.append(&batch).expect("appends"));
    opened.reader.extend(
        opened
            .writer
            .append(&Batch { hard_state: Some(HardState::default()), ..batch.clone() })
            .expect("appends"),
    );
    assert_eq!(disk.bytes_written(), before + 2 * batch.frame_bytes() + 4096);
    assert_eq!(disk.files(), [segment(1), segment(2)]);
    assert!(opened.writer.needs_preallocation());
}

#[test]
fn a_log_stays_small_until_it_is_written() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, 2 << 20).expect("opens");
    let mut due = Vec::new();
    for (index, kib) in (1..).zip([1, 15, 15, 40, 100]) {
        let entry =
            LogEntry { index: LogIndex(index), term: Term(1), kind: 0, data: vec![1; kib << 10] };
        opened.reader.extend(
            opened
                .writer
                .append(&Batch { entries: vec![entry], ..Batch::default() })
                .expect("appends"),
        );
        due.push(opened.writer.needs_preallocation());
    }
    assert_eq!(due, [false, true, true, true, true]);
    let sizes = [1, 2, 3, 4].map(|number| disk.read_file(&segment(number)).unwrap().len() >> 10);
    assert_eq!(sizes, [32, 32, 64, 128]);
    drop(opened);
    assert_eq!(open_all(&disk, 2 << 20).expect("opens").reader.last(), LogIndex(5));
}

#[test]
fn only_batches_larger_than_a_segment_are_rejected() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let batch = |bytes: usize| Batch {
        entries: vec![LogEntry {
            index: LogIndex(1),
            term: Term(1),
            kind: 0,
            data: vec![1; bytes],
        }],
        ..Batch::default()
    };
    let most = options(SEGMENT_BYTES).frame_bytes_max() as usize - 64 - 5 - 17;
    let before = disk.operations();
    let fault = opened.writer.append(&batch(most + 1)).expect_err("too large");
    assert_eq!(
        (fault.kind, fault.operation, disk.operations()),
        (FaultKind::Io, "append to", before)
    );
    opened.reader.extend(opened.writer.append(&batch(most)).expect("fits"));
    assert_eq!(
        opened.reader.read(LogIndex(1), LogIndex(2), 0).expect("reads"),
        batch(most).entries
    );
}

/// The second segment is created when the log ends at entry 1, so its first index is 2. Entries
/// with lower indexes can follow when a new term replaces entries. `first_kept` must consider all
/// segments in `log/`, not only the oldest.
#[test]
fn first_kept_is_correct_after_entries_were_replaced() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let entry = |index: u64, term: u64| LogEntry {
        index: LogIndex(index),
        term: Term(term),
        kind: 0,
        data: vec![1; 5_000],
    };
    for (index, term) in [(1, 1), (2, 1), (3, 1), (4, 1), (2, 2), (3, 2)] {
        let batch = Batch { entries: vec![entry(index, term)], ..Batch::default() };
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
    }
    let applied = LogIndex(2);
    let model = Model { entries: vec![entry(1, 1), entry(2, 2), entry(3, 2)], ..Model::default() };
    copy_to_history(&disk, &mut opened.reader, &model, applied).expect("copies");
    let sealed = opened.reader.sealed_below(applied);
    assert_eq!(sealed.len(), 5, "each entry has a segment of its own");
    for retired in [&sealed[..4], &sealed[4..]] {
        opened.reader.retire(retired);
        remove_segments(&disk, retired).expect("removes");
        assert_eq!(opened.reader.first_kept(), applied.next());
        assert_eq!(
            opened.reader.read(applied.next(), LogIndex(4), u64::MAX),
            Ok(vec![entry(3, 2)])
        );
    }
}

#[test]
fn entries_in_the_checkpoint_are_read_only_on_request() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let (mut model, mut rng) = (Model::default(), Rng::with_seed(17));
    while disk.files().len() < 12 {
        let batch = model.next_batch(&mut rng, 1_000);
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
    }
    let applied = model.hard_state.commit;
    let mut other_thread = opened.reader.fork();
    let removed = shorten(&disk, &mut opened.reader, &model, applied).expect("shortens");
    assert!(removed > 4, "{removed}");
    assert_eq!(opened.reader.sealed_below(applied), []);
    assert_eq!(crate::model::read_all(&mut other_thread, &mut rng), Ok(model.entries.clone()));
    assert_eq!(crate::model::read_all(&mut opened.reader, &mut rng), Ok(model.entries.clone()));

    // Opening does not read the history, so it does not detect this corruption.
    let copied = disk.files().into_iter().find(|file| file.starts_with("history/"));
    let copied = &copied.expect("there is a history");
    disk.flip_bit(copied, 5_000);
    let open = || {
        let disk = std::sync::Arc::new(disk.clone());
        onebox_store::log::open(disk, options(SEGMENT_BYTES), applied, model.term(applied), None)
            .expect("opens")
    };
    let mut opened = open();
    let above = opened.reader.read(applied.next(), model.last().next(), u64::MAX);
    assert_eq!(above, Ok(model.entries[applied.0 as usize..].to_vec()));
    let fault =
        crate::model::read_all(&mut opened.reader, &mut rng).expect_err("an entry is corrupt");
    assert_eq!((fault.kind, &fault.file), (FaultKind::Corruption, copied));
    disk.flip_bit(copied, 5_000);
    assert_eq!(read_content(&mut open(), &mut rng), Ok(model));
}

#[test]
fn opening_reports_progress_in_bytes() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, 1 << 20).expect("opens");
    let mut model = Model::default();
    let mut rng = Rng::with_seed(4);
    for _ in 0..400 {
        let batch = model.next_batch(&mut rng, 10_000);
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
    }
    let mut reports = Vec::new();
    let mut progress = |done: u64, total: u64| reports.push((done, total));
    let disk = std::sync::Arc::new(disk);
    onebox_store::log::open(disk, options(1 << 20), LogIndex(0), Term(0), Some(&mut progress))
        .expect("opens");
    assert!(
        reports.len() > 2
            && reports.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 == pair[1].1),
        "{reports:?}"
    );
}

#[test]
fn the_entry_before_the_log_has_the_term_of_its_replacement() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let mut append = |index, term, bytes| {
        let (index, term) = (LogIndex(index), Term(term));
        let entries = vec![LogEntry { index, term, kind: 0, data: vec![7; bytes] }];
        opened.reader.extend(opened.writer.append(&Batch { entries, ..Batch::default() }).unwrap());
    };
    // The second segment begins after an entry of term 3, which a leader then replaces.
    for (index, term, bytes) in [(1, 1, 10), (2, 3, 6_000), (2, 2, 6_000), (3, 4, 10)] {
        append(index, term, bytes);
    }
    drop(opened);
    remove_segments(&disk, &[SegmentNumber(1)]).unwrap();
    let preceding = preceding_entry(&disk, options(SEGMENT_BYTES));
    assert_eq!(preceding, Ok(Some((LogIndex(2), Term(2)))));
}
