//! Properties of log frames, history blocks and archived objects: reading returns what was written,
//! and changed bytes never become other entries.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{FaultKind, Format};
use onebox_store::history::History;
use onebox_store::log::{Batch, LogEntry};
use onebox_store::memory::MemoryDisk;
use onebox_store::{LogIndex, Term, objects};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::history::{log_with, peer_with_all, restart_after};
use crate::model::{Model, frames, open_all, read_content};
use crate::property_checks::{bytes, changed, changes, check};

const SEGMENT_BYTES: u64 = 64 << 10;
const SEGMENT: &str = "log/0000000000000001.seg";

/// Returns data that compresses badly or well. Some of it ends near the end of a sector.
fn data() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![bytes(40), (any::<u8>(), 3_900..4_200_usize).prop_map(|(it, size)| vec![it; size])]
}

/// Writes a frame for each list of entries. Returns the content of the log after each frame.
fn write(disk: &MemoryDisk, frames: Vec<Vec<(u8, Vec<u8>)>>) -> Vec<Model> {
    let mut opened = open_all(disk, SEGMENT_BYTES).expect("opens");
    let mut models = vec![Model::default()];
    for entries in frames {
        let mut model = models.last().expect("there is one").clone();
        let entry =
            |(index, (kind, data))| LogEntry { index: LogIndex(index), term: Term(1), kind, data };
        let entries = (model.last().0 + 1..).zip(entries).map(entry).collect();
        let batch = Batch { entries, ..Batch::default() };
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
        models.push(model);
    }
    models
}

fn read(disk: &MemoryDisk) -> Result<Model, FaultKind> {
    let opened = open_all(disk, SEGMENT_BYTES);
    opened.and_then(|mut it| read_content(&mut it, &mut Rng::with_seed(0))).map_err(|it| it.kind)
}

#[test]
fn a_log_returns_the_entries_that_were_appended() {
    check(128, vec(vec((0..3_u8, data()), 0..4), 0..12), |frames| {
        let disk = MemoryDisk::new();
        let model = write(&disk, frames).pop().expect("there is one");
        assert_eq!(read(&disk), Ok(model));
    });
}

#[test]
fn a_changed_frame_is_corruption_or_a_torn_last_write() {
    let written = vec(vec((0..3_u8, bytes(40)), 1..4), 1..5);
    check(512, (written, any::<prop::sample::Index>(), changes()), |(written, frame, changes)| {
        let disk = MemoryDisk::new();
        let models = write(&disk, written);
        let mut segment = disk.read_file(SEGMENT).expect("exists");
        let frames = frames(&segment);
        let (start, _) = *frame.get(&frames);
        // The rest of the frame's sector is padding.
        let content = &mut segment[start as usize..][..256];
        let mut new = changed(content, &changes);
        new.resize(content.len(), 0);
        content.copy_from_slice(&new);
        disk.write_file(SEGMENT, &segment);
        let is_last = frames.last().is_some_and(|(last, _)| *last == start);
        let allowed = &models[models.len() - 1 - usize::from(is_last)..];
        match read(&disk) {
            Ok(model) => assert!(allowed.contains(&model), "{model:?}"),
            Err(kind) => assert_eq!(kind, FaultKind::Corruption),
        }
    });
}

#[test]
fn a_changed_history_block_is_rejected_even_with_a_correct_checksum() {
    let (disk, mut opened, model) = log_with(3, 7);
    let (peer, last) = (peer_with_all(&model, &mut opened, &disk), model.hard_state.commit);
    let history = History::open(Arc::new(peer.clone())).expect("opens");
    let block = history.block_read(last).expect("exists").run(&peer).expect("reads");
    let content = |block: &[u8]| {
        let entries = lz4_flex::block::decompress(&block[40..], 1 << 16).expect("it is valid");
        [&block[8..40], &entries].concat()
    };
    // Half of the cases change only the header and the first entry.
    let reach = prop_oneof![Just(64), Just(block.len())];
    check(1_024, (reach, changes()), |(reach, changes)| {
        let mut wrong = [&changed(&block[..reach], &changes), &block[reach..]].concat();
        if let Some((checksum, rest)) = wrong.split_first_chunk_mut() {
            *checksum = crc_fast::crc32_iscsi(rest).to_le_bytes();
        }
        let new = MemoryDisk::new();
        let opened = restart_after(&new, &model, last).expect("restarts");
        let mut import = opened.reader.history_import().expect("entries are missing");
        match import.add(&new, wrong.clone()) {
            Err(fault) => assert_eq!(fault.kind, FaultKind::Corruption, "{fault}"),
            // LZ4 has several encodings of the same content.
            Ok(_) => assert_eq!(content(&wrong), content(&block)),
        }
    });
}

#[test]
fn an_object_returns_its_content_or_a_fault() {
    check(512, (".{0,20}", data(), changes()), |(name, content, changes)| {
        let object = objects::encode(&name, &content, Format::NEWEST);
        assert_eq!(objects::decode(&name, &object).as_ref(), Ok(&content));
        let decoded = objects::decode(&name, &changed(&object, &changes));
        assert!(decoded.ok().is_none_or(|it| it == content));
    });
}
