//! The encodings on the wire: HTTP/JSON, gRPC, and responses that do not end. The handlers of calls
//! and of the platform's routes share this code.

pub(crate) mod grpc;
pub(crate) mod json;
pub(crate) mod streams;
