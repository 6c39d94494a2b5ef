//! `serve --specs`: runs specs that clients send, one at a time, on an empty state in memory. The
//! node's data is not involved.

use std::sync::{Arc, Mutex, PoisonError};

use onebox_node::{SpecEncoding, SpecMethod, SpecRunner};
use onebox_service::{BadRequest, Fault, Service};
use onebox_spec::wire::{DESCRIPTORS, Encoding, SpecServer};

/// Runs the specs of the protocol `onebox.spec.v1`.
pub(crate) struct SpecService {
    service: Arc<dyn Service>,
    server: Mutex<SpecServer>,
}

impl SpecService {
    pub(crate) fn new(service: &Arc<dyn Service>) -> Result<SpecService, Fault> {
        Ok(SpecService {
            service: Arc::clone(service),
            server: Mutex::new(SpecServer::new(Arc::clone(service))?),
        })
    }
}

impl SpecRunner for SpecService {
    fn call(
        &self,
        method: SpecMethod,
        encoding: SpecEncoding,
        request: &[u8],
    ) -> Result<Vec<u8>, BadRequest> {
        let encoding = match encoding {
            SpecEncoding::Json => Encoding::Json,
            SpecEncoding::Binary => Encoding::Binary,
        };
        let mut server = self.server.lock().unwrap_or_else(|poisoned: PoisonError<_>| {
            // A spec that panicked may have left rows behind. The next spec therefore gets a new
            // state.
            self.server.clear_poison();
            let mut server = poisoned.into_inner();
            *server = SpecServer::new(Arc::clone(&self.service))
                .expect("an empty state in memory can be created again");
            server
        });
        match method {
            SpecMethod::About => server.about(encoding),
            SpecMethod::Run => server.run(encoding, request),
        }
    }

    fn descriptors(&self) -> &'static [u8] {
        DESCRIPTORS
    }
}
