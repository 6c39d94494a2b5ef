//! Corruption of durable log data is reported with file and offset and leaves the disk unchanged.
//! Torn writes are truncated. Corruption of unused bytes has no effect.

use std::sync::Arc;

use crc_fast::{CrcAlgorithm, Digest};
use fastrand::Rng;
use onebox_service::{Fault, FaultKind};
use onebox_store::log::{Batch, TornWrite, open, preallocate_segment};
use onebox_store::memory::MemoryDisk;
use onebox_store::{Disk, DiskFile, LogIndex, NodeId, OpenMode, Term};

use crate::model::{
    Model, NODE, copy_to_history, frames, open_all, options, read_content, shorten,
};

const SEGMENT_BYTES: u64 = 32 << 10;

/// Creates a log of several segments. The last frame is a marker.
fn small_log() -> (MemoryDisk, Model) {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let (mut model, mut rng) = (Model::default(), Rng::with_seed(43));
    let open_segment = || {
        disk.files().into_iter().rfind(|file| file.starts_with("log/0")).expect("a segment exists")
    };
    while !open_segment().ends_with("5.seg") {
        let batch = model.next_batch(&mut rng, 2_500);
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
    }
    opened.reader.extend(opened.writer.append(&Batch::default()).expect("appends"));
    assert!(!opened.reader.sealed_below(model.hard_state.commit).is_empty());
    (disk, model)
}

fn segments(disk: &MemoryDisk) -> Vec<String> {
    let mut files = disk.files();
    files.retain(|file| file.ends_with(".seg"));
    files.sort_by_key(|file| file.rsplit('/').next().map(str::to_owned));
    files
}

fn contents(disk: &MemoryDisk) -> Vec<(String, Option<Vec<u8>>)> {
    disk.files().into_iter().map(|file| (file.clone(), disk.read_file(&file))).collect()
}

#[test]
fn opening_detects_flipped_bits_in_all_durable_frames() {
    let (disk, model) = small_log();
    let files = segments(&disk);
    let newest = files.last().expect("there are segments");
    let (mut damaged, mut ignored, mut cut) = (0, 0, 0);
    for file in &files {
        let frames = frames(&disk.read_file(file).expect("exists"));
        let (last_frame, last_bytes) = *frames.last().expect("each has frames");
        let whole: u64 = last_frame + last_bytes;
        // All header bytes, and a sample of the other bytes that covers each sector several times.
        let near = |at: u64| {
            at < 140 || frames.iter().any(|(frame, _)| (*frame..frame + 90).contains(&at))
        };
        for at in (0..SEGMENT_BYTES).filter(|at| near(*at) || at % 509 == 0 || at % 4096 == 4095) {
            disk.flip_bit(file, at);
            let before = contents(&disk);
            let found = open_all(&disk, SEGMENT_BYTES);
            let start =
                frames.iter().rev().find(|(frame, _)| *frame <= at).map_or(0, |(frame, _)| *frame);
            // The last frame is a marker, unless the bit changes its number of records.
            let is_marker = at >= last_frame && !(12..16).contains(&(at - last_frame));
            if at < whole && !(file == newest && is_marker) {
                let fault = found.expect_err("corruption must be reported");
                assert_eq!(
                    (fault.kind, &fault.file),
                    (FaultKind::Corruption, file),
                    "byte {at}: {fault}"
                );
                assert!(
                    fault.detail.contains(&format!("offset {start};")),
                    "byte {at} of frame at {start}: {fault}"
                );
                assert_eq!(contents(&disk), before, "corruption must not change the disk");
                damaged += 1;
            } else {
                let mut opened = found.expect("opens");
                assert_eq!(read_content(&mut opened, &mut Rng::with_seed(at)), Ok(model.clone()));
                let expected = (file == newest).then(|| TornWrite {
                    file: file.clone(),
                    offset: start.max(if at >= whole { whole } else { 0 }),
                });
                assert_eq!(opened.torn_write, expected);
                ignored += u32::from(file != newest);
                cut += u32::from(file == newest);
                for (file, bytes) in before {
                    disk.write_file(&file, &bytes.expect("exists"));
                }
            }
            disk.flip_bit(file, at);
        }
    }
    assert!(damaged > 1_000 && ignored > 10 && cut > 100, "{damaged} {ignored} {cut}");
}

