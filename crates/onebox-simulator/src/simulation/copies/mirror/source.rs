//! The cluster as the source of a simulated mirror, and the rows that the mirror must have.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_copies::mirror::Source;
use onebox_copies::second_site::Primary;
use onebox_replica::peer::{SnapshotChunk, SnapshotRequest, SnapshotRow};
use onebox_service::person::{erased_at, person_of};
use onebox_service::personal::{Opener, Stored};
use onebox_service::{Keyspace, Sealed, TenantId, keyspace};
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;
use onebox_store::state::{SnapshotSource, State};

use crate::invariants::tenants::Tenant;
use crate::simulation::Simulation;
use crate::simulation::copies::leaders::Leaders;
use crate::simulation::copies::reference::{READABLE, Reference};

/// The rows of a tenant, by table and key.
pub(super) type TenantRows = BTreeMap<(u32, Vec<u8>), Vec<u8>>;

/// The clear rows of a tenant. A row without a value may have any.
type ExpectedRows = BTreeMap<(u32, Vec<u8>), Option<Vec<u8>>>;

/// The tenants of a partition after an entry.
#[derive(Default)]
pub(super) struct Expected<'s> {
    pub(super) served: BTreeMap<&'s str, (TenantId, ExpectedRows)>,
    pub(super) erased: Vec<&'s str>,
}

pub(super) struct Cluster<'s> {
    pub(super) leaders: Leaders<'s>,
    /// For each partition: the state of its snapshots, and the last snapshot.
    pub(super) snapshots: &'s mut [(Reference, Option<SnapshotSource>)],
    /// The leaders lack the entries before these ones.
    pub(super) trimmed: &'s [LogIndex],
    /// Becomes true if a leader lacks a requested entry.
    pub(super) has_gaps: &'s mut bool,
}

impl<'s> Expected<'s> {
    pub(super) fn of(simulation: &'s Simulation, partition: usize, state: &State) -> Expected<'s> {
        let mut expected = Expected::default();
        let checker = &simulation.partitions[partition].checker;
        let erased = checker.erased.names.iter().map(String::as_str);
        expected.erased.extend(
            erased.filter(|name| {
                onebox_replica::erased_refusal(state, name).expect(READABLE).is_some()
            }),
        );
        for (&id, tenant) in &checker.ids {
            let Tenant { name, history, .. } = &simulation.tenants.all[*tenant];
            if onebox_replica::tenant(state, name).expect(READABLE) != Some(id) {
                continue;
            }
            let opener = Opener::new(&*simulation.service, state, id).expect(READABLE);
            // The mirror can lack a key whose erasure is in a later entry, or is lost in a disaster.
            let is_uncertain = |person: String| {
                simulation.plan.is_encrypted
                    && history.persons.owners.erased.contains(&person)
                    && erased_at(state, id, &person).expect(READABLE).is_none()
            };
            let mut rows = ExpectedRows::new();
            for table in simulation.service.schema().tables {
                let [from, to] = [0, 1].map(|index| keyspace::key(id, table.id, index, &()));
                let scanned = state.scan(&from, &to, &mut |key, value| {
                    let mut is_certain = true;
                    if let Some(fields) = opener.fields() {
                        fields.visit(table.row, value, &mut |it| {
                            is_certain &= !person_of(it.value).is_some_and(is_uncertain);
                        });
                    }
                    let clear = opener
                        .open(Stored::Row(table.row), Sealed::from_stored(value))
                        .expect(READABLE);
                    let clear = is_certain.then(|| clear.into_owned());
                    rows.insert((table.id, key[from.len()..].to_vec()), clear);
                    ControlFlow::Continue(())
                });
                scanned.expect(READABLE);
            }
            expected.served.insert(name, (id, rows));
        }
        expected
    }

    /// Returns true if the partition serves a tenant under this id, with these rows.
    pub(super) fn has_rows(&self, name: &str, id: TenantId, rows: &TenantRows) -> bool {
        self.served.get(name).is_some_and(|(served, expected)| {
            let mut pairs = expected.values().zip(rows.values());
            *served == id
                && expected.keys().eq(rows.keys())
                && pairs.all(|(expected, row)| expected.as_ref().is_none_or(|it| it == row))
        })
    }
}

impl Source for Cluster<'_> {
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String> {
        self.leaders.committed(partition)
    }

    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        let entries =
            self.leaders.entries(partition, from.max(self.trimmed[partition as usize]))?;
        *self.has_gaps |= entries.first().is_none_or(|entry| entry.index != from);
        Ok(entries)
    }

    fn rows(&mut self, number: u32, request: SnapshotRequest) -> Result<SnapshotChunk, String> {
        let (last, (reference, snapshot)) =
            (self.committed(number)?, &mut self.snapshots[number as usize]);
        let Leaders { simulation, random, .. } = &mut self.leaders;
        let is_requested =
            |kept: &SnapshotSource| kept.metadata().applied.index.0 == request.snapshot_index;
        let (source, after_key) =
            match snapshot.take().filter(is_requested).filter(|_| !random.one_in(16)) {
                Some(source) => (source, request.after_key),
                None if last.0 < request.index_min => return Err("the leader is behind".to_owned()),
                None => (flush(reference.at(simulation, number as usize, last)), [][..].into()),
            };
        let bytes = random.between(2_000, 80_000) as usize;
        let (rows, is_last) = source.rows_after(&after_key, bytes).expect(READABLE);
        let (metadata, hash) = (source.metadata(), |hash: u128| hash.to_le_bytes().to_vec().into());
        let rows =
            rows.into_iter().map(|(key, value)| (key.to_vec().into(), value.to_vec().into()));
        Ok(SnapshotChunk {
            snapshot_index: metadata.applied.index.0,
            term: metadata.applied.term.0,
            time: metadata.applied.time.0,
            chain: hash(metadata.chain.0),
            digest: hash(metadata.digest.0),
            log_hash: hash(metadata.log_hash.0),
            rows_total: metadata.rows,
            rows: rows.map(|(key, value)| SnapshotRow { key, value }).collect(),
            keyring: snapshot.insert(source).keys().id(),
            after_key,
            is_last,
            ..SnapshotChunk::default()
        })
    }
}

fn flush(state: &mut State) -> SnapshotSource {
    state.request_flush();
    while let Some(job) = state.begin_flush() {
        drop(state.flushed(job.run().expect(READABLE)));
    }
    state.snapshot()
}
