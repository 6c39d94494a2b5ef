//! The random bytes behind `crypto.js`.

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::{Entropy, untyped, workflow};

use crate::engine::host::Scope;
use crate::engine::session::Session;

/// The limit of `getRandomValues` in the standard.
const RANDOM_BYTES_MAX: u64 = 65_536;

impl Session {
    /// Returns `None` if the scope has no random numbers.
    pub(in crate::engine) fn random_bytes<'m>(
        &'m self,
        scope: &mut Scope<'_, '_>,
        count: &Js<'m>,
    ) -> Result<Option<Js<'m>>, Stopped> {
        let count = self.unsigned(count)?.min(RANDOM_BYTES_MAX) as usize;
        let mut entropy = match scope {
            Scope::Feature(tx) => untyped::draw_entropy(tx),
            Scope::Workflow(flow) => {
                // The 64 bits of a draw alone would repeat among billions of runs.
                let drawn = workflow::untyped::draw_entropy(flow).bytes::<32>();
                Entropy::new(&[&drawn[..], &flow.id().to_le_bytes()].concat())
            }
            Scope::Workload(random) => Entropy::new(&random.next_u64().to_le_bytes()),
            Scope::Prepare(_, entropy) => Entropy::new(&entropy.bytes::<32>()),
            _ => return Ok(None),
        };
        let bytes = std::iter::repeat_with(|| entropy.bytes::<64>()).flatten().take(count);
        self.machine().bytes(&Vec::from_iter(bytes)).map(Some)
    }
}