/// Without a marker after it, a damaged last frame once looked like a torn write.
#[test]
fn a_flipped_bit_in_the_last_frame_is_detected() {
    let (disk, model) = small_log();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let batch = model.clone().next_batch(&mut Rng::with_seed(5), 900);
    opened.reader.extend(opened.writer.append(&batch).expect("appends"));
    let file = segments(&disk).pop().expect("there are segments");
    let (start, size) = *frames(&disk.read_file(&file).expect("exists")).last().expect("a frame");
    for bit in (0..8 * 100).chain((800..8 * size).step_by(97)) {
        let mut bytes = disk.read_file(&file).expect("exists");
        bytes[(start + bit / 8) as usize] ^= 1 << (bit % 8);
        let damaged = disk.clone();
        damaged.write_file(&file, &bytes);
        let fault = open_all(&damaged, SEGMENT_BYTES).expect_err("the frame was durable");
        assert_eq!((fault.kind, &fault.file), (FaultKind::Corruption, &file), "bit {bit}");
        bytes[(start + bit / 8) as usize] ^= 1 << (bit % 8);
        disk.write_file(&file, &bytes);
    }
    // A sector that was not written is a torn write.
    let mut bytes = disk.read_file(&file).expect("exists");
    bytes[(start + size - 4_096) as usize..(start + size) as usize].fill(0x5a);
    disk.write_file(&file, &bytes);
    let opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    assert_eq!(opened.torn_write, Some(TornWrite { file, offset: start }));
}

#[test]
fn reads_detect_corruption_that_happens_after_opening() {
    let (disk, model) = small_log();
    for file in segments(&disk) {
        for (frame, _) in frames(&disk.read_file(&file).expect("exists")) {
            let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
            disk.flip_bit(&file, frame + 70);
            match read_content(&mut opened, &mut Rng::with_seed(frame)) {
                // All entries in the frame were replaced by later ones.
                Ok(found) => assert_eq!(found, model),
                Err(fault) => {
                    assert_eq!((fault.kind, &fault.file), (FaultKind::Corruption, &file));
                    assert!(fault.detail.contains(&format!("offset {frame};")), "{fault}");
                }
            }
            disk.flip_bit(&file, frame + 70);
        }
    }
    let file = &segments(&disk)[1];
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    disk.flip_bit(file, frames(&disk.read_file(file).expect("exists"))[0].0 + 70);
    read_content(&mut opened, &mut Rng::with_seed(0))
        .expect_err("the first frame of this segment has entries");
}

#[test]
fn a_scrub_detects_corruption_in_every_frame_in_the_log_folder() {
    let (disk, mut model) = small_log();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    assert_eq!(opened.reader.scrub().finish(&disk), Ok(()));
    let mut found = 0;
    for file in segments(&disk) {
        let frames = frames(&disk.read_file(&file).expect("exists"));
        for (start, at) in frames.iter().map(|(frame, _)| (*frame, frame + 70)).chain([(0, 130)]) {
            disk.flip_bit(&file, at);
            // The scrub also detects corruption of the last frame, which a start would treat as a
            // torn write.
            match opened.reader.scrub().finish(&disk) {
                Ok(()) => panic!("{file} at {at}"),
                Err(fault) => {
                    assert_eq!((fault.kind, &fault.file), (FaultKind::Corruption, &file));
                    assert!(fault.detail.contains(&format!("offset {start};")), "{fault}");
                    found += 1;
                }
            }
            disk.flip_bit(&file, at);
        }
    }
    assert!(found > 20, "{found}");
    // Later appends and removals must not disturb a running scrub.
    let begun = opened.reader.scrub();
    let mut rng = Rng::with_seed(7);
    for _ in 0..20 {
        let batch = model.next_batch(&mut rng, 2_500);
        opened.reader.extend(opened.writer.append(&batch).expect("appends"));
        model.apply(&batch);
    }
    let commit = model.hard_state.commit;
    assert!(shorten(&disk, &mut opened.reader, &model, commit).expect("shortens") > 0);
    assert_eq!(begun.finish(&disk), Ok(()));
}

#[test]
fn a_read_error_is_not_reported_as_corruption() {
    let (disk, model) = small_log();
    disk.fail_next("read", "log/0000000000000003.seg");
    let fault = open_all(&disk, SEGMENT_BYTES).expect_err("the fault was injected");
    assert_eq!((fault.kind, fault.operation), (FaultKind::Io, "read"));
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    disk.fail_next("read", "log/0000000000000003.seg");
    assert_eq!(
        read_content(&mut opened, &mut Rng::with_seed(1)).expect_err("the fault was injected").kind,
        FaultKind::Io
    );
    assert_eq!(read_content(&mut opened, &mut Rng::with_seed(1)), Ok(model));
}

