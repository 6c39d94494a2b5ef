//! The rules for modules that contain a whole [pushed](crate::pushed) service.
//!
//! The active modules form a stack. The top one serves, and a rollback removes it. A module with a
//! list of tenants is a trial: it serves these tenants, and the module below it serves the others.
//!
//! Invariant: a module stays active once stored data depends on it. The entry with the first such
//! data also marks the module.

use prost::Message;

use super::ModuleId;
use super::registry::{FunctionCommand, Module, Registry, Verb, key};
use crate::author::context::RecordedEvents;
use crate::author::fill::EXPORTABLE_FOR;
use crate::author::logged_rows;
use crate::author::pushed::{EventField, NewData, ServiceChange, active_schema};
use crate::simulation_hooks::mutant::mutant;
use crate::storage::row_numbers::{SERVING_MODULE, TENANT, TENANT_NAME, UNSTORED_DATA};
use crate::storage::{keyspace, version};
use crate::values::identifiers::PLATFORM_EVENT_ID_MIN;
use crate::{
    Code, Event, EventId, Fault, Keyspace, KeyspaceMut, Outcome, PersonErased, Refusal, Service,
    TenantId, Time,
};

/// The tenants of one trial. Each request looks up all of them.
pub const TRIAL_TENANTS_MAX: usize = 20;

/// The part of the registry that each request reads.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Serving {
    #[prost(bytes = "vec", tag = "1")]
    module: Vec<u8>,
    #[prost(uint64, tag = "2")]
    activated_at: u64,
    #[prost(bytes = "vec", tag = "3")]
    trial: Vec<u8>,
    #[prost(string, repeated, tag = "4")]
    trial_tenants: Vec<String>,
}

impl Serving {
    /// Returns `None` if no module of a service is active.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(space: &dyn Keyspace) -> Result<Option<Serving>, Fault> {
        read_row(space, SERVING_MODULE)
    }

    /// Returns the module of all tenants outside of a trial, and the time of its activation.
    pub fn module(&self) -> (ModuleId, Time) {
        (id_of(&self.module), Time(self.activated_at))
    }

    /// Returns the module of a tenant.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn module_of(&self, space: &dyn Keyspace, tenant: TenantId) -> Result<ModuleId, Fault> {
        if self.trial_tenants.iter().any(|it| share_of(it).is_some()) {
            let name = space.get(&key(TENANT_NAME, &tenant.0))?;
            let name = String::from_utf8_lossy(name.as_deref().unwrap_or(b"default"));
            let is_tried = is_in_trial(&self.trial_tenants, &name);
            return Ok(id_of(if is_tried { &self.trial } else { &self.module }));
        }
        for name in &self.trial_tenants {
            if (name == "default" && tenant == TenantId::DEFAULT)
                || space.get(&key(TENANT, name))?.is_some_and(|id| *id == tenant.0.to_be_bytes())
            {
                return Ok(id_of(&self.trial));
            }
        }
        Ok(id_of(&self.module))
    }
}

/// Returns the percentage that an item like `10%` states, in the tenants of a trial.
pub fn share_of(item: &str) -> Option<u32> {
    item.strip_suffix('%')?.parse().ok().filter(|percent| (1..100).contains(percent))
}

/// Returns true if a trial has a tenant. A share has the tenants of each smaller one.
pub fn is_in_trial(items: &[String], tenant: &str) -> bool {
    let [a, b, c, d, ..] = *blake3::hash(tenant.as_bytes()).as_bytes();
    let rank = u32::from_be_bytes([a, b, c, d]) % 100;
    items.iter().any(|it| it == tenant || share_of(it).is_some_and(|percent| rank < percent))
}

impl Registry {
    /// Returns the active modules of a service, from the bottom of the stack.
    pub fn stack(&self) -> impl Iterator<Item = (&Module, &ServiceChange)> {
        self.active().filter_map(|module| Some((module, module.service.as_ref()?)))
    }

    /// Returns the module of all tenants outside of a trial.
    pub fn serving_module(&self) -> Option<&Module> {
        self.stack().filter(|(_, change)| change.tenants.is_empty()).last().map(|it| it.0)
    }

    /// Returns the highest version of `apply` that a push has activated.
    pub fn pushed_version(&self) -> Option<u32> {
        self.stack().map(|(_, change)| change.version).max()
    }

    /// Keeps [`Registry::pushed_version`] and the abandoned fields of the registry before a command.
    pub(super) fn keep_history(&mut self, before: &Registry, command: &FunctionCommand) {
        let mut active = self.modules.iter_mut().rev().filter(|it| it.activated_at.is_some());
        let Some(top) = active.find_map(|module| module.service.as_mut()) else { return };
        top.version = top.version.max(before.pushed_version().unwrap_or_default());
        let added = command.module.service.iter().flat_map(|it| &it.abandoned_fields);
        for field in before.abandoned_fields().iter().chain(added) {
            if !top.abandoned_fields.contains(field) {
                top.abandoned_fields.push(field.clone());
            }
        }
    }

    fn abandoned_fields(&self) -> &[EventField] {
        self.stack().last().map_or(&[], |(_, top)| &top.abandoned_fields)
    }

