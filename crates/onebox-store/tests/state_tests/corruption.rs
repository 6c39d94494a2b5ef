//! Corruption anywhere in the checkpoint file causes a fault or has no effect on reads.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{Fault, FaultKind, Keyspace, KeyspaceMut, TenantId, keyspace};
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{Chain, State, StateOptions};
use onebox_store::{Disk, DiskFile, NodeId, OpenMode};

use crate::fixture::{self, Rows, Writes, apply, random_bytes, scan};

const FILE: &str = "checkpoint.redb";
const ROWS: u64 = 1500;
const SECTOR: usize = 4096;

fn key(number: u64) -> Vec<u8> {
    keyspace::key(TenantId(1), 7, 0, &(number * 3,))
}

/// Creates a checkpoint with three flushes that include removals. Returns the file and the rows as
/// of each flush.
fn valid_checkpoint() -> (Vec<u8>, Vec<Rows>) {
    let disk = MemoryDisk::new();
    let mut rng = Rng::with_seed(11);
    let (mut rows, mut versions) = (Rows::new(), Vec::new());
    let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    for index in 1..=3 {
        let mut write = |number: u64| {
            let removed = index > 1 && rng.u64(..10) == 0;
            (key(number), (!removed).then(|| random_bytes(&mut rng, 60)))
        };
        let writes: Writes = (0..ROWS).map(&mut write).collect();
        apply(&mut rows, &writes);
        versions.push(rows.clone());
        fixture::commit(&mut state, &writes, index);
        fixture::flush_all(&mut state).expect("flushes");
    }
    drop(state);
    (disk.read_file(FILE).expect("exists"), versions)
}

/// The effects of one corruption.
#[derive(Debug, Default)]
struct Found {
    faults: u32,
    missing_rows: u32,
    /// The number of reads that returned an earlier version of a row.
    stale_rows: u32,
    scrub_failed: bool,
    write_failed: bool,
}

fn assert_corruption(fault: &Fault, what: &str) {
    assert!(matches!(fault.kind, FaultKind::Corruption | FaultKind::Version), "{what}: {fault}");
    assert_eq!(fault.file, FILE, "{what}: {fault}");
}

fn check(bytes: &[u8], versions: &[Rows], what: &str) -> Found {
    let rows = versions.last().expect("there are three versions");
    let existed = |key: &Vec<u8>, value: &[u8]| {
        versions.iter().any(|rows| rows.get(key).is_some_and(|row| row[..] == *value))
    };
    let disk = MemoryDisk::new();
    disk.write_file(FILE, bytes);
    let mut found = Found::default();
    let (mut state, facts) = match fixture::open(&disk, usize::MAX) {
        Ok(opened) => opened,
        Err(fault) => {
            assert_corruption(&fault, what);
            return Found { faults: 1, ..found };
        }
    };
    assert_eq!(facts.applied.index.0, 3, "{what}");
    for number in 0..ROWS + 10 {
        let key = key(number);
        match state.get(&key) {
            Ok(value) if value.as_deref() == rows.get(&key).map(|value| &value[..]) => {}
            Ok(None) => found.missing_rows += 1,
            Ok(Some(value)) if existed(&key, &value) => found.stale_rows += 1,
            Ok(Some(value)) => {
                panic!("{what}: row {number} was never written: {value:?}")
            }
            Err(fault) => {
                assert_corruption(&fault, what);
                found.faults += 1;
            }
        }
    }
    match scan(&state, &key(0), &[0xff]) {
        Ok(scanned) => {
            assert!(
                scanned.iter().all(|(key, value)| existed(key, value)),
                "{what}: a scan returned a wrong row"
            );
            found.missing_rows += u32::from(scanned.len() < rows.len());
        }
        Err(fault) => {
            assert_corruption(&fault, what);
            found.faults += 1;
        }
    }
    match fixture::scrub(state.scrub_job(), 100) {
        Ok(_) => assert_eq!(
            (found.faults, found.missing_rows, found.stale_rows),
            (0, 0, 0),
            "{what}: the scrub missed the corruption"
        ),
        Err(fault) => {
            assert_corruption(&fault, what);
            found.scrub_failed = true;
        }
    }
    if let Err(fault) = write_to_corrupt_checkpoint(&mut state) {
        assert_corruption(&fault, what);
        found.write_failed = true;
    }
    found
}

/// Writes to many pages of a corrupt checkpoint. This must not abort the process.
fn write_to_corrupt_checkpoint(state: &mut State) -> Result<(), Fault> {
    for number in (0..ROWS).step_by(9) {
        state.put(&key(number), &[1; 400])?;
        state.delete(&key(number + 4))?;
    }
    state.seal_entry(Chain(1));
    let at = fixture::position(4);
    state.commit_entry(at.index, at.term, at.time);
    fixture::flush_all(state)
}

