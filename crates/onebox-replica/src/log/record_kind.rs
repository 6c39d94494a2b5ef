//! The kinds of records: the one list of their numbers and formats.

use onebox_service::Format;

/// The kinds of records. The numbers are part of the log format. Give a new kind the number after
/// the highest one, because the simulator checks the highest number of each released format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum RecordKind {
    /// Calls a method of the service.
    Call = 0,
    /// Creates a tenant. `request` is its name, `response` its id (8 bytes, big endian).
    CreateTenant = 1,
    /// Opens a session. `response` is its id (8 bytes, big endian).
    OpenSession = 2,
    /// Renews a session.
    TouchSession = 3,
    /// Withdraws a request that has not taken effect. It can no longer take effect.
    Withdraw = 4,
    /// Activates a version of the service's apply functions. `request` is the version (4 bytes, big
    /// endian).
    ActivateVersion = 5,
    /// Assigns a tenant to another partition. `request` is its name, `response` the partition's
    /// number (8 bytes, big endian).
    PlaceTenant = 6,
    /// Begins a timeline. `request` is the timeline that ends, see
    /// [`EndedTimeline`](crate::EndedTimeline).
    BeginTimeline = 7,
    /// Resumes outgoing work.
    ResumeOutgoing = 8,
    /// Stores the refusal of a call with an idempotency key. `response` is the encoded refusal.
    Refuse = 9,
    /// Creates or removes an API key. `request` is an encoded
    /// [`ApiKey`](crate::capabilities::api_keys::ApiKey).
    SetApiKey = 10,
    /// Executes the request of a timer. The first event states whether it succeeded.
    Timer = 11,
    /// Adds older rows of a tenant to an index. `request` is an encoded
    /// [`FillStep`](onebox_service::added_index::FillStep).
    FillIndex = 12,
    /// Writes rows of subscriptions and messages. `request` contains the encoded
    /// [`RowChanges`](crate::capabilities::deliveries::RowChanges).
    Delivery = 13,
    /// Executes a message or a followed event. `sequence` is its number, and `caller` its sender.
    Received = 14,
    /// Sets log time back, or adapts rows of a tenant to the earlier time.
    ResetTime = 15,
    /// Ends all writes of a timeline, because a second site continues it.
    Fence = 16,
    /// Replaces the own limits of a tenant. `request` is an encoded
    /// [`Quota`](onebox_service::usage::Quota).
    SetQuota = 17,
    /// Begins the erasure of a tenant, or ends the removal of its rows.
    Removal = 18,
    /// Deletes a range of rows of a tenant that was erased or has moved away.
    RemoveRows = 19,
    /// Writes the platform's rows about a move. `request` contains the encoded
    /// [`RowChanges`](crate::capabilities::deliveries::RowChanges).
    MoveTenant = 20,
    /// Writes rows of a tenant that arrives from another partition. `request` is a batch.
    ImportRows = 21,
    /// A step of a migration. `request` is an encoded
    /// [`Step`](onebox_service::migration::step::Step).
    Migrate = 22,
    /// Stores, activates or deactivates a module. `request` is an encoded
    /// [`FunctionCommand`](onebox_service::function::registry::FunctionCommand).
    Function = 23,
    /// Activates a format. `request` is the format (4 bytes, big endian).
    ActivateFormat = 24,
    /// Pauses outgoing work.
    PauseOutgoing = 25,
    /// Deletes marks of an import. `request` is an encoded
    /// [`ForgetImport`](crate::capabilities::imports::ForgetImport).
    ForgetImport = 26,
    /// Marks a row of an import that took effect under an idempotency key.
    AdoptRow = 27,
    /// Replaces the row about added partitions. `request` is an encoded
    /// [`Growth`](crate::capabilities::growth::Growth).
    Growth = 28,
    /// Removes the rows of a tenant for an erased one. `request` is an encoded
    /// [`ForgetErased`](crate::capabilities::erasure::peers::ForgetErased).
    ForgetErased = 29,
    /// States that the timeline has an archive. `request` is an encoded `BegunArchive`.
    BeginArchive = 30,
    /// Replaces the list of the nodes that have the keyring. `request` is an encoded
    /// [`Roster`](crate::capabilities::placement::roster::Roster).
    Roster = 34,
    /// Replaces the row of the skipped ids of tenants. `request` is an encoded `SkippedIds`.
    SkipTenantIds = 33,
    /// Begins the requests after a recovery in place. `request` is an encoded `Recovered`.
    Recover = 31,
    /// States that no majority has confirmed the results of calls. `request` is an encoded
    /// `Unconfirmed`.
    Unconfirmed = 32,
    /// Replaces the notes of an import. `request` is an encoded
    /// [`NoteImport`](crate::capabilities::imports::NoteImport).
    NoteImport = 35,
    /// Erases a person. `request` is an encoded [`PersonErased`](onebox_service::PersonErased).
    ErasePerson = 36,
    /// Extends the list of the keys of erased persons. `request` is an encoded `UnlistedKeys`.
    ListKeys = 37,
    /// Selects the keys of personal fields. `request` is an encoded
    /// [`Sealing`](onebox_service::person::Sealing).
    ActivateKeyring = 38,
    /// Records events without a feature. `request` is an encoded
    /// [`Repair`](crate::capabilities::repairs::Repair).
    Repair = 45,
    /// Sets the key of the random values of `crypto`. `request` is an encoded `RandomKey`.
    SetRandomKey = 46,
    /// Seals rows of a tenant from before a mark or a keyring. The record has only logged rows.
    SealRows = 47,
    /// Sets or removes the mark of a copy. `request` is an encoded
    /// [`CopyMark`](crate::capabilities::timelines::CopyMark).
    MarkCopy = 48,
    /// Records a spare copy of the keyring. `request` is an encoded
    /// [`KeyringSummary`](crate::capabilities::erasure::spare_keyring::KeyringSummary).
    NoteSpareKeyring = 49,
    /// States that the oldest entries are given up. `request` is an encoded `GivenUp`.
    GiveUpEntries = 50,
    /// Replaces the keys of the timers of a Rust build. `request` is an encoded
    /// [`RecordedKeys`](crate::capabilities::timers::RecordedKeys).
    SetTimerKeys = 51,
}

