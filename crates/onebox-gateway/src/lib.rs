//! HTTP/1.1, HTTP/2 and gRPC on one port, for any [`Service`](onebox_service::Service).
//!
//! The gateway translates between protocols. It parses headers, paths and bodies into a [`Call`],
//! passes the call to the node through the trait [`Backend`], and writes the [`Answer`] in the
//! protocol of the client. The only state of the gateway is counters, such as the number of
//! requests in flight. The gateway must not depend on the log, the replica or the disk.
//!
//! Every response carries `Onebox-Request-Id` and `Onebox-Position`:
//! - For a request that reached the node, the id comes from the node. `GET
//!   /onebox/v1/requests/{id}` returns the outcome of that request.
//! - For any other request, the id is `local-N`, with a counter of this process. These requests
//!   were rejected by the gateway or answered by a platform route, and recorded no event of a
//!   client's request. A webhook with a batch has such an id, too: each event is its own request.
//!
//! Responses to malformed HTTP, to oversized request heads and to connections above the limit lack
//! the two headers, because the gateway rejects them before it has parsed a request.
//!
//! The folders are layers. A folder imports only the folders before it:
//!
//! 1. `bounds`: the settings, the limits, and the counters that enforce them. [`erased`] starts
//!    tasks.
//! 2. `backend`: the interface that the node implements.
//! 3. `request`: routes, headers, bodies, permissions and errors.
//! 4. `state`: the state that all requests share, and the metrics.
//! 5. `protocols`: HTTP/JSON, gRPC, and responses that do not end.
//! 6. `calls`: the handlers of the service's methods.
//! 7. `platform_routes`: the handlers of events, subscriptions, admin commands and the like.
//! 8. `dispatch`: the [`router`], which takes a request to its handler.
//! 9. `connections`: listeners, TLS, and one port for several services.
//!
//! To follow one request, begin with `dispatch/request_steps.rs`.

mod backend;
mod bounds;
mod calls;
mod connections;
mod dispatch;
pub mod erased;
mod platform_routes;
mod protocols;
mod request;
mod state;

pub use backend::admin_request::AdminRequest;
pub use backend::page::{CONSOLE_POLICY, Page};
pub use backend::spec_runner::{SpecEncoding, SpecMethod, SpecRunner};
pub use backend::trace_context::{Rejection, TraceContext, span_id};
pub use backend::{
    Access, Answer, Backend, BatchAnswer, Call, CallerKind, Consistency, EventsQuery, Health,
    Pending, RequestOutcome,
};
pub use bounds::issuer_settings::IssuerSettings;
pub use bounds::limits::{CREDENTIAL_TRUST_TIME, GatewaySettings};
pub use bounds::webhook_settings::WebhookSettings;
pub use connections::serve::serve;
pub use connections::shared_port::SharedPort;
pub use connections::tls::{Tls, crypto_provider};
pub use dispatch::http_router::HttpRouter;
pub use dispatch::router::router;
pub use onebox_service::identifiers::check_tenant_name;
pub use platform_routes::basic::process_name;
pub use request::call_response::{UnreadableResponse, read_call_response, with_named_list};
pub use request::caller_names::{KEY_PREFIX, has_logins, name_of_new_key};
pub use request::foreign_fields::{NoMatchingField, match_json_fields, match_protobuf_fields};
pub use request::foreign_json::{keep_declared, parse_foreign_json, remove_unreadable};
pub use request::foreign_records::{UnfitRecord, check_record_times, check_record_values};
pub use request::headers::PROTOBUF;
pub use request::problem::refusal_to_json;
pub use request::targets::{READ_EVENTS_PATH, RECEIVE_PATH};
pub use request::webhook::posted::webhook_headers;
pub use request::webhook::signing::{WebhookDraft, WebhookSigner, webhook_needs_secret};
pub use state::certificates::{
    PemError, PemFile, Reading, Reloading, Validity, certificates_in_use,
};
pub use state::metrics::{Metrics, latency_histogram};
pub use state::webhook_senders::load_webhooks;
