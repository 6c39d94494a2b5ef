//! The handlers that call the methods of the service: a single call in either protocol, a stream of
//! calls, a live query, and an incoming webhook.

pub(crate) mod call_stream;
pub(crate) mod grpc_call;
pub(crate) mod json_call;
pub(crate) mod live;
mod run_wait;
pub(crate) mod webhook_call;
