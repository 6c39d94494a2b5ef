//! The interface through which a service provides the load of `demo`: initial data, writes, and a
//! count of the writes.
//!
//! The demo sends the writes while it kills nodes. Then it compares the service's count with the
//! number of responses that the clients received.

use onebox_simulator::{Call, Random};

pub use crate::http_client::ServiceClient;

/// A load for `demo`. See `Binary::demo_load`.
pub trait Load: Send + 'static {
    /// Creates the initial data that the writes need.
    ///
    /// # Errors
    /// Returns the reason if the service rejects a request.
    fn prepare(&mut self, service: &ServiceClient) -> Result<(), String>;

    /// Returns the next write. The service must accept every write, in any order.
    fn next_write(&mut self, random: &mut Random) -> Call;

    /// Returns how many writes took effect, according to the service, since
    /// [`prepare`](Load::prepare).
    ///
    /// # Errors
    /// Returns the reason if the service does not respond.
    fn count_writes(&self, service: &ServiceClient) -> Result<u64, String>;

    /// Returns the call that the callers of a surge repeat. Without it, the demo has no surge.
    ///
    /// The call must not change [`count_writes`](Load::count_writes), and the service may refuse
    /// it. It overloads a node if it takes about 5 ms or more.
    fn surge_call(&self) -> Option<Call> {
        None
    }
}
