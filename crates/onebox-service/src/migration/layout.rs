//! A *layout* is the form in which a Rust build stores its tables. A *deployment* is the
//! [fill](super::fill) that leads to another layout, together with the restart of the nodes.
//!
//! ```text
//! the running build fills ──► ready: either build serves ──► all nodes have the next build: end
//! ```
//!
//! Neither build has the code of the other. The log therefore stores a description of both, from which a
//! leader computes the keys of the other layout.
//!
//! Invariants: from *ready* to the end, both layouts have all rows, each row has the fields of both, and
//! the log has the rows of each request. A request whose values the other build cannot hold is refused.

mod abandoned;
mod changes;
mod description;
mod messages;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Mutex, PoisonError};

use onebox_difference::{Difference, Effect, Types};

pub use self::abandoned::AbandonedField;
pub use self::changes::{LayoutChange, Misfit};
use self::description::Facts;
use self::messages::Messages;
use super::outline::TableOutline;
use super::progress::PartitionProgress;
use super::step::Action;
use crate::author::logged_rows;
use crate::interfaces::function_runtime::ModuleId;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::BUILD_DESCRIPTION;
use crate::{EventId, Fault, FaultKind, Keyspace, Schema, Service, TenantId};

/// The largest description of a build.
pub const DESCRIPTION_BYTES_MAX: usize = 512 << 10;
/// The operation in the fault of a build whose layout the data lacks.
const USE_TABLES: &str = "use";

/// Returns true for the fault of a build whose layout the data lacks.
#[must_use]
pub fn is_other_layout(fault: &Fault) -> bool {
    fault.kind == FaultKind::Version && fault.operation == USE_TABLES
}

/// The tables of a build, without its code. Like a schema, it stays in memory until the process ends.
pub struct Layout {
    /// 0 until the first edit that needs a deployment.
    pub id: u64,
    /// Has the tables, the events and the descriptors, and no methods.
    pub schema: &'static Schema,
    /// The form in commands and in the log.
    pub description: Vec<u8>,
    /// The hash of the description.
    pub hash: ModuleId,
    /// In the order of the schema.
    tables: Vec<TableOutline>,
    /// The last version of `apply` that fills or replaces a table, or 0.
    last_migration: u32,
    facts: Facts,
    messages: &'static Messages,
    types: Types,
}

/// Returns the layout of a build, or `None` for a service in TypeScript.
pub fn id_of(service: &dyn Service) -> Option<u64> {
    (!service.logs_rows()).then(|| description::last_layout(service.schema().descriptors))
}

/// Checks that a build with a layout can read and write the tables of a partition.
///
/// # Errors
/// States which build the data needs.
pub fn check_fits(schema: &'static Schema, own: u64, row: &PartitionProgress) -> Result<(), Fault> {
    if row.fits_since(own).is_some() {
        return Ok(());
    }
    let advice = match Layout::of(schema).is_some_and(|it| it.follows(row.layout)) {
        true => {
            "that of an earlier build; keep that build on all nodes until `migrate prepare` of this one \
             has ended; older backups and log entries need the earlier build, too"
        }
        false => {
            "that of a later build, or of another branch; use that build; a cluster returns to this one \
             only after `migrate prepare --back`"
        }
    };
    let detail = format!(
        "this build has the layout {own:016x}, and the data has {:016x}, {advice} (see \
         docs/build/rust-tables.md)",
        row.layout
    );
    Err(Fault::new(FaultKind::Version, USE_TABLES, "the tables", detail))
}

/// Checks the parts of a starting build that the id of its layout does not cover.
///
/// # Errors
/// The build was edited after its preparation, it misreads the events of an undone build, or a row cannot
/// be read.
pub fn check_prepared(
    schema: &'static Schema,
    space: &dyn Keyspace,
    row: &PartitionProgress,
) -> Result<(), Fault> {
    if !row.abandoned_fields.is_empty()
        && let Some(Err(misfit)) =
            Layout::of(schema).map(|it| it.check_abandoned(&row.abandoned_fields))
    {
        return Err(Fault::new(FaultKind::Version, "read", "the events", misfit.to_string()));
    }
    let Some((fill, deployment)) = row.running_fill().zip(row.deployment()) else { return Ok(()) };
    let prepared = Layout::stored(space, &fill.module)?;
    if Layout::of(schema).is_none_or(|own| own.id != deployment.next || own.stores_like(prepared)) {
        return Ok(());
    }
    let detail = "they were prepared for a build with other fields; use that build, or run `migrate cancel`, \
                  and then `migrate prepare` with this one";
    Err(Fault::new(FaultKind::Version, USE_TABLES, "the tables", detail))
}

