//! The rows of a partition that refer to other partitions, and the changes that entries make to
//! them.
//!
//! The bytes may come from a file whose checksum is not verified yet, so nothing here panics.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use foundationdb_tuple::unpack;
use onebox_replica::capabilities::deliveries::request_hash;
use onebox_replica::capabilities::erasure::removal::RemovalChange;
use onebox_replica::capabilities::erasure::{ErasureStatus, peers};
use onebox_replica::capabilities::events::EventCursor;
use onebox_replica::capabilities::moves::{Batch, Move};
use onebox_replica::log::entry::Record;
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::log::row_changes::{RowChange, RowChanges};
use onebox_replica::log::rows;
use onebox_replica::protocol::peer::SnapshotChunk;
use onebox_service::delivery::{Inbox, Source};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::function::registry::{FunctionCommand, Registry, Verb};
use onebox_service::keyspace::{self, KeyParts, PLATFORM_TABLE};
use onebox_service::message::{MessageSent, Outbox, Receipt};
use onebox_service::{Event, Fault, Keyspace, Sealed, TenantId, Time, row_numbers};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use prost::Message;

/// The tenants of a partition, their moves, and the numbers of their messages.
#[derive(Debug, Clone, Default)]
pub struct Ties {
    /// The last entry that the ties reflect.
    pub(super) last: LogIndex,
    names: BTreeMap<TenantId, String>,
    /// All ids that a name has had here.
    pub(super) ids: BTreeMap<String, Vec<TenantId>>,
    pub(super) served: BTreeMap<String, TenantId>,
    /// The names that this partition has redirected at any time.
    pub(super) placed: BTreeSet<String>,
    /// The partitions to which it redirects them now.
    pub(super) placements: BTreeMap<String, u32>,
    pub(super) erased: BTreeSet<String>,
    /// The erased names whose outboxes and inboxes may be gone, each with the number of partitions
    /// that had erased it by then.
    pub(super) forgotten: BTreeMap<String, u32>,
    /// The ids whose keys are destroyed.
    pub(super) unreadable: BTreeSet<TenantId>,
    /// The revision of the modules.
    pub(super) revision: u64,
    /// The modules in the rows that were read. Later entries do not change this field.
    pub(super) modules: Registry,
    pub(super) departure: Move,
    /// By the source.
    pub(super) arrivals: BTreeMap<u32, Move>,
    pub(super) outboxes: BTreeMap<(TenantId, String), Outbox>,
    pub(super) inboxes: BTreeMap<(TenantId, InboxName), Inbox>,
    /// The position in each followed service. `None` for its beginning.
    pub(super) sources: BTreeMap<(TenantId, String), Option<EventCursor>>,
    /// The hashes of the requests in the stored receipts.
    pub(super) receipts: BTreeMap<(TenantId, InboxName, u64), u64>,
    /// The last entry is not known to be committed.
    pub(super) is_doubtful: bool,
    /// The hashes of the messages that such entries send, by sender, outbox and number.
    pub(super) doubtful_sends: BTreeMap<(String, String, u64), u64>,
    /// The [`Receipt::execution`] of the messages that such entries execute.
    pub(super) doubtful_executions: BTreeMap<(InboxName, u64), u64>,
}

/// The address of a sender, and the name of its outbox.
pub(super) type InboxName = (String, String);

/// A change of [`Ties`].
#[derive(Debug, Clone)]
pub(super) enum Change {
    Named(TenantId, String),
    Served(String, Option<TenantId>),
    Placed(String, Option<u32>),
    Erased(String),
    Forgotten(String, u32),
    /// A revision of the modules, with those of other partitions that precede it.
    Revision(u64, BTreeMap<u32, u64>),
    Departure(Box<Move>),
    Arrival(Box<Move>),
    Outbox(TenantId, Outbox),
    OutboxRemoved(TenantId, String),
    Inbox(TenantId, InboxName, Inbox),
    Source(TenantId, String, Option<EventCursor>),
    /// A message with the time of its entry.
    Sent(TenantId, Box<MessageSent<Sealed>>),
    Receipt(TenantId, InboxName, Receipt),
    ReceiptRemoved(TenantId, InboxName, u64),
    /// A row that a move has copied. Its cause is the switch.
    Imported(Box<Change>),
}

impl Ties {
    /// Returns the ties of an empty state.
    #[must_use]
    pub fn new(keys: &Keys) -> Ties {
        Ties { unreadable: keys.destroyed().collect(), ..Ties::default() }
    }