    /// Marks the modules whose tables get other ids, because later writes will not mark them.
    pub(super) fn note_replaced(&mut self, next: &ServiceChange, now: Time) {
        let tables = &next.replaced_tables;
        let loses_rows = !tables.is_empty() && !next.dependent_data.is_empty();
        for base in self.modules.iter_mut().filter(|it| loses_rows && it.hash == next.base) {
            base.needed_until = now.0 + EXPORTABLE_FOR;
        }
        let has_table = |data: &NewData| data.tables.iter().any(|id| tables.contains(id));
        let active = self.modules.iter_mut().filter(|it| it.activated_at.is_some());
        for change in active.filter_map(|module| module.service.as_mut()) {
            change.has_added_values |= change.extended.as_ref().is_some_and(has_table);
            if change.dependent_data.is_empty() && has_table(&change.new_data) {
                change.dependent_data = "a table that a later push has changed".to_owned();
            }
        }
    }

    /// Checks that a module can be deactivated.
    ///
    /// # Errors
    /// The reason why the module must stay active.
    pub fn check_rollback(&self, id: ModuleId) -> Outcome<()> {
        let stack = Vec::from_iter(self.stack());
        let Some(position) = stack.iter().position(|it| it.0.id() == id) else { return Ok(()) };
        let ServiceChange { base, dependent_data, .. } = stack[position].1;
        let problem = if position + 1 < stack.len() {
            "a later version is active".to_owned()
        } else if base.is_empty() {
            "it is the first version".to_owned()
        } else if !dependent_data.is_empty() && !mutant("rollback despite dependent data") {
            format!("stored data depends on it ({dependent_data}); push a corrected version")
        } else if position == 0 || stack[position - 1].0.hash != *base {
            format!("the history no longer leads to version {}; push its code", id_of(base))
        } else {
            return Ok(());
        };
        Err(rejected(format!("cannot roll back version {id}: {problem}")))
    }

    /// Checks a command of an operator that would change this registry.
    ///
    /// # Errors
    /// The fault of reading a row. The inner result is the refusal.
    pub fn admit(
        &self,
        command: &FunctionCommand,
        service: &dyn Service,
        space: &dyn Keyspace,
    ) -> Result<Outcome<()>, Fault> {
        let Some(change) = &command.module.service else {
            let is_service = |it: &Module| it.id() == command.module.id() && it.service.is_some();
            if self.modules.iter().any(is_service) {
                return Ok(Err(rejected(
                    "the module is a whole service; use `onebox push`".into(),
                )));
            }
            return Ok(Ok(()));
        };
        if service.pushed().is_none() {
            return Ok(Err(rejected("the leader runs a Rust build, which takes no pushes".into())));
        }
        Ok(match command.verb() {
            Verb::Activate => {
                self.check_activation(&command.module, change, version::active(space)?)
            }
            Verb::Deactivate => self.check_rollback(command.module.id()),
            Verb::List | Verb::Store | Verb::StorePart | Verb::Fetch | Verb::MarkUsed => Ok(()),
        })
    }

    fn check_activation(
        &self,
        module: &Module,
        change: &ServiceChange,
        active: u32,
    ) -> Outcome<()> {
        let (is_trial, next) = (!change.tenants.is_empty(), active + 1);
        let reused = self.abandoned_fields().iter().find(|old| {
            let has_place = |it: &&EventField| (it.event, it.number) == (old.event, old.number);
            change.event_fields.iter().find(has_place).is_some_and(|new| new != *old)
        });
        let problem = if self.serving_module().map_or(&[][..], |it| &it.hash) != change.base {
            "another version has become active; push again".to_owned()
        } else if change.base.is_empty() && change.version < active {
            format!("the data has version {active} of apply; set newest_version to it")
        } else if change.index_version.is_some_and(|since| since <= active) {
            format!(
                "version {active} of apply is active already; set `since_version: {next}` in the \
                 new index, and newest_version of the service to {next}; after a merge, first take \
                 schema.lock from the deployed commit"
            )
        } else if let Some(EventField { event, number, declaration }) = reused {
            format!(
                "events of an undone version can have `{declaration}` as field {number} of the event \
                 with the id {event}; declare that field, or choose another number"
            )
        } else if is_trial && change.changes_schema {
            "--tenants tries only changed code; push the change of the schema to all first".into()
        } else if is_trial && module.hash == change.base {
            "it serves all tenants already".to_owned()
        } else if change.tenants.len() > TRIAL_TENANTS_MAX {
            format!("a trial has at most {TRIAL_TENANTS_MAX} tenants")
        } else {
            return Ok(());
        };
        Err(rejected(format!("cannot activate version {}: {problem}", module.id())))
    }

    /// Deactivates a trial.
    pub(super) fn end_trial(&mut self) {
        let trials = self.modules.iter_mut().filter(|it| !it.trial_tenants().is_empty());
        trials.for_each(|module| module.activated_at = None);
    }