/// Returns the layouts of the builds that may forward requests to a leader with this state.
///
/// # Errors
/// A row cannot be read.
pub fn served(service: &dyn Service, space: &dyn Keyspace) -> Result<Vec<u64>, Fault> {
    let mut layouts = Vec::from_iter(id_of(service));
    if !layouts.is_empty() && space.may_be_deploying() {
        let row = PartitionProgress::read(space)?;
        let ready = row.deployment().filter(|_| row.wants_new);
        layouts.extend(ready.into_iter().flat_map(|it| [row.layout, it.next]));
    }
    Ok(layouts)
}

/// Returns the layouts of this build and of the next one, if a deployment is replacing this build.
///
/// # Errors
/// A row cannot be read.
pub fn replacement(
    service: &dyn Service,
    space: &dyn Keyspace,
) -> Result<Option<[&'static Layout; 2]>, Fault> {
    if !space.may_be_deploying() {
        return Ok(None);
    }
    let row = PartitionProgress::read(space)?;
    let Some((fill, deployment)) = row.running_fill().zip(row.deployment()) else {
        return Ok(None);
    };
    let own = Layout::of(service.schema()).filter(|own| own.id != deployment.next);
    own.map(|own| Ok([own, Layout::stored(space, &fill.module)?])).transpose()
}

static LOADED: Mutex<BTreeMap<ModuleId, &'static Layout>> = Mutex::new(BTreeMap::new());

impl Layout {
    /// Returns the layout of this build, or `None` for a schema without generated descriptors.
    pub fn of(schema: &'static Schema) -> Option<&'static Layout> {
        static OWN: Mutex<BTreeMap<usize, Option<&'static Layout>>> = Mutex::new(BTreeMap::new());
        let mut known = OWN.lock().unwrap_or_else(PoisonError::into_inner);
        let address = std::ptr::from_ref(schema).addr();
        *known.entry(address).or_insert_with(|| Layout::load(&description::encode(schema)))
    }

    /// Returns `None` if the description is invalid.
    pub fn load(description: &[u8]) -> Option<&'static Layout> {
        let hash = ModuleId::of(description);
        Layout::loaded(hash).or_else(|| {
            let layout = &*Box::leak(Box::new(description::decode(description)?));
            LOADED.lock().unwrap_or_else(PoisonError::into_inner).insert(hash, layout);
            Some(layout)
        })
    }

