//! The capabilities of a partition, and the lists through which the replica reaches them.
//!
//! A capability has its rows, commands, records and background step in one module. `seam.rs`
//! defines these parts, and `simulated.rs` its part in the simulator. The lists are static, because
//! the numbers of records and the order of steps are part of the log. A forgotten record does not
//! compile.
//!
//! Calls and sessions are not capabilities. They are the hot path, and the executor runs them
//! directly.

pub mod api_keys;
pub mod census;
mod command_list;
pub mod deliveries;
pub mod erasure;
pub mod events;
mod functions;
pub mod growth;
pub mod imports;
mod indexes;
pub mod migrations;
pub mod monitor;
pub mod moves;
pub mod persons;
pub mod placement;
pub mod quotas;
pub(crate) mod random_key;
pub mod recovery;
pub mod repairs;
pub(crate) mod seam;
pub mod simulated;
pub mod timelines;
pub mod timers;
pub(crate) mod unconfirmed;
pub mod versions;
pub mod workflows;

use onebox_service::function::registry::FunctionCommand;
use onebox_service::mutant::mutant;
use onebox_service::usage::{Quota, QuotaChange, UsageQuery};
use prost::Message;

use self::seam::{EntryContext, LeaderContext, Logged};
use self::simulated::Simulated;
use crate::log::entry::RecordKind;
use crate::protocol::stop_reason::StopReason;
use crate::tenants::tenant_removal;

// Any administrator can send a command that has a number. A number is never used again.
command_list::declare! {
    numbered {
        /// Lists the imports of a tenant.
        ListImports(imports::ListImports) = 2,
        /// Deletes some marks of an import.
        ForgetImport(imports::ForgetImport) = 3,
        /// Reads or repairs the runs of workflows.
        Workflows(workflows::WorkflowCommand) = 4,
        /// Lists the outside calls of a tenant.
        ListCalls(deliveries::calls::ListCalls) = 5,
        /// Adds, promotes or removes the replica of a node, or confirms its absence.
        Placement(placement::PlacementCommand) = 6,
        /// Adds or opens partitions.
        Growth(growth::GrowthCommand) = 7,
        /// Removes the outboxes and inboxes for an erased tenant.
        ForgetErased(erasure::peers::ForgetErased) = 9,
        /// Inspects a replica without a leader, or continues its log.
        Recovery(recovery::RecoveryCommand) = 10,
        /// Reads or changes the list of the nodes that have the keyring.
        Roster(placement::roster::RosterChange) = 14,
        /// Looks up rows in an import.
        InspectImport(imports::InspectImport) = 15,
        /// Looks up rows in consecutive imports.
        SearchImports(imports::SearchImports) = 16,
        /// Replaces the notes of an import.
        NoteImport(imports::NoteImport) = 17,
        /// Erases a person, reads its status, or activates a keyring for persons.
        Person(persons::PersonCommand) = 18,
        /// Records the events of a repair.
        RecordRepair(Box<repairs::RecordRepair>) = 28,
        /// Records a spare copy of the keyring.
        NoteSpareKeyring(erasure::spare_keyring::KeyringSummary) = 29,
    }
    without_fields {
        /// Pauses outgoing work.
        PauseOutgoing(timelines::PauseOutgoing) = 1,
        /// Counts the tenants.
        CountTenants(growth::CountTenants) = 8,
        /// Counts the outgoing work that waits.
        CountBacklog(deliveries::backlog::CountBacklog) = 30,
    }
    unnumbered {
        /// Activates the newest version of `apply` that the leader's build supports.
        ActivateVersion(versions::ActivateVersion),
        /// Activates a format, if the builds of all members support it.
        ActivateFormat(versions::ActivateFormat),
        /// Begins a timeline that continues this one, with outgoing work paused. Sent once, to the
        /// only member of a restored or recovered cluster.
        BeginTimeline(timelines::EndedTimeline),
        /// Executes a step that sets log time back. [`timelines::reset_time`] sends all steps.
        ResetTime(timelines::ResetTime),
        /// Sets or removes the mark of a copy, after the beginning of a timeline.
        MarkCopy(timelines::CopyMark),
        /// Ends all writes of the current timeline.
        Fence(timelines::Fence),
        /// Resumes outgoing work.
        ResumeOutgoing(timelines::ResumeOutgoing),
        /// Creates or removes an API key.
        SetApiKey(api_keys::ApiKey),
        /// Lists, retries or cancels timers.
        Timers(timers::TimerCommand),
        /// A command about the move of a tenant.
        Move(Box<moves::MoveCommand>),
        /// A command about a migration.
        Migrate(migrations::MigrationCommand),
        /// A command about the modules of functions.
        Function(Box<FunctionCommand>),
        /// Changes a quota.
        ChangeQuota(QuotaChange),
        /// Queries the usage of tenants.
        Usage(UsageQuery),
        /// Erases a tenant, or queries the status of its erasure.
        Erasure(erasure::ErasureCommand),
    }
}

