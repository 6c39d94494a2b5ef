//! The kinds of the platform's own rows, in one list: their numbers, and their [`Treatment`].
//!
//! The key of such a row is the tuple of a tenant, [`PLATFORM_TABLE`], one of these numbers as the
//! index, and further fields. FORMAT.md of `onebox-replica` has the fields and the values.
//!
//! Invariant: a number is stored data, so it never changes and never gets another meaning. Give a
//! new kind of row the number after the highest one. A duplicate does not compile, and neither does
//! a missing or contradictory treatment.
//!
//! [`PLATFORM_TABLE`]: crate::storage::keyspace::PLATFORM_TABLE

use super::row_treatment::{
    Export, Move, PersonErasure, Push, Quota, Staging, TenantErasure, Treatment,
};

/// Declares a constant and a treatment for each number, and an enum with the numbers as its
/// discriminants, which the compiler requires to be distinct.
macro_rules! row_numbers {
    ($(
        $(#[$documentation:meta])+
        $name:ident = $number:literal => $on_move:ident, $tenant_erasure:ident,
        $person_erasure:ident, $export:ident, $quota:ident, $push:ident, $staging:ident $(($items:literal))?;
    )+) => {
        $($(#[$documentation])+ pub const $name: u32 = $number;)+

        /// All numbers, in the order of their declarations.
        pub const ALL: &[u32] = &[$($name,)+];

        /// Returns the treatment of a kind of row, or `None` if this build lacks the number.
        #[must_use]
        pub const fn treatment(number: u32) -> Option<&'static Treatment> {
            match number {
                $($name => Some(&Treatment {
                    on_move: Move::$on_move,
                    tenant_erasure: TenantErasure::$tenant_erasure,
                    person_erasure: PersonErasure::$person_erasure,
                    export: Export::$export,
                    quota: Quota::$quota,
                    push: Push::$push,
                    staging: Staging::$staging $(($items))?,
                }),)+
                _ => None,
            }
        }

        $(const _: () = treatment($name).expect("it is declared").check($name);)+

        #[allow(dead_code, non_camel_case_types, clippy::upper_case_acronyms)]
        enum EachNumberIsUsedOnce {
            $($name = $number,)+
        }
    };
}

/// Returns the numbers whose treatment meets a condition, in the order of their declarations.
pub fn with_treatment(is_match: impl Fn(&Treatment) -> bool) -> impl Iterator<Item = u32> {
    ALL.iter().copied().filter(move |number| treatment(*number).is_some_and(&is_match))
}

// NAME = number => move, erasure of the tenant, erasure of a person, export, quota, push,
//                  staging copy;
row_numbers! {
    // Rows of every tenant.

    /// The last id that `new_id()` returned.
    ID_COUNTER = 0 => Moves, DeletedLast, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The tenant's hash key, its last event, and its counts of idempotency keys and bytes.
    TENANT_ROW = 1 => Derived, DeletedLast, Impersonal, Skipped, Free, Unaffected, NewTenantRow;
    /// The responses that a session has not acknowledged, by session and sequence number.
    RESPONSES = 2 => Expires, Deleted, Sealed, Skipped, Free, UnderWay, Dropped;
    /// The stored outcome of each idempotency key.
    KEY = 3 => Moves, Deleted, FreeText, Skipped, Free, Responses, Dropped;
    /// The idempotency keys, by the time of their expiry.
    KEY_EXPIRY = 4 => Derived, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The timers, by id.
    TIMER = 5 => Moves, Deleted, Sealed, Timers, Counted, Timers, BlankTimer;
    /// The scripts, by the name of their hook.
    SCRIPT = 6 => Moves, Deleted, Impersonal, Skipped, Counted, Unaffected, Kept;
    /// The primary key at which the fill of an added index continues.
    FILL_NEXT_ROW = 7 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The outboxes, by destination.
    OUTBOX = 8 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The number of outboxes.
    OUTBOX_COUNT = 9 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The messages that wait in the outboxes, by destination and number.
    MESSAGE = 10 => Moves, Deleted, Sealed, Skipped, Free, Messages, Reported("waiting messages");
    /// The results of executed messages, until their sender has stored them.
    RECEIPT = 11 => Moves, Deleted, Sealed, Skipped, Free, Receipts, Dropped;
    /// The last executed message of each outbox of a sender.
    INBOX = 12 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The position in the events of each followed service.
    SOURCE = 13 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, OnlyPosition;
    /// The subscriptions, by name.
    SUBSCRIPTION = 14 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Reported("subscriptions");
    /// The events that a subscription has parked.
    PARKED_EVENT = 15 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The tenant's own limits. The platform's tenant has the default limits.
    QUOTA = 32 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The progress of the tenant in a migration.
    TENANT_MIGRATION = 50 => Stays, Deleted, FreeText, Skipped, Free, Unaffected, BlankProgress;
    /// The keys of the old rows that are outdated during a conversion.
    OUTDATED_ROW = 51 => Stays, Deleted, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The imports, by name.
    IMPORT = 57 => Moves, Deleted, FreeText, Skipped, Free, Imports, Reported("imports");
    /// The mark of each imported row, by import and row.
    IMPORT_MARK = 58 => Moves, Deleted, FreeText, Skipped, Free, WithParent, Dropped;
    /// The number of marks that the tenant's imports have reserved.
    IMPORT_RESERVATION = 59 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The runs of workflows, by id.
    WORKFLOW_RUN = 60 => Moves, Deleted, Sealed, Runs, Counted, Runs, Reported("runs of workflows");
    /// The journals of the runs, by run and number.
    WORKFLOW_ENTRY = 61 => Moves, Deleted, Sealed, Runs, Counted, WithParent, Dropped;
    /// The runs that have not ended, the parked ones last.
    OPEN_WORKFLOW_RUN = 62 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The counts of outside calls, by endpoint.
    CALL_QUEUE = 63 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The outside calls without a result, by endpoint and number.
    OUTSIDE_CALL = 64 => Moves, Deleted, Sealed, Skipped, Free, Calls, Reported("waiting outside calls");
    /// The next attempts of these calls, by endpoint, time and number.
    DUE_CALL = 65 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The values of a parallel subscription that have unfinished events.
    OPEN_VALUE = 68 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The Kafka consumers, by name.
    CONSUMER = 70 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Reported("Kafka consumers");
    /// The records that a consumer could not read, by consumer, partition and offset.
    PARKED_RECORD = 71 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The last consumed event of each series, by consumer, partition and series.
    SERIES_MARK = 72 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The epoch of each import, and the version of its notes.
    IMPORT_EPOCH = 81 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The notes of each import.
    IMPORT_NOTES = 82 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The last imports that received notes before their first mark.
    NEW_IMPORTS = 83 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The repairs, by number.
    REPAIR = 95 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The repairs, by name.
    REPAIR_NAME = 96 => Moves, Deleted, FreeText, Skipped, Free, Unaffected, Dropped;
    /// The time of the erasure of each erased person, by id.
    ERASED_PERSON = 85 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The progress of the sealing of the rows from before a mark or a keyring.
    ROW_SEALING = 98 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The ranges of log entries that have the tenant's events, by the last entry of a page.
    EVENT_RANGES = 102 => Stays, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The logins, by user and number.
    LOGIN = 104 => Moves, Deleted, Impersonal, Skipped, Counted, Unaffected, Reported("logins");
    /// The logins, by the time of their expiry.
    LOGIN_EXPIRY = 105 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The number of the newest login.
    LAST_LOGIN = 106 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The key of the page tokens of a tenant that has moved.
    PAGE_KEY = 107 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// Short hashes of the idempotency keys that have taken effect, by bucket.
    USED_KEYS = 111 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The log time at which the tenant has last forgotten an import.
    IMPORTS_FORGOTTEN = 113 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The run that a request with an idempotency key has started, by the cause of that request.
    RUN_OF_KEY = 112 => Moves, Deleted, Impersonal, Skipped, Free, Unaffected, Dropped;

    // Rows of the platform's tenant, which belong to the whole partition.

    /// The id of each tenant, by name.
    TENANT = 16 => Stays, Unlinked, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The open sessions.
    SESSION = 17 => Stays, Unlinked, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The rows of responses that a session has outside of its main tenant.
    OTHER_RESPONSES = 18 => Stays, Unlinked, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The sessions, by the time of their expiry.
    SESSION_EXPIRY = 19 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The tenants, by the earliest expiry of their idempotency keys.
    NEXT_KEY_EXPIRY = 20 => Derived, Unlinked, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The counters of tenants and sessions.
    COUNTER = 21 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The active version of `apply`.
    ACTIVE_VERSION = 22 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The partition of each tenant that is assigned to another partition, by name.
    PLACEMENT = 23 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The ended timelines, each with the last entry that it shares with the current timeline.
    ENDED = 24 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// Exists while outgoing work is paused.
    PAUSED = 25 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The API keys, by id.
    API_KEY = 26 => Stays, Remains, FreeText, Skipped, Free, Unaffected, Reported("API keys");
    /// The number of changes of API keys.
    API_KEYS_VERSION = 27 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The timers of all tenants, by due time.
    DUE = 28 => Derived, Unlinked, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The tenant at which the fill of an added index continues. A complete index has no row.
    FILL_NEXT_TENANT = 29 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The first fence of the timeline.
    FENCED = 30 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The outboxes and queues of calls with work, and the webhooks that are not paused, of all tenants.
    ACTIVE = 31 => Derived, Unlinked, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The name of each tenant, by id.
    TENANT_NAME = 33 => Stays, Unlinked, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The tenant ids whose removal has begun.
    REMOVED = 36 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The tenant ids whose removal has not ended, with its reason.
    REMOVING = 37 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The erasures, by the name of their tenant.
    ERASED_NAME = 38 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The tenant ids whose encryption key can be destroyed.
    ERASED = 39 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The last move out of this partition.
    DEPARTURE = 40 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The last move into this partition from each other partition.
    ARRIVAL = 41 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The residences of the tenants that have moved, by tenant id.
    RESIDENCE = 42 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The number of changes of residences.
    RESIDENCES_VERSION = 43 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The number of tenant ids that moves have left behind.
    RETIRED_IDS = 44 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// For each tenant, an entry up to which the tenant has no events.
    CREATED_AFTER = 45 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The progress of the partition in a migration.
    PARTITION_MIGRATION = 52 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The list of the stored modules of functions.
    MODULE_REGISTRY = 53 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The code of each module, by hash. Parts before the last one also have their offset.
    MODULE_CODE = 54 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The active module of each method, by the name of the method.
    METHOD_MODULE = 55 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The active format.
    ACTIVE_FORMAT = 56 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The added partitions, or the defaults that an added partition has inherited.
    GROWTH = 73 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The module of a pushed service that serves requests.
    SERVING_MODULE = 74 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The kinds of data whose first use ends the rollback of such a module.
    UNSTORED_DATA = 75 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The timeline whose archive has begun.
    BEGUN_ARCHIVE = 76 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The nodes that have the keyring of a cluster with the setting `replicas`.
    ROSTER = 80 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The requests of each session whose results no majority has confirmed.
    UNCONFIRMED = 78 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The tenant ids that restores have skipped.
    SKIPPED_IDS = 79 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The last recovery in place.
    RECOVERED = 77 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The log time of the last restore or recovery. A tenant that has moved since has a copy.
    RESTORED_AT = 84 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The keys that seal new values of personal fields.
    SEALING = 86 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The keys of erased persons that `OBSOLETE_KEY` still lacks, by tenant and address.
    UNLISTED_KEY = 87 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The addresses of the keys of erased persons, numbered from 1.
    OBSOLETE_KEY = 88 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The descriptions of the Rust builds of a deployment, by hash.
    BUILD_DESCRIPTION = 99 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The key of the random values of `crypto`.
    RANDOM_KEY = 97 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// Exists while the cluster is a copy, which leaves the archive and the keyring alone.
    COPY = 100 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The summary of the last spare copy of the keyring.
    SPARE_KEYRING = 101 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The last entry that an operator has given up.
    GIVEN_UP = 103 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The values that older rows have in added fields.
    ROW_DEFAULTS = 108 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Dropped;
    /// The keys of the timers of the last Rust build that has led.
    TIMER_KEYS = 109 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
    /// The beginning of the last loss, the last lost id, and the times of the last pause.
    INTERRUPTION = 110 => Stays, Remains, Impersonal, Skipped, Free, Unaffected, Kept;
}
