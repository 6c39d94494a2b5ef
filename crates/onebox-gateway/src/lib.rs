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
//!   client's request.
//!
//! Responses to malformed HTTP, to oversized request heads and to connections above the limit lack
//! the two headers, because the gateway rejects them before it has parsed a request.
//!
//! Reading order: `gateway` (one request, in either protocol), `routes` and `json`, `grpc`,
//! `call_stream` (many calls in one request),
//! `platform`, `health_and_reflection`, `pages` (descriptions of the API), `specs`, `problem`
//! (errors in both protocols), `delivery` (responses that clients have not received yet), `serve`
//! and `tls` (connections), `shared_port` (several services), `local` (requests from other
//! machines), `shares` (limits per tenant), `metrics`, `events`, `subscriptions` and `messages`.

mod admin;
mod backend;
mod body;
mod call_stream;
mod delivery;
mod events;
mod gateway;
mod grpc;
mod headers;
mod health_and_reflection;
mod json;
mod limiter;
mod limits;
mod live;
mod local;
mod messages;
mod metrics;
mod pages;
mod platform;
mod problem;
mod routes;
mod serve;
mod shared_port;
mod shares;
mod specs;
mod streams;
mod subscriptions;
mod tenant_request;
mod tls;
mod traces;
mod usage;

pub use admin::AdminRequest;
pub use backend::{
    Access, Answer, Backend, BatchAnswer, Call, Consistency, EventsQuery, Health, Pending,
    RequestOutcome,
};
pub use gateway::router;
pub use limits::GatewaySettings;
pub use messages::{PROTOBUF, READ_EVENTS_PATH, RECEIVE_PATH};
pub use metrics::{Metrics, latency_histogram};
pub use onebox_service::identifiers::check_tenant_name;
pub use pages::{CONSOLE_POLICY, Page};
pub use problem::refusal_to_json;
pub use serve::serve;
pub use shared_port::SharedPort;
pub use specs::{SpecEncoding, SpecMethod, SpecRunner};
pub use tls::Tls;
pub use traces::{Rejection, TraceContext, span_id};