/// A command on its way to another node.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct EncodedCommand {
    /// Selects the command.
    #[prost(uint32, tag = "1")]
    pub number: u32,
    /// The fields of the command.
    #[prost(bytes = "vec", tag = "2")]
    pub request: Vec<u8>,
}

/// Writes the rows that a capability has logged in a record of a committed entry.
pub(crate) fn apply(entry: &mut EntryContext<'_>, record: Logged<'_>) -> Result<(), StopReason> {
    use RecordKind::*;
    match record.record.kind {
        ActivateVersion => record.apply::<versions::Version>(entry),
        ActivateFormat => record.apply::<versions::ActivateFormat>(entry),
        BeginTimeline => record.apply::<timelines::EndedTimeline>(entry),
        ResetTime => record.apply::<timelines::time_reset::ResetStep>(entry),
        Fence => record.apply::<timelines::Fence>(entry),
        GiveUpEntries => record.apply::<timelines::given_up::GivenUp>(entry),
        BeginArchive => record.apply::<timelines::begun_archive::BegunArchive>(entry),
        MarkCopy => record.apply::<timelines::CopyMark>(entry),
        NoteSpareKeyring => record.apply::<erasure::spare_keyring::KeyringSummary>(entry),
        Recover => record.apply::<recovery::Recovered>(entry),
        PauseOutgoing => record.apply::<timelines::PauseOutgoing>(entry),
        ResumeOutgoing => record.apply::<timelines::ResumeOutgoing>(entry),
        SetApiKey => record.apply::<api_keys::ApiKey>(entry),
        ImportRows => record.apply::<moves::Batch>(entry),
        Migrate => record.apply::<onebox_service::migration::step::Action>(entry),
        Function => record.apply::<FunctionCommand>(entry),
        Repair => record.apply::<repairs::Repair>(entry),
        SetRandomKey => record.apply::<random_key::RandomKey>(entry),
        SetTimerKeys => record.apply::<timers::RecordedKeys>(entry),
        SetQuota => record.apply::<Quota>(entry),
        SkipTenantIds => record.apply::<crate::tenants::ids::SkippedIds>(entry),
        Removal => record.apply::<erasure::removal::RemovalChange>(entry),
        RemoveRows => record.apply::<tenant_removal::RemovedRange>(entry),
        ErasePerson => record.apply::<onebox_service::PersonErased>(entry),
        ListKeys => record.apply::<persons::obsolete_keys::UnlistedKeys>(entry),
        ActivateKeyring => record.apply::<onebox_service::person::Sealing>(entry),
        FillIndex => record.apply::<indexes::Fill>(entry),
        ForgetImport => record.apply::<imports::ForgetImport>(entry),
        NoteImport => record.apply::<imports::NoteImport>(entry),
        AdoptRow => record.apply::<imports::AdoptedRow>(entry),
        Growth => record.apply::<growth::Growth>(entry),
        Roster => record.apply::<placement::roster::Roster>(entry),
        ForgetErased => record.apply::<erasure::peers::ForgetErased>(entry),
        Unconfirmed => record.apply::<unconfirmed::Unconfirmed>(entry),
        Delivery | MoveTenant => record.copy_rows(entry),
        // The executor applies events, logged rows, tenants and sessions.
        Call | Refuse | Timer | Received | CreateTenant | PlaceTenant | OpenSession
        | TouchSession | Withdraw | SealRows => Ok(()),
    }
}

