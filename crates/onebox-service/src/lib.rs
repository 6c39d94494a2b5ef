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
//! The folders are layers. A folder imports only the folders before it:
//!
//! 1. `values`: identifiers, times, callers, budgets, refusals and faults.
//! 2. `simulation_hooks`: [`buggify`] and [`mutant`].
//! 3. `storage`: the [`keyspace`], the platform's [`row_numbers`], the active format and version.
//! 4. `interfaces`: types between other crates, for example the [`attempt`] of a client.
//! 5. `author`: features, transactions, tables, specs, and the trait [`Service`].
//! 6. `platform`: timers, messages, subscriptions, scripts and canvases.
//! 7. `runtime`: migrations, functions, workflows, and [`execute`], which runs one request.
//! 8. `stand_ins`: services that imitate an older build or a pushed module.
//!
//! The folders are private. Other crates use the modules and items that this file exports.

mod author;
mod interfaces;
mod legacy;
mod platform;
#[cfg(test)]
mod property_checks;
mod runtime;
mod simulation_hooks;
mod stand_ins;
mod storage;
mod values;

pub use author::added_index::AddedIndex;
pub use author::compaction::{Compact, CompactionRule, Compactor};
pub use author::context::Context;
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
pub use interfaces::{attempt, request_rules, usage, webhook};
pub use legacy::released_texts;
pub use platform::calendar::{self, Calendar, Weekday};
pub use platform::canvas::{Canvas, CanvasProtected, CanvasWiped, CanvasWritten, Protection};
pub use platform::login::{self, Login, LoginEnded, LoginIssued};
pub use platform::message::{ReplyRequest, Sendable, To};
pub use platform::person_erasure::PersonErased;
pub use platform::script::{Hook, ScriptInstalled};
pub use platform::timer::Missed;
pub use platform::{
    canvas, delivery, delivery_rows, journal, kafka, message, ordering, outside_call, script, timer,
};
#[doc(hidden)]
pub use runtime::repair;
#[doc(hidden)]
pub use runtime::untyped;
pub use runtime::{
    dialogue, execute, expected_keys, function, migration, personal, prefetch, workflow,
};
pub use simulation_hooks::{buggify, mutant};
pub use stand_ins::{older_build, with_function};
pub use storage::format::Format;
pub use storage::keyspace::{Bytes, Keyspace, KeyspaceMut};
pub use storage::person::PersonKeys;
pub use storage::token_map;
pub use storage::{format, keyspace, person, restore_time, row_numbers, row_treatment, version};
pub use values::backoff::Backoff;
pub use values::budget::{Budget, MethodLimits, Resource, RowCounts};
pub use values::caller::{ANONYMOUS, Address, Caller};
pub use values::failure::Failure;
pub use values::fault::{Fault, FaultKind};
pub use values::identifiers::{EventId, MethodId, TenantId, Time};
pub use values::reason::Reason;
pub use values::refusal::{Code, Outcome, Refusal, RefusalMessage, WRONG_PARTITION, refuse};
pub use values::sealed::{Payload, Sealed};
pub use values::structure::{Struct, StructValue};
pub use values::text::Text;
pub use values::timestamp::{Duration, Timestamp};
pub use values::{budget, caller, fault, identifiers, refusal, timestamp};
#[doc(hidden)]
pub use {storage::key_fields, values::delimited, values::prost_with_text, values::wire};