    /// Reads the ties of the state after the entry `last`.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(keys: &Keys, space: &dyn Keyspace, last: LogIndex) -> Result<Ties, Fault> {
        use row_numbers::{ARRIVAL, DEPARTURE, ERASED_NAME, PLACEMENT, TENANT, TENANT_NAME};
        let modules = Registry::read(space)?;
        let mut ties = Ties { last, revision: modules.revision, modules, ..Ties::new(keys) };
        for index in [TENANT, TENANT_NAME, PLACEMENT, ERASED_NAME, DEPARTURE, ARRIVAL] {
            ties.read_index(space, TenantId::PLATFORM, index)?;
        }
        let tenants = ties.names.keys().copied().chain([TenantId::DEFAULT]);
        for tenant in &BTreeSet::from_iter(tenants) - &ties.unreadable {
            for index in [Outbox::INDEX, Inbox::INDEX, Source::INDEX] {
                ties.read_index(space, tenant, index)?;
            }
        }
        Ok(ties)
    }

    fn read_index(&mut self, space: &dyn Keyspace, of: TenantId, index: u32) -> Result<(), Fault> {
        let head = rows::key(of, index, &());
        space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |key, value| {
            self.extend(Change::of_row(key, Some(value)));
            ControlFlow::Continue(())
        })
    }

    /// Adds the next decrypted rows of a state. A chunk with an empty `after_key` replaces all
    /// earlier ones.
    pub fn add_rows(&mut self, chunk: &SnapshotChunk) {
        if chunk.after_key.is_empty() {
            *self = Ties { unreadable: std::mem::take(&mut self.unreadable), ..Ties::default() };
        }
        self.last = LogIndex(chunk.snapshot_index);
        self.extend(chunk.rows.iter().filter_map(|row| Change::of_row(&row.key, Some(&row.value))));
    }

    pub(super) fn name(&self, tenant: TenantId) -> &str {
        self.names.get(&tenant).map_or("default", String::as_str)
    }

    pub(super) fn extend(&mut self, changes: impl IntoIterator<Item = Change>) {
        changes.into_iter().for_each(|change| self.apply(change));
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Named(tenant, name) => {
                self.ids.entry(name.clone()).or_default().push(tenant);
                self.names.insert(tenant, name);
            }
            Change::Served(name, Some(tenant)) => drop(self.served.insert(name, tenant)),
            Change::Served(name, None) => drop(self.served.remove(&name)),
            Change::Placed(name, Some(partition)) => {
                self.placed.insert(name.clone());
                self.placements.insert(name, partition);
            }
            Change::Placed(name, None) => drop(self.placements.remove(&name)),
            Change::Erased(name) => {
                self.served.remove(&name);
                self.erased.insert(name);
            }
            Change::Forgotten(name, partitions) => {
                self.forgotten.entry(name.clone()).or_insert(partitions);
                self.apply(Change::Erased(name));
            }
            Change::Revision(revision, _) => self.revision = revision,
            Change::Departure(row) => self.departure = *row,
            Change::Arrival(row) => drop(self.arrivals.insert(row.source.partition, *row)),
            Change::Outbox(tenant, row) => {
                self.outboxes.insert((tenant, row.to.to_string()), row);
            }
            Change::OutboxRemoved(tenant, name) => drop(self.outboxes.remove(&(tenant, name))),
            Change::Inbox(tenant, name, row) => drop(self.inboxes.insert((tenant, name), row)),
            Change::Source(tenant, name, at) => drop(self.sources.insert((tenant, name), at)),
            Change::Sent(tenant, message) => {
                let MessageSent { to, request, sent_at: epoch, .. } = *message;
                let outbox = self.outboxes.entry((tenant, to.to_string()));
                let outbox = outbox.or_insert_with(|| Outbox { to, epoch, ..Outbox::default() });
                outbox.sent += 1;
                if self.is_doubtful {
                    let (to, number) = (outbox.to.to_string(), outbox.sent);
                    let message = (self.name(tenant).to_owned(), to, number);
                    self.doubtful_sends.insert(message, request_hash(&request, epoch));
                }
            }
            Change::Receipt(tenant, name, Receipt { number, request_hash, execution, .. }) => {
                if self.is_doubtful {
                    self.doubtful_executions.insert((name.clone(), number), execution);
                }
                self.receipts.insert((tenant, name, number), request_hash);
            }
            Change::ReceiptRemoved(tenant, name, number) => {
                self.receipts.remove(&(tenant, name, number));
            }
            Change::Imported(change) => self.apply(*change),
        }
    }
}

