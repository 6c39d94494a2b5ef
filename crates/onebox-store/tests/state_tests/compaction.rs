//! Many flushes of different shapes split, layer and empty the regions of the checkpoint. Its rows
//! must always equal those of a map.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::Keyspace;
use onebox_store::Disk;
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{SnapshotImport, State, StateOptions};

use crate::fixture::{self, Rows, Writes, random_bytes};

const KEYS: u16 = 4_000;

fn key(number: u16) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn random_writes(rng: &mut Rng) -> Writes {
    let first = rng.u16(..KEYS);
    let adjacent = (first.saturating_sub(1_000)..first).map(key);
    match rng.u8(..30) {
        0 => (0..KEYS).map(|number| (key(number), None)).collect(),
        1 | 2 => adjacent.map(|key| (key, None)).collect(),
        3..8 => adjacent.map(|key| (key, Some(random_bytes(rng, 40)))).collect(),
        8 => vec![(key(first), Some(random_bytes(rng, 30_000)))],
        _ => (0..rng.u8(1..))
            .map(|_| (key(rng.u16(..KEYS)), (rng.u8(..20) > 0).then(|| random_bytes(rng, 40))))
            .collect(),
    }
}

#[test]
fn the_checkpoint_equals_a_map_after_each_flush() {
    for cache_bytes in [8 << 10, 128 << 10, 512 << 10] {
        let (disk, mut rng) = (MemoryDisk::new(), Rng::with_seed(cache_bytes as u64));
        let options = StateOptions { cache_bytes, ..fixture::options(usize::MAX) };
        let open = || State::open(Arc::new(disk.clone()), options).expect("opens").0;
        let (mut state, mut rows) = (open(), Rows::new());
        for index in 1..=80 {
            let (what, writes) = (format!("{cache_bytes}, flush {index}"), random_writes(&mut rng));
            fixture::apply(&mut rows, &writes);
            fixture::commit(&mut state, &writes, index);
            fixture::flush_all(&mut state).expect("flushes");
            if rng.u8(..8) == 0 {
                drop(state);
                state = open();
            }
            let view = state.view();
            fixture::assert_holds(&view, &rows, &what);
            for (key, _) in &writes {
                assert_eq!(view.get(key).unwrap().is_some(), rows.contains_key(key), "{what}");
            }
            let first = rng.u16(..KEYS);
            let (from, to) = (key(first), key(first + 300));
            let scanned = fixture::scan(&view, &from, &to).expect("scans");
            let scanned = scanned.iter().map(|(key, value)| (key, value));
            assert!(scanned.eq(rows.range(from..to)), "{what}");
        }
    }
}

#[test]
fn a_snapshot_larger_than_the_import_buffer_is_complete() {
    let writes: Writes = (0..KEYS).map(|number| (key(number), Some(vec![7; 2_500]))).collect();
    let (mut state, _) = fixture::open(&MemoryDisk::new(), usize::MAX).expect("opens");
    fixture::commit(&mut state, &writes, 1);
    fixture::flush_all(&mut state).expect("flushes");
    let (source, disk) = (state.snapshot(), MemoryDisk::new());
    let mut import = SnapshotImport::begin(&disk, source.metadata()).expect("begins");
    while import.rows() < KEYS.into() {
        let (rows, _) = source.rows_after(import.last_key(), 1 << 20).expect("reads");
        import.add(&rows).expect("writes");
    }
    import.finish(&disk, fixture::NODE).expect("finishes");
    disk.rename("snapshot.redb", "checkpoint.redb").expect("exists");
    let (copy, _) = fixture::open(&disk, usize::MAX).expect("opens");
    assert_eq!(fixture::scrub(copy.scrub_job(), 100), Ok(KEYS.into()));
}