#[test]
fn corruption_is_detected_by_reads_and_by_a_scrub() {
    let (bytes, versions) = valid_checkpoint();
    let sound = check(&bytes, &versions, "the valid file");
    assert_eq!((sound.faults, sound.missing_rows, sound.scrub_failed), (0, 0, false));
    let used: Vec<usize> = (0..bytes.len() / SECTOR)
        .filter(|sector| bytes[sector * SECTOR..][..SECTOR].iter().any(|byte| *byte != 0))
        .collect();
    let mut rng = Rng::with_seed(8);
    let (mut met, mut absent, mut scrubbed, mut written) = (0, 0, 0, 0);
    for trial in 0..500 {
        let sector = used[rng.u64(..used.len() as u64) as usize];
        let at = sector * SECTOR + rng.u64(..SECTOR as u64) as usize;
        let mut bytes = bytes.clone();
        let what = match rng.u64(..5) {
            0 | 1 => {
                bytes[at] ^= 1 << rng.u64(..8);
                format!("trial {trial}: a bit of byte {at}")
            }
            2 => {
                let len = 1 + rng.u64(..64) as usize;
                bytes[at..].iter_mut().take(len).for_each(|byte| *byte = rng.u8(..));
                format!("trial {trial}: {len} bytes from {at}")
            }
            3 => {
                // The first bytes of a page contain its type and its counts.
                let at = sector * SECTOR + rng.u64(..16) as usize;
                bytes[at] = rng.u8(..);
                format!("trial {trial}: head byte {at}")
            }
            _ => {
                let other = used[rng.u64(..used.len() as u64) as usize];
                let from = if rng.u64(..3) == 0 {
                    vec![0; SECTOR]
                } else {
                    bytes[other * SECTOR..][..SECTOR].to_vec()
                };
                bytes[sector * SECTOR..][..SECTOR].copy_from_slice(&from);
                format!("trial {trial}: sector {sector} is that of {other}, or zeros")
            }
        };
        let found = check(&bytes, &versions, &what);
        met += u32::from(found.faults > 0);
        absent += u32::from(found.missing_rows + found.stale_rows > 0);
        scrubbed += u32::from(found.scrub_failed);
        written += u32::from(found.write_failed);
    }
    assert!(
        met > 60 && absent == 0 && scrubbed > 60 && written > 40,
        "{met} {absent} {scrubbed} {written}"
    );
    for cut in 1..=40 {
        let len = bytes.len() * cut / 41;
        check(&bytes[..len], &versions, &format!("cut to {len} bytes"));
    }
}

#[test]
fn a_corrupt_row_is_reported_with_its_key() {
    let disk = MemoryDisk::new();
    let (mut state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    let writes: Writes =
        (0..3).map(|number| (key(number), Some(b"a value to be found".to_vec()))).collect();
    fixture::commit(&mut state, &writes, 1);
    fixture::flush_all(&mut state).expect("flushes");
    drop(state);
    let bytes = disk.read_file(FILE).expect("exists");
    let needle = b"a value to be found";
    let last = bytes.windows(needle.len()).rposition(|window| window == needle).expect("exists");
    disk.flip_bit(FILE, last as u64);
    let (state, _) = fixture::open(&disk, usize::MAX).expect("opens");
    let faults: Vec<Fault> = (0..3).filter_map(|number| state.get(&key(number)).err()).collect();
    let [fault, _, _] = &faults[..] else { panic!("the rows share a block: {faults:?}") };
    let words = fault.to_string();
    assert!(
        words.starts_with(
            "corrupt data: cannot read checkpoint.redb: checksum mismatch in block 0 with the \
             rows near tenant 1, table 7, index 0, key 14"
        ),
        "{words}"
    );
    let words = fixture::scrub(state.scrub_job(), 100).expect_err("the row is corrupt").to_string();
    assert!(
        words.starts_with(
            "corrupt data: cannot read checkpoint.redb: checksum mismatch in block 0 with the \
             rows near tenant 1, table 7, index 0, key 14"
        ),
        "{words}"
    );
}

#[test]
fn only_corruption_faults_advise_to_move_the_file_away() {
    let disk = MemoryDisk::new();
    drop(fixture::open(&disk, usize::MAX).expect("opens"));
    let another = StateOptions { node: NodeId(0x99), ..fixture::options(usize::MAX) };
    let fault = State::open(Arc::new(disk.clone()), another).expect_err("belongs to another node");
    assert_eq!(fault.kind, FaultKind::WrongNode);
    assert!(fault.detail.ends_with("give each node its own data directory"), "{fault}");
    disk.write_file(FILE, &[7; 3 * SECTOR]);
    let fault = fixture::open(&disk, usize::MAX).expect_err("the file is not a database");
    assert!(
        fault
            .detail
            .ends_with("; move the file away and restart, and onebox rebuilds it from the log"),
        "{fault}"
    );
}

/// A disk whose listings omit the checkpoint.
#[derive(Debug)]
struct OmittingDisk(MemoryDisk);

impl Disk for OmittingDisk {
    fn open(&self, path: &str, mode: OpenMode) -> Result<Arc<dyn DiskFile>, Fault> {
        self.0.open(path, mode)
    }

    fn make_folder(&self, folder: &str) -> Result<(), Fault> {
        self.0.make_folder(folder)
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Fault> {
        let names = self.0.list(folder)?;
        Ok(names.into_iter().filter(|name| name != FILE).collect())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        self.0.rename(from, to)
    }

    fn remove(&self, path: &str) -> Result<(), Fault> {
        self.0.remove(path)
    }

    fn sync_folder(&self, folder: &str) -> Result<(), Fault> {
        self.0.sync_folder(folder)
    }

    fn free_bytes(&self) -> Result<u64, Fault> {
        self.0.free_bytes()
    }
}

#[test]
fn an_unlisted_checkpoint_is_not_overwritten() {
    let (bytes, _) = valid_checkpoint();
    let disk = MemoryDisk::new();
    disk.write_file(FILE, &bytes);
    let fault = State::open(Arc::new(OmittingDisk(disk.clone())), fixture::options(usize::MAX))
        .expect_err("exists");
    assert_eq!((fault.kind, fault.file.as_str()), (FaultKind::Corruption, FILE));
    assert!(fault.detail.contains("does not overwrite it"), "{fault}");
    assert!(
        disk.read_file(FILE).as_deref() == Some(&bytes[..]),
        "the checkpoint must be unchanged"
    );
}
