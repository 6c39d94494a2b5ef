//! The crate that a service depends on: the types for its features, the macro that includes the
//! code generated from its schema, its `main`, and checks for its tests.
//!
//! A service needs no other crate of onebox, except `onebox-schema` in its `build.rs`.

pub use onebox_api::load::{Load, ServiceClient};
pub use onebox_api::personal::{OpenPersonal, Personal, PersonalBytes};
pub use onebox_api::saved_journals::check_workflows;
pub use onebox_api::scenario::{Check, Scenario, ServiceClients};
#[cfg(feature = "functions")]
pub use onebox_api::testing::check_function;
pub use onebox_api::testing::{check_specs, uncovered_by_specs};
pub use onebox_api::web_file::WebFile;
#[cfg(feature = "hooks")]
pub use onebox_script::{ScriptError, Scripts};
pub use onebox_service::calendar::{Calendar, Weekday};
pub use onebox_service::compaction::{Compact, CompactionRule, Compactor, Group};
pub use onebox_service::login::password::password_forms;
pub use onebox_service::outside_call::EndpointRequest;
pub use onebox_service::{
    Address, Apply, BadRequest, Caller, Canvas, CanvasProtected, CanvasWiped, CanvasWritten, Code,
    Convert, Duration, EncodedEvent, Entropy, Event, EventId, Feature, Key, Login, LoginEnded,
    LoginIssued, Method, MethodId, Missed, NewRows, Outcome, Page, PageTokens, PersonErased,
    Prepare, Protection, Query, Read, Reader, Refusal, RefusalMessage, Request, Row, Rows, Scan,
    Schema, ScriptInstalled, Sendable, Service, Signer, Spec, SqlQuery, Struct, StructValue, Table,
    TenantId, Text, Time, Timestamp, To, Tx, refuse, spec,
};
pub use onebox_simulator::{
    Call, CallResult, Operation, ProviderCall, ProviderResponse, Random, SentMessage, Workload,
};
#[doc(hidden)]
pub use onebox_verbs::generic_server;
pub use onebox_verbs::{Binary, Services, main};
#[doc(hidden)]
pub use onebox_verbs::{GROUPS as VERB_GROUPS, command as command_line};

#[doc(hidden)]
pub mod private;

/// Everything that a feature, a query or an `apply` needs: `use onebox::prelude::*;`
pub mod prelude {
    pub use crate::{
        Apply, CanvasProtected, CanvasWiped, CanvasWritten, Code, Compact, Compactor, Convert,
        Duration, Entropy, Feature, Missed, NewRows, OpenPersonal, Outcome, Prepare, Protection,
        Query, Read, Reader, Refusal, Rows, ScriptInstalled, Signer, Spec, Time, Timestamp, To, Tx,
        events, refuse, spec,
    };
    #[cfg(feature = "hooks")]
    pub use crate::{ScriptError, Scripts};
}

/// Everything else that a workflow needs: `use onebox::workflow::*;`
pub mod workflow {
    pub use onebox_service::workflow::{
        Callable, Either, Flow, FlowError, FlowResult, Step, Workflow, first,
    };
}

/// Encodes events of different types as an array, for example
/// `events![LocationAdded { .. }, StockUpdated { .. }]`.
#[macro_export]
macro_rules! events {
    ($($event:expr),* $(,)?) => { [$($crate::EncodedEvent::from($event)),*] };
}

/// Includes files of the folder `web` of the service in its binary, for
/// [`Binary::web`](crate::Binary::web).
#[macro_export]
macro_rules! web {
    ($($name:literal),+ $(,)?) => {
        &[$($crate::WebFile {
            path: ::core::concat!("/web/", $name),
            content: ::core::include_bytes!(::core::concat!(
                ::core::env!("CARGO_MANIFEST_DIR"), "/web/", $name
            )),
        }),+]
    };
}

/// Includes the code that `onebox_schema::build` generated for a protobuf package, as the module
/// `schema`, and imports its names. Call it once, in the root of the crate:
/// `onebox::schema!("inventory.v1");`.
#[macro_export]
macro_rules! schema {
    ($package:literal) => {
        ::core::include!(::core::concat!(::core::env!("OUT_DIR"), "/onebox.", $package, ".rs"));
    };
}
