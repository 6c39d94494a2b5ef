//! The handlers that call the methods of the service: a single call in either protocol, a stream of
//! calls, and a live query.

pub(crate) mod call_stream;
pub(crate) mod grpc_call;
pub(crate) mod json_call;
pub(crate) mod live;
mod run_wait;