    /// Writes the rows that summarize the stack.
    pub(super) fn write_summaries(&self, space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
        let Some((module, (top, change))) = self.serving_module().zip(self.stack().last()) else {
            return Ok(());
        };
        let serving = Serving {
            module: module.hash.clone(),
            activated_at: module.activated_at.unwrap_or_default(),
            trial: if top == module { Vec::new() } else { top.hash.clone() },
            trial_tenants: change.tenants.clone(),
        };
        space.put(&key(SERVING_MODULE, &()), &serving.encode_to_vec())?;
        // Protobuf merges concatenated messages.
        let unstored = self.removable().flat_map(|(_, change)| {
            let extended = change.extended.iter().filter(|_| !change.has_added_values);
            extended.chain([&change.new_data]).flat_map(Message::encode_to_vec)
        });
        space.put(&key(UNSTORED_DATA, &()), &Vec::from_iter(unstored))
    }

    fn removable(&self) -> impl Iterator<Item = (&Module, &ServiceChange)> {
        self.stack().filter(|(_, change)| change.dependent_data.is_empty())
    }
}

impl Module {
    /// Returns the tenants of a trial.
    pub fn trial_tenants(&self) -> &[String] {
        self.service.as_ref().map_or(&[], |change| &change.tenants)
    }
}

/// Returns the commands that mark each module on which a request makes the data depend.
///
/// # Errors
/// The fault of reading a row.
pub fn first_uses(
    service: &dyn Service,
    space: &dyn Keyspace,
    recorded: &RecordedEvents,
) -> Result<Vec<FunctionCommand>, Fault> {
    let unstored: NewData = read_row(space, UNSTORED_DATA)?.unwrap_or_default();
    if first_use(&unstored, recorded).is_none() {
        return Ok(Vec::new());
    }
    let (schema, registry) = (active_schema(service, space)?, Registry::read(space)?);
    let mark = |(module, change): (&Module, &ServiceChange)| {
        let command = |mark| {
            let mut command = FunctionCommand::change(Verb::MarkUsed, module.id(), 0);
            command.module.service = Some(mark);
            command
        };
        let Some(used) = first_use(&change.new_data, recorded) else {
            first_use(change.extended.as_ref().filter(|_| !change.has_added_values)?, recorded)?;
            return Some(command(ServiceChange {
                has_added_values: true,
                ..ServiceChange::default()
            }));
        };
        let dependent_data = match used {
            Use::Event(PersonErased::ID) => "the erasure of a person".to_owned(),
            Use::Event(id) if id.0 >= PLATFORM_EVENT_ID_MIN => {
                "a login or another event of the platform".to_owned()
            }
            Use::Event(id) => format!("an event {}", schema.event_name(id)),
            Use::Table(id) => {
                format!("a row of table {}", schema.tables.iter().find(|it| it.id == id)?.name)
            }
            Use::Request(name) => format!("a timer, message or run with {name}"),
            Use::Version => format!("rows of version {} of apply", change.version),
        };
        Some(command(ServiceChange { dependent_data, ..ServiceChange::default() }))
    };
    Ok(registry.removable().filter_map(mark).collect())
}

/// Returns true if a request makes the data depend on the top module.
pub(crate) fn prevents_rollback(
    space: &dyn Keyspace,
    recorded: &RecordedEvents,
) -> Result<bool, Fault> {
    let registry = Registry::read(space)?;
    Ok(registry.stack().last().is_some_and(|(_, top)| first_use(&top.new_data, recorded).is_some()))
}

enum Use<'n> {
    Event(EventId),
    Table(u32),
    Request(&'n str),
    Version,
}

fn first_use<'n>(new: &'n NewData, recorded: &RecordedEvents) -> Option<Use<'n>> {
    let event = recorded.iter().find(|(id, _)| new.events.contains(&id.0));
    let table = || {
        let writes = logged_rows::decode(recorded.rows().filter(|_| !new.tables.is_empty())?)?;
        let mut tables = writes.iter().filter_map(|(key, _)| Some(keyspace::split(key)?.table));
        tables.find(|table| new.tables.contains(table))
    };
    // Each event of the platform that stores a request contains the name of its type.
    let is_stored = |name: &&String| {
        let mut events = recorded.iter().filter(|(id, _)| id.0 >= PLATFORM_EVENT_ID_MIN);
        events.any(|(_, event)| event.windows(name.len().max(1)).any(|it| it == name.as_bytes()))
    };
    event
        .map(|(id, _)| Use::Event(id))
        .or_else(|| table().map(Use::Table))
        .or_else(|| new.requests.iter().find(is_stored).map(|name| Use::Request(name)))
        .or((new.version && recorded.has_read_version).then_some(Use::Version))
}

fn read_row<M: Message + Default>(space: &dyn Keyspace, index: u32) -> Result<Option<M>, Fault> {
    let row = space.get(&key(index, &()))?;
    Ok(row.map(|row| M::decode(&row[..]).expect("the rows of the registry are valid")))
}

fn id_of(hash: &[u8]) -> ModuleId {
    ModuleId(hash.try_into().unwrap_or_default())
}

fn rejected(message: String) -> Refusal {
    Refusal::platform(Code::FailedPrecondition, message)
}
