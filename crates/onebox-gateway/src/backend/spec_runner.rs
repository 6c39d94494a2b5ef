//! The interface through which the node runs the specs that clients send.

use onebox_service::BadRequest;

/// The full name of the gRPC service.
pub(crate) const SERVICE: &str = "onebox.spec.v1.SpecService";

/// The encoding of the protocol's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpecEncoding {
    /// Canonical proto3 JSON.
    Json,
    /// Protobuf.
    Binary,
}

/// A method of `onebox.spec.v1.SpecService`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpecMethod {
    /// Describes the implementation.
    About,
    /// Runs one spec.
    Run,
}

/// The interface to the code that runs specs, with the methods of `onebox.spec.v1.SpecService`.
pub trait SpecRunner: Send + Sync + 'static {
    /// Executes one method. The response has the encoding of the request. The gateway calls this on
    /// a thread that may block.
    ///
    /// # Errors
    /// The reason why the request is invalid.
    fn call(
        &self,
        method: SpecMethod,
        encoding: SpecEncoding,
        request: &[u8],
    ) -> Result<Vec<u8>, BadRequest>;

    /// Returns the encoded descriptors of the protocol, for reflection.
    fn descriptors(&self) -> &'static [u8];
}
