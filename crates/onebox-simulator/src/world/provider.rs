//! The records that the provider behind the endpoints keeps for one tenant.
//!
//! Invariant: the workload executes each idempotency key once, and a repetition gets the same
//! response.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::webhook;

use crate::invariants::tenants::money_moves_once::Books;
use crate::random::Random;
use crate::workload::{Call, ProviderCall, ProviderResponse, Workload};

#[derive(Default)]
pub(crate) struct Provider {
    /// By idempotency key.
    pub(crate) responses: BTreeMap<String, ProviderResponse>,
    /// The keys with an answer that neither proves an outcome nor asks for a retry.
    pub(crate) unclear: BTreeSet<String>,
    /// The keys of the calls with `at_most_once` that must not arrive again, even after a restore.
    pub(crate) spent: BTreeSet<String>,
    pub(crate) books: Books,
    /// The webhooks that the provider will send, by the key that a gateway derives from their id.
    pub(crate) webhooks: BTreeMap<String, PendingWebhook>,
    /// The provider has given up a webhook that a quota keeps out.
    pub(crate) has_given_up: bool,
}

pub(crate) struct PendingWebhook {
    pub(crate) call: Call,
    /// The time of the next attempt.
    pub(crate) due: u64,
    /// The refusals since the tenant has had the results of all its calls, and accepted a webhook.
    pub(crate) refusals: u32,
}

impl Provider {
    /// Ends a webhook that has taken effect. The tenant may now accept others that it has refused.
    pub(crate) fn accept(&mut self, key: &str) {
        self.webhooks.remove(key);
        self.webhooks.values_mut().for_each(|pending| pending.refusals = 0);
    }

    /// Executes a call with a new key. Returns the keys of its webhooks.
    pub(crate) fn execute(
        &mut self,
        workload: &mut dyn Workload,
        (key, mut call): (&str, ProviderCall),
        random: &mut Random,
    ) -> Vec<String> {
        self.responses.insert(key.to_owned(), workload.provide(&mut call, random));
        let schema = workload.service().schema();
        let add = |(number, call): (usize, Call)| {
            let key = webhook::key(schema.info(call.method).name, &format!("{key}-{number}"));
            self.webhooks.insert(key.clone(), PendingWebhook { call, due: 0, refusals: 0 });
            key
        };
        call.webhooks.into_iter().enumerate().map(add).collect()
    }
}
