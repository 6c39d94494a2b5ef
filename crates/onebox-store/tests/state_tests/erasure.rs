//! An encrypted checkpoint must equal a map, also after the keys of deleted tenants are destroyed.

use std::sync::Arc;

use fastrand::Rng;
use onebox_service::{TenantId, keyspace};
use onebox_store::keys::owner_of;
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{State, StateOptions};

use crate::fixture::{self, EncryptedDisk, FLUSH_RESERVE_BYTES, Rows, Writes, random_bytes};

fn random_writes(rng: &mut Rng, tenants: &[u64], count: usize) -> Writes {
    let write = |_| {
        let key =
            keyspace::key(TenantId(tenants[rng.usize(..tenants.len())]), 1, 0, &rng.u64(..200));
        (key, (rng.u8(..10) > 0).then(|| random_bytes(rng, 1_000)))
    };
    (0..count).map(write).collect()
}

/// Writes and flushes an entry, and changes the model.
fn write(state: &mut State, rows: &mut Rows, writes: &Writes) {
    fixture::apply(rows, writes);
    fixture::commit(state, writes, state.applied().index.0 + 1);
    fixture::flush_all(state).expect("flushes");
}

#[test]
fn the_destruction_of_keys_changes_no_rows_of_other_tenants() {
    for seed in 0..4 {
        let (mut rng, postpones_merges) = (Rng::with_seed(seed), seed > 0);
        let disk = EncryptedDisk::new(MemoryDisk::new());
        let options = StateOptions { cache_bytes: 512 << 10, ..fixture::options(usize::MAX) };
        let open = || State::open(Arc::clone(&disk) as _, options).expect("opens").0;
        let (mut state, mut rows, mut tenants) = (open(), Rows::new(), vec![1, 2, 3, 4, 5]);
        write(&mut state, &mut rows, &random_writes(&mut rng, &tenants, 1_000));
        let mut has_unreadable_rows = false;
        while tenants.len() > 2 {
            let erased = TenantId(tenants.remove(rng.usize(1..tenants.len() - 1)));
            let deleted = rows.keys().filter(|key| owner_of(key) == erased);
            let deleted: Writes = deleted.map(|key| (key.clone(), None)).collect();
            if postpones_merges {
                // The space suffices for tombstones in two regions, but not for the merge of one.
                *disk.free_bytes.lock().unwrap() = FLUSH_RESERVE_BYTES + (72 << 10);
            }
            deleted.chunks(16).for_each(|step| write(&mut state, &mut rows, &step.to_vec()));
            *disk.free_bytes.lock().unwrap() = u64::MAX;
            disk.tree.lock().unwrap().destroy(0, erased);
            for round in 0..4 {
                // The next flush sweeps the unreadable rows.
                let is_first = round == 0 && tenants.len() == 4;
                if is_first || round == 2 || rng.bool() {
                    drop(state);
                    state = open();
                    has_unreadable_rows |= state.snapshot().has_unreadable_rows(erased).unwrap();
                }
                write(&mut state, &mut rows, &random_writes(&mut rng, &tenants, 4 << (2 * round)));
                let what = format!("seed {seed}, without {erased}, round {round}");
                fixture::assert_holds(&state.view(), &rows, &what);
                assert_eq!(fixture::scrub(state.scrub_job(), 50), Ok(rows.len() as u64), "{what}");
            }
        }
        assert!(has_unreadable_rows || !postpones_merges, "seed {seed} postpones no merge");
    }
}
