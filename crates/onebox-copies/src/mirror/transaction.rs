//! Writes one transaction of a mirror: decides the owner of each tenant, then writes changes and
//! copies.
//!
//! The mirror reads each partition at its own pace, so a tenant that moves may be in two local
//! replicas, or in none. Invariant: a tenant keeps its owner until that partition gives it up. It
//! then keeps its rows until another partition serves it. A copy replaces all its rows at once.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use onebox_replica::limits::{MIRROR_WRITE_BYTES_MAX, MIRROR_WRITE_ROWS_MAX};
use onebox_replica::tenants::directory;
use onebox_service::mutant::mutant;
use onebox_service::person::person_of;
use onebox_service::personal::Opener;
use onebox_service::{Fault, Keyspace, Schema, TenantId, keyspace};

use super::replica::{Changes, LocalReplica, split_key};
use super::{Commit, Database, Failure, Owner, Progress, Row, Stored, Target};

pub(super) struct Transaction<'t> {
    schema: &'static Schema,
    database: &'t mut dyn Database,
    progress: &'t mut dyn FnMut(Progress),
    /// The rows that wait for a write, by target and table.
    buffer: BTreeMap<(Target, u32), Vec<Row>>,
    buffered_bytes: usize,
    rows: u64,
}

impl<'t> Transaction<'t> {
    /// Continues the transaction that the database has begun.
    pub(super) fn new(
        schema: &'static Schema,
        database: &'t mut dyn Database,
        progress: &'t mut dyn FnMut(Progress),
    ) -> Transaction<'t> {
        let buffer = BTreeMap::new();
        Transaction { schema, database, progress, buffer, buffered_bytes: 0, rows: 0 }
    }

    /// Brings the database to the positions of the replicas, which must be ready.
    pub(super) fn run(
        mut self,
        replicas: &[LocalReplica],
        stored: &Stored,
    ) -> Result<Commit, Failure> {
        let commit = plan(replicas, stored)?;
        let copies = || commit.changed.iter().filter_map(|(name, owner)| Some((name, (*owner)?)));
        let known =
            copies().map(|(name, _)| name).filter(|name| stored.tenants.contains_key(*name));
        let replaced: Vec<String> = known.chain(&commit.removed).cloned().collect();
        if !replaced.is_empty() {
            (self.progress)(Progress::Replacing(replaced.len()));
        }
        for (partition, replica) in (0..).zip(replicas) {
            self.write_changes(replica, |name, tenant| {
                let is_owner = stored.tenants.get(name) == Some(&Some(Owner { partition, tenant }));
                (is_owner || mutant("mirror follows a former owner"))
                    && !commit.changed.contains_key(name)
            })?;
        }
        for (name, owner) in copies() {
            let target =
                if stored.tenants.contains_key(name) { Target::Shadow } else { Target::Live };
            self.copy(&replicas[owner.partition as usize], (name, owner), target)?;
        }
        self.write_buffer()?;
        if !replaced.is_empty() {
            self.database.swap(&replaced).map_err(Failure::Database)?;
        }
        self.database.commit(&commit).map_err(Failure::Database)?;
        Ok(commit)
    }

    fn write_changes(
        &mut self,
        replica: &LocalReplica,
        is_followed: impl Fn(&str, TenantId) -> bool,
    ) -> Result<(), Failure> {
        let Changes { keys, erased, .. } = replica.changes();
        let mut by_tenant = BTreeMap::from_iter(erased.keys().map(|id| (*id, Vec::new())));
        keys.iter().for_each(|key| by_tenant.entry(split_key(key).0).or_default().push(key));
        for (id, keys) in by_tenant {
            let name: Arc<str> = directory::tenant_name(replica.state(), id)?.into();
            if !is_followed(&name, id) {
                continue;
            }
            let rows = replica.opener(id)?;
            keys.into_iter().try_for_each(|key| self.write_row(&rows, &name, key))?;
            if erased.contains_key(&id) {
                self.write_erased(replica, &name, id)?;
            }
        }
        Ok(())
    }

    fn write_row(&mut self, rows: &Opener<'_>, name: &Arc<str>, key: &[u8]) -> Result<(), Failure> {
        let (_, table, _, fields) = split_key(key);
        // A push has not reached partition 0 yet. Its arrival there causes a copy.
        if self.schema.tables.iter().all(|it| it.id != table) {
            return Ok(());
        }
        let mut value = Vec::new();
        let value = rows.copy_value(key, &mut value)?.then_some(value);
        self.push(
            (Target::Live, table),
            Row { tenant: Arc::clone(name), key: fields.to_vec(), value },
        )
    }

    /// Writes the unchanged rows that have a value of a newly erased person. No index leads to
    /// these rows, so one scan serves all erasures of the transaction.
    fn write_erased(
        &mut self,
        replica: &LocalReplica,
        name: &Arc<str>,
        id: TenantId,
    ) -> Result<(), Failure> {
        let Changes { keys, erased, .. } = replica.changes();
        let rows = replica.opener(id)?;
        let Some(fields) = rows.fields() else { return Ok(()) };
        let tables = self.schema.tables;
        for table in tables.iter().filter(|table| fields.has(table.row)) {
            let head = keyspace::key(id, table.id, 0, &());
            let mut written = Ok(());
            replica.state().scan(
                &head,
                &keyspace::end_of_prefix(head.clone()),
                &mut |key, row| {
                    let mut is_affected = false;
                    fields.visit(table.row, row, &mut |it| {
                        let owner = person_of(it.value).or(it.person.map(str::to_owned));
                        is_affected |= owner.is_some_and(|it| erased[&id].contains(&it));
                    });
                    if is_affected && !keys.contains(key) {
                        written = self.write_row(&rows, name, key);
                    }
                    if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                },
            )?;
            written?;
        }
        Ok(())
    }

    fn copy(
        &mut self,
        replica: &LocalReplica,
        (name, owner): (&str, Owner),
        target: Target,
    ) -> Result<(), Failure> {
        let name: Arc<str> = name.into();
        let rows = replica.opener(owner.tenant)?;
        for table in self.schema.tables {
            let (head, mut pushed) = (keyspace::key(owner.tenant, table.id, 0, &()), Ok(()));
            let end = keyspace::end_of_prefix(head.clone());
            rows.scan(&head, &end, &mut |key, value| {
                let (tenant, key) = (Arc::clone(&name), key[head.len()..].to_vec());
                pushed =
                    self.push((target, table.id), Row { tenant, key, value: Some(value.into()) });
                if pushed.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
            pushed?;
        }
        Ok(())
    }

    fn push(&mut self, table: (Target, u32), row: Row) -> Result<(), Failure> {
        self.buffered_bytes += row.key.len() + row.value.as_ref().map_or(0, Vec::len);
        self.rows += 1;
        self.buffer.entry(table).or_default().push(row);
        if self.rows.is_multiple_of(MIRROR_WRITE_ROWS_MAX)
            || self.buffered_bytes >= MIRROR_WRITE_BYTES_MAX
        {
            self.write_buffer()?;
            (self.progress)(Progress::Written(self.rows));
        }
        Ok(())
    }

    fn write_buffer(&mut self) -> Result<(), Failure> {
        self.buffered_bytes = 0;
        while let Some(((target, table), rows)) = self.buffer.pop_first() {
            self.database.write(target, table, &rows).map_err(Failure::Database)?;
        }
        Ok(())
    }
}

/// Returns the positions and the tenants after the transaction. Each changed tenant with an owner
/// needs a copy.
fn plan(replicas: &[LocalReplica], stored: &Stored) -> Result<Commit, Fault> {
    let positions = replicas.iter().map(|it| (it.position(), it.complete_until())).collect();
    let mut commit = Commit { positions, ..Commit::default() };
    let timeline = stored.header.positions.get(&0).map(|position| position.timeline);
    let is_same_timeline = timeline == Some(replicas[0].position().timeline);
    let is_current = |owner: Owner| !replicas[owner.partition as usize].has_gap(&stored.header);
    for name in names_to_review(replicas, stored)? {
        let known = stored.tenants.get(&name).copied();
        let (mut candidates, mut is_erased) = (Vec::new(), false);
        for replica in replicas {
            candidates.extend(replica.owner(&name)?);
            is_erased |= directory::erased_refusal(replica.state(), &name)?.is_some();
        }
        let kept = known.flatten().filter(|owner| candidates.contains(owner));
        match kept.or(candidates.first().copied()) {
            Some(owner) if !is_erased => {
                if kept.is_none() || !is_current(owner) {
                    commit.changed.insert(name, Some(owner));
                }
            }
            None if !is_erased && is_same_timeline => {
                commit.changed.extend(known.flatten().map(|_| (name, None)));
            }
            Some(_) | None => commit.removed.extend(known.map(|_| name)),
        }
    }
    Ok(commit)
}

/// Returns the tenants whose owners may have changed.
fn names_to_review(replicas: &[LocalReplica], stored: &Stored) -> Result<BTreeSet<String>, Fault> {
    let mut names: BTreeSet<_> =
        replicas.iter().flat_map(|replica| replica.changes().tenants.iter().cloned()).collect();
    if stored.committed_at.is_none() || replicas.iter().any(|it| it.has_gap(&stored.header)) {
        names.extend(stored.tenants.keys().cloned().chain(["default".to_owned()]));
        for replica in replicas {
            names.extend(directory::tenant_names(replica.state(), "", usize::MAX)?);
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::{Header, Tenants};

    static SCHEMA: Schema = Schema {
        name: "",
        service: "",
        methods: &[],
        events: &[],
        refusals: &[],
        tables: &[],
        draft: 0,
        descriptors: &[],
    };

    /// Records the number of rows in each write.
    impl Database for Vec<usize> {
        fn write(&mut self, _: Target, _: u32, rows: &[Row]) -> Result<(), String> {
            self.push(rows.len());
            Ok(())
        }
        fn begin(&mut self) -> Result<Header, String> {
            unreachable!()
        }
        fn set_schema(&mut self, _: &'static Schema) {}
        fn claim(&mut self, _: u64) -> Result<Tenants, String> {
            unreachable!()
        }
        fn swap(&mut self, _: &[String]) -> Result<(), String> {
            unreachable!()
        }
        fn commit(&mut self, _: &Commit) -> Result<(), String> {
            unreachable!()
        }
    }

    #[test]
    fn writes_are_bounded_by_rows_and_bytes() {
        let (mut writes, progress) = (Vec::new(), &mut |_| {});
        let mut transaction = Transaction::new(&SCHEMA, &mut writes, progress);
        let sizes = (0..MIRROR_WRITE_ROWS_MAX).map(|_| 1).chain([MIRROR_WRITE_BYTES_MAX / 2; 3]);
        for size in sizes {
            let row = Row { tenant: "".into(), key: Vec::new(), value: Some(vec![0; size]) };
            assert!(transaction.push((Target::Live, 1), row).is_ok());
        }
        assert_eq!(writes, [MIRROR_WRITE_ROWS_MAX as usize, 2]);
    }
}