#[test]
fn missing_segments_are_reported() {
    let (disk, model) = small_log();
    let files = segments(&disk);
    for (number, file) in files.iter().enumerate().take(files.len() - 1) {
        let (disk, _) = small_log();
        onebox_store::Disk::remove(&disk, file).expect("removes");
        let fault = open_all(&disk, SEGMENT_BYTES).expect_err("a segment is missing");
        assert_eq!(
            (fault.kind, fault.file),
            (FaultKind::Corruption, format!("log/{:016}.seg", number + 1))
        );
    }
    // The oldest segment is not needed if the checkpoint contains its entries.
    onebox_store::Disk::remove(&disk, &files[0]).expect("removes");
    let applied = model.hard_state.commit;
    let opened =
        open(Arc::new(disk.clone()), options(SEGMENT_BYTES), applied, model.term(applied), None)
            .expect("opens");
    assert!(opened.reader.first() > LogIndex(1) && opened.reader.first() <= applied);
    // A log that is missing, too short or different from the checkpoint must not be replaced by a
    // new one.
    let gone =
        open(Arc::new(MemoryDisk::new()), options(SEGMENT_BYTES), LogIndex(1), Term(1), None);
    assert_eq!(gone.expect_err("the log is gone").kind, FaultKind::Corruption);
    let (disk, model) = small_log();
    let above =
        open(Arc::new(disk.clone()), options(SEGMENT_BYTES), model.last().next(), Term(9), None);
    assert_eq!(above.expect_err("the log ends too early").kind, FaultKind::Corruption);
    let other = open(
        Arc::new(disk),
        options(SEGMENT_BYTES),
        applied,
        Term(model.term(applied).0 + 1),
        None,
    );
    assert_eq!(other.expect_err("another term").kind, FaultKind::Corruption);
}

#[test]
fn a_missing_log_is_reported_if_there_is_a_history() {
    let (disk, model) = small_log();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    copy_to_history(&disk, &mut opened.reader, &model, model.hard_state.commit).expect("copies");
    for file in segments(&disk) {
        onebox_store::Disk::remove(&disk, &file).expect("removes");
    }
    let fault = open_all(&disk, SEGMENT_BYTES).expect_err("the log is missing");
    assert_eq!(
        (fault.kind, fault.file.as_str()),
        (FaultKind::Corruption, "log/0000000000000001.seg")
    );
}

#[test]
fn the_log_of_another_node_is_rejected() {
    let (disk, _) = small_log();
    let mut other = options(SEGMENT_BYTES);
    other.node = NodeId(7);
    let fault =
        open(Arc::new(disk), other, LogIndex(0), Term(0), None).expect_err("another node's");
    assert_eq!(fault.kind, FaultKind::WrongNode);
    assert!(
        fault.detail.contains(&NODE.to_string()) && fault.detail.contains(&NodeId(7).to_string()),
        "{fault}"
    );
}

#[test]
fn a_misdirected_frame_is_corruption() {
    let (disk, _) = small_log();
    let file = &segments(&disk)[2];
    let mut bytes = disk.read_file(file).expect("exists");
    let frames = frames(&bytes);
    let (from, size) = frames[1];
    let moved = bytes[from as usize..(from + size) as usize].to_vec();
    // Simulate a misdirected write: an intact frame of this log overwrites another one.
    bytes[4096..4096 + moved.len()].copy_from_slice(&moved);
    disk.write_file(file, &bytes);
    let fault = open_all(&disk, SEGMENT_BYTES).expect_err("a frame was overwritten");
    assert_eq!((fault.kind, &fault.file), (FaultKind::Corruption, file));
    assert!(fault.detail.contains("offset 4096;"), "{fault}");
}

#[test]
fn garbage_after_the_last_frame_is_zeroed() {
    let (disk, mut model) = small_log();
    let newest = segments(&disk).pop().expect("a segment exists");
    let mut bytes = disk.read_file(&newest).expect("exists");
    let (last, size) = *frames(&bytes).last().expect("has frames");
    let end = last + size;
    bytes[end as usize + 100..].fill(0xa5);
    disk.write_file(&newest, &bytes);
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    assert_eq!(opened.torn_write, Some(TornWrite { file: newest.clone(), offset: end }));
    assert_eq!(read_content(&mut opened, &mut Rng::with_seed(0)), Ok(model.clone()));
    assert!(disk.read_file(&newest).expect("exists")[end as usize..].iter().all(|byte| *byte == 0));
    let batch = model.next_batch(&mut Rng::with_seed(1), 100);
    opened.reader.extend(opened.writer.append(&batch).expect("appends"));
    model.apply(&batch);
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    assert_eq!(
        (opened.torn_write.clone(), read_content(&mut opened, &mut Rng::with_seed(0))),
        (None, Ok(model))
    );
}

