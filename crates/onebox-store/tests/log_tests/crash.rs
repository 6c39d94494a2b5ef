//! After a power loss at any moment, also during recovery, the log contains all acknowledged
//! batches. An unacknowledged batch is either complete or absent.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{Fault, FaultKind};
use onebox_store::log::{Batch, Opened, open, preallocate_segment};
use onebox_store::memory::{CrashKind, MemoryDisk};
use onebox_store::{LogIndex, Term};

use crate::model::{Model, open_all, options, read_content, shorten};

const SEGMENT_BYTES: u64 = 32 << 10;

/// The expected content of the log, and the last entry in the checkpoint.
struct Node {
    model: Model,
    /// The batch that was not acknowledged when the power failed.
    pending: Option<Batch>,
    applied: LogIndex,
}

impl Node {
    /// Uses the log until the power fails. Returns the fault.
    fn run(&mut self, disk: &MemoryDisk, rng: &mut Rng) -> Fault {
        let mut opened = match self.open(disk) {
            Ok(opened) => opened,
            Err(fault) => return fault,
        };
        loop {
            if let Err(fault) = self.turn(disk, &mut opened, rng) {
                return fault;
            }
        }
    }

    fn open(&self, disk: &MemoryDisk) -> Result<Opened, Fault> {
        open(
            Arc::new(disk.clone()),
            options(SEGMENT_BYTES),
            self.applied,
            self.model.term(self.applied),
            None,
        )
    }

    fn turn(&mut self, disk: &MemoryDisk, opened: &mut Opened, rng: &mut Rng) -> Result<(), Fault> {
        if opened.writer.needs_preallocation() && rng.u64(..4) == 0 {
            preallocate_segment(disk, SEGMENT_BYTES)?;
            opened.writer.on_preallocated();
        }
        let batch = self.model.next_batch(rng, 1_500);
        self.pending = Some(batch.clone());
        let appended = opened.writer.append(&batch)?;
        opened.reader.extend(appended);
        self.pending = None;
        self.model.apply(&batch);
        if rng.u64(..5) == 0 {
            self.compare_a_range(opened, rng)?;
        }
        if rng.u64(..6) == 0 {
            self.applied = LogIndex(
                self.applied.0 + rng.u64(..self.model.hard_state.commit.0 - self.applied.0 + 1),
            );
            shorten(disk, &mut opened.reader, &self.model, self.applied)?;
        }
        Ok(())
    }

    fn compare_a_range(&self, opened: &mut Opened, rng: &mut Rng) -> Result<(), Fault> {
        let count = self.model.last().0;
        if count > 0 {
            let from = 1 + rng.u64(..count);
            let to = from + 1 + rng.u64(..count + 1 - from);
            let entries = opened.reader.read(LogIndex(from), LogIndex(to), rng.u64(..8_000))?;
            assert_eq!(
                entries[..],
                self.model.entries[from as usize - 1..from as usize - 1 + entries.len()]
            );
        }
        Ok(())
    }

    /// Opens the log after a power loss and compares it with the model.
    fn recover(&mut self, disk: &MemoryDisk, rng: &mut Rng, seed: u64) {
        let mut opened = self.open(disk).unwrap_or_else(|fault| panic!("seed {seed}: {fault}"));
        assert_eq!(
            opened.reader.scrub().finish(disk),
            Ok(()),
            "seed {seed}: a scrub of an intact log"
        );
        let found =
            read_content(&mut opened, rng).unwrap_or_else(|fault| panic!("seed {seed}: {fault}"));
        let mut with_pending = self.model.clone();
        with_pending.apply(&self.pending.take().unwrap_or_default());
        assert!(
            found == self.model || found == with_pending,
            "seed {seed}: the log matches neither with nor without the last batch"
        );
        self.model = found;
    }
}

fn kind(rng: &mut Rng) -> CrashKind {
    match rng.u64(..8) {
        0 => CrashKind::DropAll,
        1 => CrashKind::KeepAll,
        _ => CrashKind::Random,
    }
}

