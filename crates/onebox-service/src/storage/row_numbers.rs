//! The numbers of the platform's own rows, in one list.
//!
//! The key of such a row is the tuple of a tenant, [`PLATFORM_TABLE`], one of these numbers as the
//! index, and further fields. FORMAT.md of `onebox-replica` has the fields and the values.
//!
//! Invariant: a number is stored data, so it never changes and never gets another meaning. Give a
//! new kind of row the number after the highest one. A duplicate does not compile.
//!
//! [`PLATFORM_TABLE`]: crate::storage::keyspace::PLATFORM_TABLE

/// Declares a constant for each number, and an enum with the numbers as its discriminants, which
/// the compiler requires to be distinct.
macro_rules! row_numbers {
    ($($(#[$documentation:meta])+ $name:ident = $number:literal;)+) => {
        $($(#[$documentation])+ pub const $name: u32 = $number;)+

        #[allow(dead_code, non_camel_case_types, clippy::upper_case_acronyms)]
        enum EachNumberIsUsedOnce {
            $($name = $number,)+
        }
    };
}

row_numbers! {
    // Rows of every tenant.

    /// The last id that `new_id()` returned.
    ID_COUNTER = 0;
    /// The tenant's hash key, its last event, and its counts of idempotency keys and bytes.
    TENANT_ROW = 1;
    /// The responses that a session has not acknowledged, by session and sequence number.
    RESPONSES = 2;
    /// The stored outcome of each idempotency key.
    KEY = 3;
    /// The idempotency keys, by the time of their expiry.
    KEY_EXPIRY = 4;
    /// The timers, by id.
    TIMER = 5;
    /// The scripts, by the name of their hook.
    SCRIPT = 6;
    /// The primary key at which the fill of an added index continues.
    FILL_NEXT_ROW = 7;
    /// The outboxes, by destination.
    OUTBOX = 8;
    /// The number of outboxes.
    OUTBOX_COUNT = 9;
    /// The messages that wait in the outboxes, by destination and number.
    MESSAGE = 10;
    /// The results of executed messages, until their sender has stored them.
    RECEIPT = 11;
    /// The last executed message of each outbox of a sender.
    INBOX = 12;
    /// The position in the events of each followed service.
    SOURCE = 13;
    /// The subscriptions, by name.
    SUBSCRIPTION = 14;
    /// The events that a subscription has parked.
    PARKED_EVENT = 15;
    /// The tenant's own limits. The platform's tenant has the default limits.
    QUOTA = 32;
    /// The progress of the tenant in a migration.
    TENANT_MIGRATION = 50;
    /// The keys of the old rows that are outdated during a conversion.
    OUTDATED_ROW = 51;
    /// The imports, by name.
    IMPORT = 57;
    /// The mark of each imported row, by import and row.
    IMPORT_MARK = 58;
    /// The number of marks that the tenant's imports have reserved.
    IMPORT_RESERVATION = 59;
    /// The runs of workflows, by id.
    WORKFLOW_RUN = 60;
    /// The journals of the runs, by run and number.
    WORKFLOW_ENTRY = 61;
    /// The runs that have not ended, the parked ones last.
    OPEN_WORKFLOW_RUN = 62;
    /// The counts of outside calls, by endpoint.
    CALL_QUEUE = 63;
    /// The outside calls without a result, by endpoint and number.
    OUTSIDE_CALL = 64;
    /// The next attempts of these calls, by endpoint, time and number.
    DUE_CALL = 65;
    /// The values of a parallel subscription that have unfinished events.
    OPEN_VALUE = 68;
    /// The Kafka consumers, by name.
    CONSUMER = 70;
    /// The records that a consumer could not read, by consumer, partition and offset.
    PARKED_RECORD = 71;
    /// The last consumed event of each series, by consumer, partition and series.
    SERIES_MARK = 72;
    /// The epoch of each import, and the version of its notes.
    IMPORT_EPOCH = 81;
    /// The notes of each import.
    IMPORT_NOTES = 82;
    /// The last imports that received notes before their first mark.
    NEW_IMPORTS = 83;
    /// The repairs, by number.
    REPAIR = 95;
    /// The repairs, by name.
    REPAIR_NAME = 96;
    /// The time of the erasure of each erased person, by id.
    ERASED_PERSON = 85;

    // Rows of the platform's tenant, which belong to the whole partition.

    /// The id of each tenant, by name.
    TENANT = 16;
    /// The open sessions.
    SESSION = 17;
    /// The rows of responses that a session has outside of its main tenant.
    OTHER_RESPONSES = 18;
    /// The sessions, by the time of their expiry.
    SESSION_EXPIRY = 19;
    /// The tenants, by the earliest expiry of their idempotency keys.
    NEXT_KEY_EXPIRY = 20;
    /// The counters of tenants and sessions.
    COUNTER = 21;
    /// The active version of `apply`.
    ACTIVE_VERSION = 22;
    /// The partition of each tenant that is assigned to another partition, by name.
    PLACEMENT = 23;
    /// The ended timelines, each with the last entry that it shares with the current timeline.
    ENDED = 24;
    /// Exists while outgoing work is paused.
    PAUSED = 25;
    /// The API keys, by id.
    API_KEY = 26;
    /// The number of changes of API keys.
    API_KEYS_VERSION = 27;
    /// The timers of all tenants, by due time.
    DUE = 28;
    /// The tenant at which the fill of an added index continues. A complete index has no row.
    FILL_NEXT_TENANT = 29;
    /// The first fence of the timeline.
    FENCED = 30;
    /// The outboxes and queues of calls with work, and the webhooks that are not paused, of all tenants.
    ACTIVE = 31;
    /// The name of each tenant, by id.
    TENANT_NAME = 33;
    /// The tenant ids whose removal has begun.
    REMOVED = 36;
    /// The tenant ids whose removal has not ended, with its reason.
    REMOVING = 37;
    /// The erasures, by the name of their tenant.
    ERASED_NAME = 38;
    /// The tenant ids whose encryption key can be destroyed.
    ERASED = 39;
    /// The last move out of this partition.
    DEPARTURE = 40;
    /// The last move into this partition from each other partition.
    ARRIVAL = 41;
    /// The residences of the tenants that have moved, by tenant id.
    RESIDENCE = 42;
    /// The number of changes of residences.
    RESIDENCES_VERSION = 43;
    /// The number of tenant ids that moves have left behind.
    RETIRED_IDS = 44;
    /// For each tenant, an entry up to which the tenant has no events.
    CREATED_AFTER = 45;
    /// The progress of the partition in a migration.
    PARTITION_MIGRATION = 52;
    /// The list of the stored modules of functions.
    MODULE_REGISTRY = 53;
    /// The code of each module, by hash. Parts before the last one also have their offset.
    MODULE_CODE = 54;
    /// The active module of each method, by the name of the method.
    METHOD_MODULE = 55;
    /// The active format.
    ACTIVE_FORMAT = 56;
    /// The added partitions, or the defaults that an added partition has inherited.
    GROWTH = 73;
    /// The module of a pushed service that serves requests.
    SERVING_MODULE = 74;
    /// The kinds of data whose first use ends the rollback of such a module.
    UNSTORED_DATA = 75;
    /// The timeline whose archive has begun.
    BEGUN_ARCHIVE = 76;
    /// The nodes that have the keyring of a cluster with the setting `replicas`.
    ROSTER = 80;
    /// The requests of each session whose results no majority has confirmed.
    UNCONFIRMED = 78;
    /// The tenant ids that restores have skipped.
    SKIPPED_IDS = 79;
    /// The last recovery in place.
    RECOVERED = 77;
    /// The log time of the last restore or recovery. A tenant that has moved since has a copy.
    RESTORED_AT = 84;
    /// The keys that seal new values of personal fields.
    SEALING = 86;
    /// The keys of erased persons that `OBSOLETE_KEY` still lacks, by tenant and address.
    UNLISTED_KEY = 87;
    /// The addresses of the keys of erased persons, numbered from 1.
    OBSOLETE_KEY = 88;
    /// The key of the random values of `crypto`.
    RANDOM_KEY = 97;
}