/// The properties of a kind of record that other modules depend on.
#[derive(Debug, Clone, Copy)]
pub struct Properties {
    /// The first format with this kind.
    pub format: Format,
    /// The record is a request of a session, which retains its response.
    pub has_session: bool,
    /// Replicas apply the events of the record, and create the hash key of its tenant.
    pub has_events: bool,
    /// The record changes rows that `apply` reads, although no event states the change.
    pub changes_tables: bool,
    /// The record can depend on another partition, so a consistent cut must read it.
    pub has_ties: bool,
    /// The name under which a restore lists a lost record. `None` if the cluster repeats the record
    /// by itself, or if it has the name of a method.
    pub lost_as: Option<&'static str>,
}

impl RecordKind {
    /// Returns the properties of this kind.
    #[must_use]
    pub fn properties(self) -> Properties {
        use RecordKind::*;
        let plain = Properties {
            format: Format::OLDEST,
            has_session: false,
            has_events: false,
            changes_tables: false,
            has_ties: false,
            lost_as: None,
        };
        let named = |name| Properties { lost_as: Some(name), ..plain };
        let request = Properties { has_events: true, has_ties: true, ..plain };
        match self {
            Call | Delivery => Properties { has_session: true, ..request },
            Timer | Received => request,
            ImportRows => Properties { changes_tables: true, ..request },
            Refuse => Properties { has_session: true, has_events: true, ..plain },
            TouchSession | Withdraw => Properties { has_session: true, ..plain },
            CreateTenant => {
                Properties { has_session: true, has_ties: true, ..named("CreateTenant") }
            }
            PlaceTenant => Properties { has_session: true, has_ties: true, ..plain },
            Removal => Properties { has_ties: true, ..named("steps of an erasure or a move") },
            MoveTenant => Properties { has_ties: true, ..named("steps of a move") },
            ActivateVersion => Properties { changes_tables: true, ..named("ActivateVersion") },
            Migrate => Properties { changes_tables: true, ..named("steps of a migration") },
            FillIndex => Properties { changes_tables: true, ..plain },
            Repair => Properties { has_events: true, ..named("repairs") },
            SetApiKey => named("SetApiKey"),
            SetQuota => named("SetQuota"),
            ErasePerson => named("`person erase`"),
            ActivateKeyring => named("`keyring activate`"),
            Function => Properties { has_ties: true, ..named("commands for functions") },
            ActivateFormat => named("ActivateFormat"),
            ForgetImport => named("steps of `imports forget`"),
            ForgetErased => Properties { has_ties: true, ..plain },
            OpenSession | BeginTimeline | ResumeOutgoing | ResetTime | Fence | RemoveRows
            | SkipTenantIds | ListKeys | PauseOutgoing | AdoptRow | Growth | Roster
            | NoteImport | Unconfirmed | Recover | BeginArchive | SetRandomKey | MarkCopy
            | NoteSpareKeyring | GiveUpEntries => plain,
            SetTimerKeys => Properties { format: Format::V7, ..plain },
            SealRows => Properties { has_events: true, changes_tables: true, ..plain },
        }
    }

    /// Returns the first format in which a node can write this kind of record.
    #[must_use]
    pub fn format(self) -> Format {
        self.properties().format
    }
}