#[test]
fn acknowledged_batches_survive_any_power_loss() {
    let (mut images, mut cuts_met, mut interrupted_recoveries, mut histories) = (0, 0, 0, 0);
    for seed in 0..600 {
        let mut rng = Rng::with_seed(seed);
        let mut disk = MemoryDisk::new();
        let mut node = Node { model: Model::default(), pending: None, applied: LogIndex(0) };
        for _ in 0..4 {
            disk.fail_after(rng.u64(..120));
            let fault = node.run(&disk, &mut rng);
            assert_eq!(
                (fault.kind, fault.detail.as_str()),
                (FaultKind::Io, "power lost"),
                "seed {seed}: {fault}"
            );
            disk = disk.crash_image(rng.u64(..), kind(&mut rng));
            images += 1;
            while rng.u64(..2) == 0 {
                disk.fail_after(rng.u64(..5));
                let interrupted = node.open(&disk);
                interrupted_recoveries += u32::from(interrupted.is_err());
                disk = disk.crash_image(rng.u64(..), kind(&mut rng));
                images += 1;
            }
            cuts_met += u32::from(
                node.open(&disk.crash_image(0, CrashKind::KeepAll))
                    .is_ok_and(|opened| opened.torn_write.is_some()),
            );
            node.recover(&disk, &mut rng, seed);
        }
        histories += u32::from(disk.files().iter().any(|file| file.starts_with("history/")));
        node.applied = LogIndex(0);
        node.recover(&disk, &mut rng, seed);
    }
    // Check that the test covered the interesting cases.
    assert!(images >= 3_000, "{images} images");
    assert!(
        cuts_met > 40 && interrupted_recoveries > 100 && histories > 20,
        "{cuts_met} {interrupted_recoveries} {histories}"
    );
}

#[test]
fn opening_makes_the_writes_of_a_killed_process_durable() {
    let disk = MemoryDisk::new();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    let mut model = Model::default();
    let batch = model.next_batch(&mut Rng::with_seed(3), 100);
    disk.fail_after(1);
    // The process is killed between the write and the sync.
    opened.writer.append(&batch).expect_err("the process is killed before the sync");
    disk.restart_process();
    let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
    model.apply(&batch);
    assert_eq!(read_content(&mut opened, &mut Rng::with_seed(0)), Ok(model.clone()));
    let image = disk.crash_image(0, CrashKind::DropAll);
    assert_eq!(
        read_content(&mut open_all(&image, SEGMENT_BYTES).expect("opens"), &mut Rng::with_seed(0)),
        Ok(model)
    );
}

#[test]
fn frames_whose_sync_failed_are_not_read_after_a_restart() {
    for (sync, file) in [("sync", "log/"), ("write", "log/")] {
        let disk = MemoryDisk::new();
        let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
        let mut model = Model::default();
        let mut rng = Rng::with_seed(5);
        let mut append = |opened: &mut Opened| {
            let batch = model.next_batch(&mut rng, 900);
            let appended = opened.writer.append(&batch);
            appended.map(|appended| {
                opened.reader.extend(appended);
                model.apply(&batch);
            })
        };
        for round in 0..60 {
            for _ in 0..round % 7 {
                append(&mut opened).expect("appends");
            }
            if round % 3 == 0 {
                // With a preallocated file, the first sync of a new segment is the sync of its
                // header.
                preallocate_segment(&disk, SEGMENT_BYTES).expect("prepares");
            }
            disk.fail_next(sync, file);
            let fault = append(&mut opened).expect_err("the fault was injected");
            assert_eq!(fault.kind, FaultKind::Io);
            assert!(fault.file.starts_with("log/0"), "{fault}");
            assert_eq!(append(&mut opened), Err(fault), "the fault is final");
            // Restart the process without a power loss: the operating system's cache still has the
            // unsynced writes.
            disk.restart_process();
            opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
            append(&mut opened).expect("appends");
            append(&mut opened).expect("appends");
            let image = disk.crash_image(round, CrashKind::DropAll);
            let after = open_all(&image, SEGMENT_BYTES).expect("opens");
            assert_eq!(after.reader.last(), opened.reader.last());
        }
        let image = disk.crash_image(0, CrashKind::DropAll);
        assert_eq!(
            read_content(
                &mut open_all(&image, SEGMENT_BYTES).expect("opens"),
                &mut Rng::with_seed(0)
            ),
            Ok(model)
        );
    }
}

