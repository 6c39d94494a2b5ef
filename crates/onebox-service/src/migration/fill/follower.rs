//! Repeats the writes of a request in the tables and indexes of a fill.
//!
//! Invariant: a failure stops the fill of the tenant, and the request succeeds. Once partitions may
//! activate the module, the request fails instead, so that no partition is left behind.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::Fill;
use super::derived::Deriver;
use crate::author::tx::abort_with;
use crate::migration::code::MigrationCode;
use crate::migration::layout::Layout;
use crate::migration::progress::{PartitionProgress, Phase, TenantProgress};
use crate::migration::{Obstacle, rebuild};
use crate::personal::Respelling;
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, EachRow};
use crate::storage::person::token_map::TokenSource;
use crate::values::failure::guarded;
use crate::workflow::Wake;
use crate::{
    Bytes, Code, EventId, Failure, Fault, Keyspace, KeyspaceMut, PersonKeys, Reason, Refusal,
    Service, TenantId, Time,
};

/// The characters of a failure that a row keeps.
const PROBLEM_CHARS_MAX: usize = 500;

/// The fill of one tenant during one request.
pub(crate) struct Follower {
    /// In a deployment, it leads from this build to the other one.
    fill: Fill,
    /// The layout of this build in a deployment.
    own: Option<&'static Layout>,
    /// This is the previous build, and the next one has led.
    is_behind: bool,
    /// See [`Fill::outdated_tables`].
    outdated: Vec<u32>,
    tenant: TenantId,
    progress: TenantProgress,
    /// Partitions may activate the module at any moment.
    is_switching: bool,
    /// The written rows that the fill has passed, with their values before the request.
    written: BTreeMap<Vec<u8>, Option<Bytes>>,
}

/// Passes all writes on, and notes them for a [`Follower`].
pub(crate) struct Watched<'w> {
    below: &'w mut dyn KeyspaceMut,
    follower: &'w mut Follower,
}