impl Change {
    /// Appends the changes of a record. `time` is the time of its entry.
    pub(super) fn of_record(
        record: &Record<'_>,
        time: Time,
        out: &mut Vec<Change>,
    ) -> Result<(), String> {
        use RecordKind::*;
        if record.is_erased() {
            return Ok(());
        }
        let private = record.private()?;
        let name = || String::from_utf8_lossy(private.request.into_stored()).into_owned();
        let invalid = |error| format!("a record of the kind {:?} is invalid: {error}", record.kind);
        match record.kind {
            Call | Timer | Received => {
                for event in private.events().filter(|event| event.id == MessageSent::ID) {
                    let message =
                        MessageSent::<Sealed>::decode(event.data.into_stored()).map_err(invalid)?;
                    let message = MessageSent { sent_at: time.0, ..message };
                    out.push(Change::Sent(record.tenant, Box::new(message)));
                }
            }
            Delivery | MoveTenant => {
                let rows =
                    RowChanges::decode(private.request.into_stored()).map_err(invalid)?.changes;
                out.extend(rows.iter().filter_map(|it| Self::of_row(&it.key, it.value.as_deref())));
            }
            ImportRows => {
                let prefix = foundationdb_tuple::pack(&record.tenant.0);
                for RowChange { key, value } in
                    Batch::decode(private.request.into_stored()).map_err(invalid)?.rows
                {
                    let change = Change::of_row(&[&prefix[..], &key].concat(), value.as_deref());
                    out.extend(change.map(Box::new).map(Change::Imported));
                }
            }
            CreateTenant => {
                let tenant = tenant_id(private.response.into_stored())
                    .ok_or("the id of a tenant is invalid")?;
                out.extend([Change::Named(tenant, name()), Change::Served(name(), Some(tenant))]);
            }
            Function => {
                let command =
                    FunctionCommand::decode(private.request.into_stored()).map_err(invalid)?;
                if matches!(command.verb(), Verb::Activate | Verb::Deactivate) {
                    out.push(Change::Revision(command.revision + 1, command.after));
                }
            }
            PlaceTenant => {
                out.push(Change::Placed(name(), partition(private.response.into_stored())))
            }
            Removal => {
                let change =
                    RemovalChange::decode(private.request.into_stored()).map_err(invalid)?;
                out.extend(change.name.map(Change::Erased));
            }
            ForgetErased => {
                let it =
                    peers::ForgetErased::decode(private.request.into_stored()).map_err(invalid)?;
                out.extend(
                    (record.tenant == TenantId::PLATFORM)
                        .then_some(Change::Forgotten(it.tenant, it.partitions)),
                );
            }
            kind => assert!(!kind.properties().has_ties, "no rule reads the ties of {kind:?}"),
        }
        Ok(())
    }

    /// Returns the change of writing or deleting a row, if the row is among the ties.
    fn of_row(key: &[u8], value: Option<&[u8]>) -> Option<Change> {
        let parts = keyspace::split(key).filter(|parts| parts.table == PLATFORM_TABLE)?;
        let KeyParts { tenant, index, fields, .. } = parts;
        let name = || unpack::<String>(fields).ok();
        Some(match (tenant == TenantId::PLATFORM, index) {
            (true, row_numbers::TENANT) => Change::Served(name()?, value.and_then(tenant_id)),
            (true, row_numbers::TENANT_NAME) => {
                let name = String::from_utf8_lossy(value?).into_owned();
                Change::Named(TenantId(unpack(fields).ok()?), name)
            }
            (true, row_numbers::MODULE_REGISTRY) => {
                Change::Revision(Registry::decode(value?).ok()?.revision, BTreeMap::new())
            }
            (true, row_numbers::PLACEMENT) => Change::Placed(name()?, value.and_then(partition)),
            (true, row_numbers::ERASED_NAME) => {
                match ErasureStatus::decode(value?).ok()?.partitions {
                    0 => Change::Erased(name()?),
                    partitions => Change::Forgotten(name()?, partitions),
                }
            }
            (true, row_numbers::DEPARTURE) => {
                Change::Departure(Box::new(Move::decode(value?).ok()?))
            }
            (true, row_numbers::ARRIVAL) => Change::Arrival(Box::new(Move::decode(value?).ok()?)),
            (false, Outbox::INDEX) if value.is_none() => Change::OutboxRemoved(tenant, name()?),
            (false, Outbox::INDEX) => Change::Outbox(tenant, Outbox::decode(value?).ok()?),
            (false, Inbox::INDEX) => {
                Change::Inbox(tenant, unpack(fields).ok()?, Inbox::decode(value?).ok()?)
            }
            (false, Receipt::INDEX) => {
                let (from, to, number) = unpack(fields).ok()?;
                match value {
                    Some(row) => Change::Receipt(tenant, (from, to), Receipt::decode(row).ok()?),
                    None => Change::ReceiptRemoved(tenant, (from, to), number),
                }
            }
            (false, Source::INDEX) => {
                let Source { position, .. } = Source::decode(value?).ok()?;
                Change::Source(tenant, name()?, EventCursor::parse(&position))
            }
            _ => return None,
        })
    }
}

fn tenant_id(bytes: &[u8]) -> Option<TenantId> {
    bytes.try_into().ok().map(u64::from_be_bytes).map(TenantId)
}

fn partition(bytes: &[u8]) -> Option<u32> {
    u64::from_be_bytes(bytes.try_into().ok()?).try_into().ok()
}