#[test]
fn faults_of_newer_formats_name_the_version_to_install() {
    let (disk, _) = small_log();
    let file = segments(&disk)[3].clone();
    let original = disk.read_file(&file).expect("exists");

    // An unsupported format version in the header.
    let mut bytes = original.clone();
    bytes[8..12].copy_from_slice(&2_u32.to_le_bytes());
    bytes[16..48].fill(0);
    bytes[16..21].copy_from_slice(b"9.3.0");
    bytes[12..16].fill(0);
    let sum = crc(&[&bytes[..4096]]);
    bytes[12..16].copy_from_slice(&sum.to_le_bytes());
    disk.write_file(&file, &bytes);
    let fault = open_all(&disk, SEGMENT_BYTES).expect_err("a newer format");
    assert_eq!((fault.kind, &fault.file), (FaultKind::Version, &file));
    assert!(fault.detail.contains("install onebox 9.3.0"), "{fault}");

    // An unknown record kind.
    let mut bytes = original;
    let has_records = |frame: &&(u64, u64)| bytes[frame.0 as usize + 12] > 0;
    let (frame, size) = frames(&bytes)
        .iter()
        .find(has_records)
        .map(|(frame, size)| (*frame as usize, *size as usize))
        .expect("one");
    bytes[frame + 64] = 77;
    let sum = crc(&[&NODE.0.to_le_bytes(), &bytes[frame + 8..frame + size]]);
    bytes[frame + 4..frame + 8].copy_from_slice(&sum.to_le_bytes());
    disk.write_file(&file, &bytes);
    let fault = open_all(&disk, SEGMENT_BYTES).expect_err("a newer record");
    assert_eq!((fault.kind, &fault.file), (FaultKind::Version, &file));
    assert!(fault.detail.contains("kind 77") && fault.detail.contains("install onebox"), "{fault}");
}

fn crc(parts: &[&[u8]]) -> u32 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize() as u32
}

/// A disk whose listings omit one file.
#[derive(Debug)]
struct OmittingDisk {
    disk: MemoryDisk,
    name: &'static str,
}

impl Disk for OmittingDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        self.disk.open(path, mode)
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        self.disk.make_folder(folder)
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        let names = self.disk.list(folder)?;
        Ok(names.into_iter().filter(|name| name != self.name).collect())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        self.disk.remove(path)
    }

    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        self.disk.sync_folder(folder)
    }

    fn free_bytes(&self) -> Result<u64, Fault> {
        self.disk.free_bytes()
    }
}

fn assert_not_overwritten(fault: &Fault, path: &str) {
    assert_eq!(
        (fault.kind, fault.operation, fault.file.as_str()),
        (FaultKind::Corruption, "create", path)
    );
    assert!(fault.detail.contains("does not overwrite it"), "{fault}");
}

#[test]
fn an_unlisted_segment_is_not_overwritten() {
    for is_preallocated in [false, true] {
        let (first, second) = ("0000000000000001.seg", "0000000000000002.seg");
        let disk = MemoryDisk::new();
        let path = format!("log/{first}");
        disk.make_folder("log").expect("makes");
        disk.write_file(&path, &[7; 10_000]);
        if is_preallocated {
            preallocate_segment(&disk, SEGMENT_BYTES).expect("prepares");
        }
        let disk_without_file = Arc::new(OmittingDisk { disk: disk.clone(), name: first });
        let fault = open(disk_without_file, options(SEGMENT_BYTES), LogIndex(0), Term(0), None)
            .expect_err("the first segment is there");
        assert_not_overwritten(&fault, &path);
        assert_eq!(disk.read_file(&path), Some(vec![7; 10_000]));

        // The second segment is not overwritten either.
        let disk = MemoryDisk::new();
        let path = format!("log/{second}");
        let disk_without_file = Arc::new(OmittingDisk { disk: disk.clone(), name: second });
        let mut opened =
            open(disk_without_file, options(SEGMENT_BYTES), LogIndex(0), Term(0), None)
                .expect("opens");
        disk.write_file(&path, &[7; 10_000]);
        if is_preallocated {
            preallocate_segment(&disk, SEGMENT_BYTES).expect("prepares");
        }
        let fault = (0..100)
            .find_map(|_| opened.writer.append(&Batch::default()).err())
            .expect("the segment becomes full");
        assert_not_overwritten(&fault, &path);
        assert_eq!(disk.read_file(&path), Some(vec![7; 10_000]));
    }
}