impl Follower {
    /// Returns `None` unless a fill must follow the writes of a tenant.
    #[inline]
    pub(crate) fn of(
        service: &dyn Service,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<Box<Follower>>, Fault> {
        let may_fill =
            if service.logs_rows() { service.pushed().is_some() } else { space.may_be_deploying() };
        if may_fill { Ok(Follower::read(service, space, tenant)?.map(Box::new)) } else { Ok(None) }
    }

    fn read(
        service: &dyn Service,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<Follower>, Fault> {
        let partition = PartitionProgress::read(space)?;
        let Some(fill) = partition.running_fill() else { return Ok(None) };
        let follows = |it: &TenantProgress| {
            matches!(it.phase(), Phase::Filling | Phase::Ready) && it.problem.is_none()
        };
        let own = fill.deployment.as_ref().and_then(|_| Layout::of(service.schema()));
        let (mut fill, mut is_behind) = (fill.clone(), false);
        match fill.deployment.as_mut().zip(own) {
            Some((deployment, own)) if own.id == deployment.next => {
                std::mem::swap(&mut fill.module, &mut deployment.base);
                std::mem::swap(&mut fill.tables, &mut deployment.back);
            }
            Some((deployment, _)) => is_behind = deployment.has_next_led,
            None => {}
        }
        let outdated = fill.outdated_tables().filter(|_| is_behind).collect();
        Ok(partition.of_tenant(space, tenant)?.filter(follows).map(|progress| Follower {
            fill,
            own,
            is_behind,
            outdated,
            tenant,
            progress,
            is_switching: partition.wants_new,
            written: BTreeMap::new(),
        }))
    }

    pub(crate) fn watch<'w>(&'w mut self, below: &'w mut dyn KeyspaceMut) -> Watched<'w> {
        Watched { below, follower: self }
    }

    /// Returns the table of a row that the fill has passed.
    fn source_of(&self, key: &[u8]) -> Option<u32> {
        let is_passed = self.progress.phase() == Phase::Ready || *key < *self.progress.position;
        let key = keyspace::split(key).filter(|key| is_passed && key.index == 0)?;
        self.fill.tables_from(key.table).next().map(|table| table.source)
    }

    /// Returns true if partitions may deactivate the running module at any moment.
    pub(crate) fn is_rolling_back(&self) -> bool {
        self.is_switching && self.fill.is_rollback && self.own.is_none()
    }

    /// Returns `None` unless both builds of a deployment can serve.
    pub(crate) fn builds(&self, space: &dyn Keyspace) -> Result<Option<Builds>, Fault> {
        let Some(own) = self.own.filter(|_| self.is_switching) else { return Ok(None) };
        let other = Layout::stored(space, &self.fill.module)?;
        Ok(Some(Builds { own, other, is_behind: self.is_behind }))
    }

    /// Returns the refusal of a request that would leave its partition behind in the switch.
    pub(crate) fn refusal() -> Failure {
        let message = "the version of the service is changing, and the next one rejects the rows of \
                       this request; the request had no effect";
        Failure::Refused(Refusal::platform(Code::Unavailable, message))
    }

    /// Completes a request that has succeeded.
    pub(crate) fn finish<'e>(
        mut self,
        service: &dyn Service,
        space: &mut dyn KeyspaceMut,
        mut events: impl ExactSizeIterator<Item = (Time, EventId, &'e [u8])>,
        respelling: Option<&Respelling>,
    ) -> Result<(), Failure> {
        if events.len() == 0 && self.written.is_empty() {
            return Ok(());
        }
        let code = MigrationCode::of_fill(service, &self.fill, &*space, self.tenant)?;
        if let Some((own, other)) = self.own.zip(code.layout).filter(|_| self.is_switching) {
            self.check_values([own, other], &*space, &mut events)?;
        }
        let followed = guarded(|| {
            if self.fill.replays {
                let standby = (self.tenant, code.migration.version);
                let respelling = code.respelling(respelling).map(Rc::new);
                let applied =
                    rebuild::apply(&code, &mut self.watch(space), standby, events, respelling);
                applied.map_err(|(id, failure)| match failure {
                    Failure::Bug(why) | Failure::Refused(Refusal { message: why, .. }) => {
                        let name = code.migration.schema.event_name(id);
                        Failure::Bug(format!("the new apply fails on {name}: {why}"))
                    }
                    fault @ Failure::Fault(_) => fault,
                })?;
            }
            self.follow_rows(&code, space)
        });
        match followed {
            Ok(()) if TenantProgress::read(&*space, self.tenant)?.is_some() => return Ok(()),
            // The wipe and a cancellation visit only the tenants that have this row.
            Ok(()) => {}
            Err(fault @ Failure::Fault(_)) => return Err(fault),
            Err(Failure::Refused(refusal)) if Reason::IndexLoading.explains(&refusal) => {
                return Err(Failure::Refused(refusal));
            }
            Err(Failure::Bug(_) | Failure::Refused(_))
                if self.is_switching && self.own.is_some() =>
            {
                return Err(Failure::Refused(deploying(
                    "a key or a unique index of one build rejects the rows of this request",
                )));
            }
            Err(Failure::Bug(_) | Failure::Refused(_)) if self.is_switching => {
                return Err(Follower::refusal());
            }
            Err(Failure::Bug(why) | Failure::Refused(Refusal { message: why, .. })) => {
                let why = String::from_iter(why.chars().take(PROBLEM_CHARS_MAX));
                self.progress.problem = Some(Obstacle::step_failed(&why));
            }
        }
        Ok(self.progress.write(space, self.tenant)?)
    }

    /// Refuses the events and rows that the other build of a deployment would misread.
    fn check_values<'e>(
        &self,
        [own, other]: [&Layout; 2],
        space: &dyn Keyspace,
        mut events: impl Iterator<Item = (Time, EventId, &'e [u8])>,
    ) -> Result<(), Failure> {
        let mut are_held = events.all(|(_, id, event)| other.holds_event(own, id, event));
        for key in self.written.keys() {
            let Some((source, row)) = self.source_of(key).zip(space.get(key)?) else { continue };
            are_held &= self
                .fill
                .tables_from(source)
                .all(|it| other.holds_row(own, [it.target, source], &row));
        }
        match are_held || mutant("deployment cuts a value") {
            true => Ok(()),
            false => Err(Failure::Refused(deploying(
                "one build cannot read a value that this request would store",
            ))),
        }
    }

    /// Deletes first, because two rows can exchange the values of a unique index.
    fn follow_rows(
        &self,
        code: &MigrationCode<'_>,
        space: &mut dyn KeyspaceMut,
    ) -> Result<(), Failure> {
        let deriver = Deriver { fill: &self.fill, code, tenant: self.tenant };
        // One build of a deployment can move a row whose key stays the same for the other build.
        let mut by_other_key = BTreeMap::new();
        for (key, before) in &self.written {
            let Some(row) = before else { continue };
            let source = self.source_of(key).expect("only such rows are noted");
            by_other_key.extend(deriver.key_of_other_build(source, row).map(|other| (other, row)));
            let rows = self.fill.tables_from(source).flat_map(|table| deriver.derive(table, row));
            for (owned, _) in rows.flat_map(|row| row.owned) {
                space.delete(&owned)?;
            }
        }
        for (key, before) in &self.written {
            if before.is_none() && mutant("fill misses an inserted row") {
                continue;
            }
            if let Some(row) = space.get(key)? {
                let other =
                    self.source_of(key).and_then(|source| deriver.key_of_other_build(source, &row));
                let before =
                    other.and_then(|it| by_other_key.get(&it).copied()).or(before.as_ref());
                deriver.add(space, (key, &row), before.map(|it| &it[..]))?;
            }
        }
        Ok(())
    }
}

/// The two builds of a deployment. The gateway of a request can have either one.
pub(crate) struct Builds {
    own: &'static Layout,
    other: &'static Layout,
    is_behind: bool,
}

impl Builds {
    /// Refuses a request of which this build would lose a part. The journal of a run has values without a
    /// declared type, so only the next build may continue it.
    pub(crate) fn check_request(&self, method: &str, request: &[u8]) -> Result<(), Failure> {
        let problem = if self.is_behind && Wake::of(request).is_some() {
            "the next build may have written the journal of this run"
        } else if !self.own.holds_request(self.other, method, request) {
            "one build lacks a field of this request, or would cut its value"
        } else {
            return Ok(());
        };
        Err(Failure::Refused(deploying(problem)))
    }

    pub(crate) fn check_response(&self, method: &str, response: &[u8]) -> Result<(), Failure> {
        match self.other.holds_response(self.own, method, response) {
            true => Ok(()),
            false => {
                Err(Failure::Refused(deploying("one build would cut a value of the response")))
            }
        }
    }
}

fn deploying(problem: &str) -> Refusal {
    let message = format!(
        "a deployment is changing the tables, and {problem}; the request had no effect; repeat it after \
         the deployment"
    );
    Refusal::platform(Code::Unavailable, message)
}

impl Watched<'_> {
    fn check_read(&self, key: &[u8]) {
        let is_in = |table: &u32| keyspace::split(key).is_some_and(|key| key.table == *table);
        if self.follower.outdated.iter().any(is_in) {
            abort_with(deploying(
                "the leader's build reads a table that the next build no longer writes in full",
            ));
        }
    }

    fn note(&mut self, key: &[u8]) -> Result<(), Fault> {
        if self.follower.source_of(key).is_some() && !self.follower.written.contains_key(key) {
            self.follower.written.insert(key.to_vec(), self.below.get(key)?);
        }
        Ok(())
    }
}

impl Keyspace for Watched<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.check_read(key);
        self.below.get(key)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.below.token_source(head)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.check_read(from);
        self.below.scan(from, to, each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.check_read(from);
        self.below.scan_backward(from, to, each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.below.person_keys()
    }
}

impl KeyspaceMut for Watched<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.note(key)?;
        self.below.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.note(key)?;
        self.below.delete(key)
    }
}
