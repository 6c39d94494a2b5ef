//! The API for writing a onebox service, and the execution of single requests.
//!
//! An author implements a [`Feature`] or [`Query`] for each method and an [`Apply`] for each event.
//! A feature validates a request and records events. `apply` writes the rows of those events.
//!
//! The result of every function depends only on its arguments. This crate uses no clocks, threads,
//! sockets, files or async code. Callers pass the time, the random seed and the rows as arguments:
//! see [`Context`] and [`Keyspace`].
//!
//! Reading order for authors: [`feature`] (the traits to implement), [`tx`] (access to tables,
//! events, ids and time), [`refusal`] (typed errors), [`spec`](mod@spec) (examples that are also
//! tests). Reading order for contributors to onebox: [`service`] (the interface that generated code
//! implements), [`execute`] (runs one request), [`table`] and [`keyspace`] (how rows are stored),
//! [`attempt`] (the messages between clients and replicas).

pub mod added_index;
pub mod attempt;
pub mod budget;
pub mod buggify;
pub mod caller;
pub mod canvas;
pub mod compaction;
pub mod delivery;
pub mod delivery_rows;
pub mod execute;
pub mod fault;
pub mod feature;
pub mod format;
pub mod function;
pub mod identifiers;
pub mod keyspace;
mod legacy;
pub mod message;
pub mod migration;
pub mod mutant;
pub mod older_build;
pub mod prefetch;
pub mod prepare;
pub mod refusal;
pub mod row_numbers;
pub mod script;
pub mod service;
pub mod spec;
pub mod table;
pub mod timer;
pub mod timestamp;
pub mod tx;
pub mod usage;
pub mod version;
pub mod with_function;

pub use added_index::AddedIndex;
pub use budget::{Budget, MethodLimits, Resource, RowCounts};
pub use caller::{ANONYMOUS, Caller};
pub use canvas::{Canvas, CanvasProtected, CanvasWiped, CanvasWritten, Protection};
pub use compaction::{Compact, CompactionRule, Compactor};
pub use execute::{Context, Failure};
pub use fault::{Fault, FaultKind};
pub use feature::{Apply, Event, Feature, Method, Query};
pub use format::Format;
pub use identifiers::{EventId, MethodId, TenantId, Time};
pub use keyspace::{Bytes, Keyspace, KeyspaceMut};
pub use message::{Address, ReplyRequest, Sendable, To};
pub use migration::{Convert, Lifetime, NewRows};
pub use prepare::{Entropy, Preparation, Prepare, Signer};
pub use refusal::{Code, Outcome, Refusal, RefusalMessage, WRONG_PARTITION, refuse};
pub use script::{Hook, ScriptInstalled};
pub use service::{
    BadRequest, EventInfo, FieldInfo, IndexInfo, MethodInfo, RefusalInfo, Route, Schema, Service,
    TableInfo, Verb,
};
pub use spec::{EncodedEvent, Request, Spec, spec};
pub use table::{Key, Row, Scan, Table};
pub use timestamp::{Duration, Timestamp};
pub use tx::{Missed, Read, Reader, Rows, Tx};