    fn loaded(hash: ModuleId) -> Option<&'static Layout> {
        LOADED.lock().unwrap_or_else(PoisonError::into_inner).get(&hash).copied()
    }

    /// Returns a layout of a deployment, or that of a dropped table.
    ///
    /// # Errors
    /// The row cannot be read, or is invalid.
    pub fn stored(space: &dyn Keyspace, hash: &[u8]) -> Result<&'static Layout, Fault> {
        // The read also precedes a hit, so that a simulation does not depend on the earlier ones.
        let row = space.get(&key(hash))?;
        let known = Layout::loaded(ModuleId(hash.try_into().unwrap_or_default()));
        row.and_then(|row| known.or_else(|| Layout::load(&row))).ok_or_else(|| {
            let detail = "the description of a build is missing or invalid";
            Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
        })
    }

    /// Returns the step that stores the layouts of a deployment, and deletes the unused ones.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn store(
        layouts: [&Layout; 2],
        space: &dyn Keyspace,
        row: &PartitionProgress,
    ) -> Result<Action, Fault> {
        let head = keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, BUILD_DESCRIPTION, &());
        let mut unused = Vec::new();
        space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |stored, _| {
            unused.push(stored.to_vec());
            ControlFlow::Continue(())
        })?;
        unused.retain(|it| row.dropped.iter().all(|table| key(&table.module) != *it));
        let new = layouts.map(|it| (key(&it.hash.0), &it.description[..]));
        let deleted = unused.iter().map(|key| (&key[..], None));
        let writes = deleted.chain(new.iter().map(|(key, value)| (&key[..], Some(*value))));
        Ok(Action::Copy(logged_rows::encode(&Vec::from_iter(writes))))
    }

    /// Returns true if a deployment for the other build also serves this one. An edit between two
    /// deployments can keep the id, and still change a `backfill` or a new field.
    pub fn stores_like(&self, other: &Layout) -> bool {
        let types = [&self.types, &other.types];
        let is_alike = |(own, other): (&crate::TableInfo, &crate::TableInfo)| {
            !Difference::between(types, [own.row, other.row])
                .has(|it| it.alters_values() || matches!(it, Effect::Added | Effect::Widened))
        };
        (self.id, &self.tables) == (other.id, &other.tables)
            && self.schema.tables.iter().zip(other.schema.tables).all(is_alike)
    }

    /// Returns true if the schema has a release, which lacks this layout.
    pub fn is_unreleased(&self) -> bool {
        self.facts.is_unreleased
    }

    /// Returns true if a key or an index has a decimal or money, which a node of format 6 cannot encode.
    pub fn has_amounts_in_keys(&self) -> bool {
        let mut tables = self.schema.tables.iter().zip(&self.tables);
        tables.any(|(info, it)| it.keys.iter().any(|key| self.messages.has_amount(info.row, key)))
    }

    /// Returns true if the lock of this build has had another layout before.
    fn follows(&self, earlier: u64) -> bool {
        earlier != self.id && (earlier == 0 || self.facts.layouts.contains(&earlier))
    }

    fn position(&self, table: u32) -> usize {
        self.tables.iter().position(|it| it.id == table).expect("the layout has the table")
    }

    pub(super) fn key_fields(&self, table: u32) -> &[u32] {
        &self.tables[self.position(table)].keys[0].fields
    }

    fn row_name(&self, table: u32) -> &'static str {
        self.schema.tables[self.position(table)].row
    }

    fn event_name(&self, id: EventId) -> Option<String> {
        let (package, _) = self.schema.service.rsplit_once('.')?;
        Some(format!("{package}.{}", self.schema.events.iter().find(|it| it.id == id)?.name))
    }

    /// Returns the encoded primary key of a row, and then the encoded fields of each index.
    pub(super) fn keys(&self, table: u32, row: &[u8]) -> Vec<Vec<u8>> {
        let keys = (0..).zip(&self.tables[self.position(table)].keys);
        keys.map(|(index, key)| self.messages.key(self.row_name(table), index, key, row)).collect()
    }

    /// Returns true if this build would keep all values of a row that another one has written, except
    /// for those in the fields that a deployment preserves. `tables` has the own id first.
    pub(super) fn holds_row(&self, writer: &Layout, tables: [u32; 2], row: &[u8]) -> bool {
        let names = [self.row_name(tables[0]), writer.row_name(tables[1])];
        self.messages.holds(writer.messages, names, row, messages::Unknown::Preserved)
    }

    /// Returns true if this build has an event of another one, and would cut none of its values.
    pub(super) fn holds_event(&self, writer: &Layout, id: EventId, event: &[u8]) -> bool {
        self.reads_event(writer, (id, event), messages::Unknown::Ignored)
    }

    /// Returns true if a subscriber would receive all values of an event from this build.
    pub fn shows_event(&self, writer: &Layout, id: EventId, event: &[u8]) -> bool {
        self.reads_event(writer, (id, event), messages::Unknown::Lost)
    }

    fn reads_event(
        &self,
        writer: &Layout,
        (id, event): (EventId, &[u8]),
        unknown: messages::Unknown,
    ) -> bool {
        let Some(written) = writer.event_name(id) else { return true };
        self.event_name(id).is_some_and(|own| {
            self.messages.holds(writer.messages, [&own, &written], event, unknown)
        })
    }

    /// Returns true if this build would see all values of a request from the gateway of another one.
    pub(super) fn holds_request(&self, gateway: &Layout, method: &str, request: &[u8]) -> bool {
        let names = [self, gateway].map(|it| it.messages_of(method)[0]);
        self.messages.holds(gateway.messages, names, request, messages::Unknown::Lost)
    }

    /// Returns true if the gateway of this build would cut no value of a response.
    pub(super) fn holds_response(&self, leader: &Layout, method: &str, response: &[u8]) -> bool {
        let names = [self, leader].map(|it| it.messages_of(method)[1]);
        self.messages.holds(leader.messages, names, response, messages::Unknown::Ignored)
    }

    /// Returns the names of the request and the response, which are empty for an unknown method.
    fn messages_of(&self, method: &str) -> [&str; 2] {
        let service = self.schema.service.rsplit('.').next().unwrap_or_default();
        let names = self.messages.methods.get(&[service, method].map(str::to_owned));
        names.map_or([""; 2], |names| names.each_ref().map(String::as_str))
    }
}

fn key(hash: &[u8]) -> Vec<u8> {
    keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, BUILD_DESCRIPTION, &hash)
}
