//! The calls of a gateway whose feature has the steps `read`, `prepare` and `finish`.
//!
//! The read crosses the simulated network, so other writes and faults happen before the feature
//! runs. Each repetition of a call draws new entropy from the seed.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_service::attempt::Command;
use onebox_service::{Entropy, Service, Signer};

use crate::random::Random;
use crate::workload::{Call, CallResult};

const CLUSTER_KEY: [u8; 32] = [7; 32];

pub(crate) struct PreparedCalls {
    service: Arc<dyn Service>,
    random: Random,
    /// The command of each pending call, by its number.
    calls: BTreeMap<u64, Command>,
}

impl PreparedCalls {
    pub(crate) fn new(service: &Arc<dyn Service>, random: Random) -> PreparedCalls {
        PreparedCalls { service: Arc::clone(service), random, calls: BTreeMap::new() }
    }

    /// Returns the read that must precede a command, if its method has the steps.
    pub(crate) fn begin(&mut self, number: u64, command: &Command) -> Option<Call> {
        let Command::Call { method, body, .. } = command else { return None };
        let body = self.service.preparation(*method)?.public_part(&*self.service, body);
        self.calls.insert(number, command.clone());
        Some(Call { method: *method, body, read_only: true, always_writes: false })
    }

    /// Returns the command that follows a read.
    pub(crate) fn prepare(&mut self, number: u64, input: &[u8]) -> Option<Command> {
        let pending = self.calls.get_mut(&number)?;
        let Command::Call { tenant, method, body, .. } = &mut *pending else { return None };
        let entropy = Entropy::new(&self.random.next_u64().to_le_bytes());
        let (steps, signer) =
            (self.service.preparation(*method)?, Signer::new(&CLUSTER_KEY, tenant));
        *body = steps
            .prepare(&*self.service, body, input, entropy, &signer)
            .expect("the service has no bugs")
            .into();
        Some(pending.clone())
    }

    /// Ends a call. Returns the response for the client, if the call has the steps and succeeded.
    pub(crate) fn finish(&mut self, number: u64, result: &CallResult) -> Option<Vec<u8>> {
        let Command::Call { tenant, method, body, .. } = self.calls.remove(&number)? else {
            return None;
        };
        let CallResult::Done(response) = result else { return None };
        let (steps, signer) =
            (self.service.preparation(method)?, Signer::new(&CLUSTER_KEY, &tenant));
        Some(
            steps
                .finish(&*self.service, &body, response, &signer)
                .expect("the service has no bugs"),
        )
    }
}