#[test]
fn a_full_disk_during_segment_creation_leaves_the_log_intact() {
    for prepared in [false, true] {
        let disk = MemoryDisk::new();
        disk.set_capacity(2 * SEGMENT_BYTES + SEGMENT_BYTES / 2);
        let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
        let (mut model, mut rng) = (Model::default(), Rng::with_seed(9));
        if prepared {
            preallocate_segment(&disk, SEGMENT_BYTES).expect("fits");
            assert_eq!(
                preallocate_segment(&disk, 2 * SEGMENT_BYTES).expect_err("does not fit").kind,
                FaultKind::DiskFull
            );
        }
        let fault = loop {
            let batch = model.next_batch(&mut rng, 1_000);
            match opened.writer.append(&batch) {
                Ok(appended) => opened.reader.extend(appended),
                Err(fault) => break fault,
            }
            model.apply(&batch);
        };
        assert_eq!(fault.kind, FaultKind::DiskFull);
        assert!(model.last() > LogIndex(10));
        // The log opens on the full disk, and accepts appends once there is space again.
        let mut opened = open_all(&disk, SEGMENT_BYTES).expect("opens");
        assert_eq!(read_content(&mut opened, &mut rng), Ok(model.clone()));
        disk.set_capacity(u64::MAX);
        for _ in 0..20 {
            let batch = model.next_batch(&mut rng, 1_000);
            opened.reader.extend(opened.writer.append(&batch).expect("appends"));
            model.apply(&batch);
        }
        let image = disk.crash_image(1, CrashKind::DropAll);
        assert_eq!(
            read_content(&mut open_all(&image, SEGMENT_BYTES).expect("opens"), &mut rng),
            Ok(model)
        );
    }
}

#[test]
fn a_power_loss_never_leaves_a_header_in_a_preallocated_file() {
    // The power fails while the preallocated file becomes a segment, several times in a row.
    // Smaller batches still fit the open segment.
    for seed in 0..200 {
        let mut rng = Rng::with_seed(seed);
        let mut disk = MemoryDisk::new();
        let mut model = Model::default();
        let entry = |model: &Model, bytes: usize| {
            let index = model.last().next();
            Batch {
                entries: vec![onebox_store::log::LogEntry {
                    index,
                    term: Term(1),
                    kind: 0,
                    data: vec![7; bytes],
                }],
                ..Batch::default()
            }
        };
        let mut pending = None;
        for _ in 0..12 {
            let mut opened = open_all(&disk, SEGMENT_BYTES)
                .unwrap_or_else(|fault| panic!("seed {seed}: {fault}"));
            let found = read_content(&mut opened, &mut rng).expect("reads");
            let mut with_pending = model.clone();
            with_pending.apply(&pending.take().unwrap_or_default());
            assert!(found == model || found == with_pending, "seed {seed}");
            model = found;
            preallocate_segment(&disk, SEGMENT_BYTES).expect("prepares");
            disk.fail_after(rng.u64(..12));
            loop {
                let batch = entry(
                    &model,
                    if rng.u64(..4) == 0 { 26_000 } else { rng.u64(..6_000) as usize },
                );
                pending = Some(batch.clone());
                if opened.writer.append(&batch).is_err() {
                    break;
                }
                model.apply(&batch);
            }
            disk = disk.crash_image(rng.u64(..), CrashKind::Random);
        }
    }
}
