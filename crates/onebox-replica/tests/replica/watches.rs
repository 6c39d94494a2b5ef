//! Compares live queries with fresh ones, after random writes and deletions.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_replica::watches::{RecordingReads, Watches};
use onebox_service::attempt::WatchId;
use onebox_service::keyspace::EachRow;
use onebox_service::{Bytes, Fault, Keyspace};
use onebox_store::LogIndex;
use onebox_store::state::ChangedKeys;
use proptest::collection::vec;
use proptest::prelude::*;

use crate::property_checks::check;

#[derive(Clone, Default)]
struct Rows(BTreeMap<Vec<u8>, u8>);

impl Keyspace for Rows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.0.get(key).map(|value| Bytes::from(&[*value][..])))
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let mut rows = self.0.iter().filter(|(key, _)| (from..to).contains(&&key[..]));
        let _ = rows.try_for_each(|(key, value)| each(key, &[*value]));
        Ok(())
    }
}

#[derive(Debug, Clone)]
enum Read {
    Get(Vec<u8>),
    Scan { from: Vec<u8>, to: Vec<u8>, limit: usize, is_backward: bool },
}

fn run(query: &[Read], space: &dyn Keyspace) -> Vec<Vec<u8>> {
    let mut result = Vec::new();
    for read in query {
        match read {
            Read::Get(key) => result.push(space.get(key).unwrap().unwrap_or_default().to_vec()),
            Read::Scan { from, to, limit, is_backward } => {
                let end = result.len() + limit;
                let mut each = |key: &[u8], value: &[u8]| {
                    result.push([key, value].concat());
                    if result.len() < end {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    }
                };
                match is_backward {
                    true => space.scan_backward(from, to, &mut each).unwrap(),
                    false => space.scan(from, to, &mut each).unwrap(),
                }
            }
        }
    }
    result
}

fn watch(watches: &mut Watches<()>, id: u128, query: &[Read], rows: &Rows, at: u64) {
    let recording = RecordingReads::of(rows);
    run(query, &recording);
    watches.add(WatchId(id), LogIndex(at), recording.finish(), ());
}

fn commit(watches: &mut Watches<()>, at: u64, key: &[u8]) {
    let mut keys = ChangedKeys::default();
    keys.push(key);
    watches.commit(LogIndex(at), Some(keys));
}

#[test]
fn a_watch_without_a_change_equals_a_fresh_query() {
    let key = || vec(0..5_u8, 0..5);
    let scan = (key(), key(), 1..5_usize, any::<bool>())
        .prop_map(|(from, to, limit, is_backward)| Read::Scan { from, to, limit, is_backward });
    let query = prop_oneof![3 => vec(scan, 1..3), 1 => vec(key().prop_map(Read::Get), 1..120)];
    let writes = vec((key(), any::<Option<u8>>(), 0..3_u64), 40);
    check(100, (vec(query, 3), writes), |(queries, writes)| {
        let (mut watches, mut states, mut ran_at) =
            (Watches::default(), vec![Rows::default()], [0; 3]);
        for (at, (key, value, lag)) in (1_u64..).zip(writes) {
            let mut rows = states.last().unwrap().clone();
            commit(&mut watches, at, &key);
            match value {
                Some(value) => rows.0.insert(key, value),
                None => rows.0.remove(&key),
            };
            states.push(rows);
            for ((id, query), ran_at) in (0..).zip(&queries).zip(&mut ran_at) {
                if watches.unchanged_since(WatchId(id), LogIndex(*ran_at)).is_some() {
                    assert_eq!(
                        run(query, &states[*ran_at as usize]),
                        run(query, &states[at as usize])
                    );
                } else {
                    // Further entries are committed while the query runs.
                    *ran_at = at.saturating_sub(lag);
                    watch(&mut watches, id, query, &states[*ran_at as usize], *ran_at);
                }
            }
        }
    });
}

#[test]
fn only_an_insert_into_the_scanned_part_of_a_range_wakes_its_watch() {
    let rows = Rows([b"b3", b"b5", b"b7"].map(|key| (key.to_vec(), 0)).into());
    let query =
        [Read::Scan { from: b"b".to_vec(), to: b"b\xff".to_vec(), limit: 2, is_backward: false }];
    let mut watches = Watches::default();
    watch(&mut watches, 0, &query, &rows, 0);
    for (at, (key, count)) in (1..).zip([(b"a9", 1), (b"b6", 1), (b"c0", 1), (b"b4", 0)]) {
        commit(&mut watches, at, key);
        assert_eq!(watches.count(), count, "{key:?}");
    }
}