/// Runs the background work of a leader, before the requests of a turn.
pub(crate) fn take_steps(leader: &mut impl LeaderContext) -> Result<(), StopReason> {
    recovery::step(leader)?;
    timelines::commands::step(leader)?;
    timelines::begun_archive::step(leader)?;
    timelines::given_up::step(leader)?;
    indexes::step(leader)?;
    persons::obsolete_keys::step(leader)?;
    persons::row_sealing::step(leader)?;
    erasure::removal::step(leader)?;
    migrations::schedule::step(leader)?;
    timers::firing::step(leader)
}

/// The rows that a census reads for metrics and problems. The console lists problems in this order.
const MONITORS: &[&dyn monitor::AnyMonitor] = &[
    &deliveries::monitors::OUTBOXES,
    &deliveries::monitors::SOURCES,
    &deliveries::monitors::SUBSCRIPTIONS,
    &deliveries::monitors::CALL_QUEUES,
    &deliveries::monitors::CALLS,
    &deliveries::monitors::CONSUMERS,
    &indexes::duplicates::DUPLICATES,
    &migrations::monitor::TENANTS,
    &persons::row_sealing::MONITOR,
    &repairs::MONITOR,
    &timers::monitor::TIMERS,
    &workflows::monitor::PARKED_RUNS,
];

/// The capabilities that bring their own part for the simulator. Append a new one, so that the
/// seeds keep their other draws.
pub const SIMULATED: &[Simulated] = &[
    quotas::simulation::SIMULATED,
    imports::simulation::SIMULATED,
    repairs::simulation::SIMULATED,
];

/// The state that the capabilities keep in memory, besides their rows.
#[derive(Default)]
pub(crate) struct Memory {
    pub(crate) erasures: erasure::Erasures,
    pub(crate) growth: growth::GrowthMemory,
    index_fill: indexes::IndexFill,
    pub(crate) migrations: migrations::steps::MigrationMemory,
    pub(crate) moves: moves::commands::MoveMemory,
    pub(crate) obsolete_keys: persons::obsolete_keys::Progress,
    removals: erasure::removal::Removals,
    row_sealing: persons::row_sealing::Pass,
    pub(crate) timelines: timelines::commands::TimelineMemory,
    pub(crate) timers: timers::firing::TimerSearch,
}

impl Memory {
    /// Records a tick of the replica.
    pub(crate) fn tick(&mut self, uptime: u64) {
        self.timers.is_due = true;
        if self.moves.end_long_pause(uptime) {
            self.timers.forget();
        }
        self.migrations.comparison.tick();
    }

    /// Forgets all that may depend on an entry that was undone.
    pub(crate) fn undo(&mut self, was_sealed: bool) {
        // The other parts are checked against the rows before they are used.
        let Memory {
            migrations,
            moves,
            row_sealing,
            timers,
            erasures: _,
            growth: _,
            index_fill: _,
            obsolete_keys: _,
            removals: _,
            timelines: _,
        } = self;
        *moves = Default::default();
        *row_sealing = Default::default();
        migrations.recent_events.set_active(false);
        migrations.unique_values = Default::default();
        migrations.wipe = Default::default();
        if !(was_sealed && mutant("undone timers are lost")) {
            timers.forget();
        }
    }
}
