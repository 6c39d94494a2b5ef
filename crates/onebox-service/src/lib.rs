//! The API for writing a onebox service, and the execution of single requests.
//!
//! An author implements a [`Feature`] or [`Query`] for each method and an [`Apply`] for each event.
//! A feature validates a request and records events. `apply` writes the rows of those events.
//!
//! The result of every function depends only on its arguments. This crate uses no clocks, threads,
//! sockets, files or async runtime. Callers pass the time, the random seed and the rows as arguments:
//! see [`Context`] and [`Keyspace`].
//!
//! Reading order for authors: [`feature`] (the traits to implement), [`tx`] (access to tables,
//! events, ids and time), [`refusal`] (typed errors), [`spec`](mod@spec) (examples that are also
//! tests).
//!
//! Each folder imports only the folders before it, which `cargo xtask tidy` checks. The core:
//!
//! 1. `values`: identifiers, times, callers, budgets, refusals and faults.
//! 2. `legacy`: the errors that older releases have stored.
//! 3. `simulation_hooks`: [`buggify`] and [`mutant`].
//! 4. `storage`: the [`keyspace`], the platform's [`row_numbers`], the active format and version,
//!    and the stored form of the values of a [`person`], which each read and write passes.
//! 5. `interfaces`: types between other crates, for example the [`attempt`] of a client.
//! 6. `author`: features, transactions, tables, specs, and the trait [`Service`].
//!
//! A capability has events, the rows that their `apply` writes, and the methods of `Tx` and `Spec`
//! that record or expect these events:
//!
//! 7. `timer`: timers, calendars, and large work in steps.
//! 8. `delivery`: messages, outside calls, subscriptions and Kafka.
//! 9. `canvas`: the raw memory of functions.
//! 10. `script`: the rules that tenants write.
//! 11. `untyped`: the transaction for a schema that is loaded at run time.
//! 12. `workflow`: runs and their journals.
//! 13. `personal`: the erasure of a person, and the personal values in all of the above.
//! 14. `login`: the logins of a service's users.
//! 15. `migration`: changes of tables.
//! 16. `function`: pushed WebAssembly and pushed services.
//!
//! The last folders join the capabilities:
//!
//! 17. `execute`: runs one request, and lists the events of the platform.
//! 18. `repair`: records events without a feature.
//! 19. `stand_ins`: services that imitate an older build or a pushed module.

mod author;
pub mod canvas;
pub mod delivery;
pub mod execute;
pub mod function;
mod interfaces;
mod legacy;
pub mod login;
pub mod migration;
pub mod personal;
#[cfg(test)]
mod property_checks;
#[doc(hidden)]
pub mod repair;
pub mod script;
mod simulation_hooks;
mod stand_ins;
mod storage;
pub mod timer;
#[doc(hidden)]
pub mod untyped;
mod values;
pub mod workflow;

pub use author::added_index::AddedIndex;
pub use author::causes::{ClientRequest, Trigger};
pub use author::compaction::{Compact, CompactionRule, Compactor};
pub use author::context::Context;
pub use author::expected_keys;
pub use author::feature::{Apply, Event, Feature, Method, Query, SqlQuery};
pub use author::lifetime::{Convert, Lifetime, NewRows};
pub use author::prepare::{Entropy, Preparation, Prepare, Signer};
pub use author::service::{
    BadRequest, EventInfo, FieldInfo, IndexInfo, MethodInfo, RefusalInfo, Route, Schema, Service,
    TableInfo, Verb,
};
pub use author::spec::{EncodedEvent, Request, Spec, spec};
pub use author::table::{Key, Page, PageTokens, Row, Scan, Table};
pub use author::table_script::TableScript;
pub use author::tx::{Read, Reader, Rows, Tx};
pub use author::{added_index, compaction, feature, prepare, pushed, service, spec, table, tx};
pub use canvas::{Canvas, CanvasProtected, CanvasWiped, CanvasWritten, Protection};
pub use delivery::message::{ReplyRequest, Sendable, To};
pub use delivery::{delivery_rows, kafka, message, ordering, outside_call};
pub use execute::{journal_check, prefetch};
pub use interfaces::{attempt, request_rules, usage, webhook};
pub use legacy::released_texts;
pub use login::{Login, LoginEnded, LoginIssued};
#[doc(hidden)]
pub use onebox_difference as difference;
pub use personal::person_erasure::PersonErased;
pub use script::{Hook, ScriptInstalled};
pub use simulation_hooks::{buggify, mutant};
pub use stand_ins::{older_build, with_function};
pub use storage::format::Format;
pub use storage::keyspace::{Bytes, Keyspace, KeyspaceMut};
pub use storage::person::PersonKeys;
pub use storage::person::token_map;
pub use storage::{
    amount_keys, format, keyspace, person, restore_time, row_defaults, row_numbers, row_treatment,
    version,
};
pub use timer::Missed;
pub use timer::calendar::{self, Calendar, Weekday};
pub use values::backoff::Backoff;
pub use values::budget::{Budget, MethodLimits, Resource, RowCounts};
pub use values::caller::{ANONYMOUS, Address, Caller};
pub use values::cause::Cause;
pub use values::failure::Failure;
pub use values::fault::{Fault, FaultKind};
pub use values::identifiers::{EventId, MethodId, TenantId, Time};
pub use values::reason::Reason;
pub use values::refusal::{Code, Outcome, Refusal, RefusalMessage, WRONG_PARTITION, refuse};
pub use values::sealed::{Payload, Sealed};
pub use values::structure::{Struct, StructValue};
pub use values::text::Text;
pub use values::timestamp::{Duration, Timestamp};
pub use values::{budget, caller, decimal, fault, identifiers, money, refusal, timestamp};
pub use workflow::{dialogue, journal};
#[doc(hidden)]
pub use {storage::key_fields, values::delimited, values::prost_with_text, values::wire};
