//! The scenario of `shop demo`: connects the provider, the load, the page and the checks.

use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use onebox::{Check, Scenario, ServiceClients};
use orders::{GetSummary, GetSummaryRequest, Orders, State};
use provider::{Faults, Provider};

use crate::books::Books;
use crate::load::{self, Journal};

const FAULTS: Faults = Faults { fail_percent: 30, hang_percent: 3 };

/// Customers buy more than the shop can deliver.
#[derive(Default)]
pub(crate) struct BlackFriday {
    journal: OnceLock<Journal>,
    provider: OnceLock<Provider>,
}

impl Scenario for BlackFriday {
    fn page(&self) -> &'static str {
        include_str!("page.html")
    }

    fn start_endpoints(&self) -> Result<Vec<(&'static str, String)>, String> {
        let (provider, address) = Provider::start(([127, 0, 0, 1], 0).into(), FAULTS)?;
        self.provider.get_or_init(|| provider);
        Ok(vec![
            ("ONEBOX_ENDPOINTS", format!("provider=http://{address}")),
            // Shorter than a hang, so that a retry overtakes the hanging call.
            ("ONEBOX_ENDPOINT_TIMEOUTS", "provider=1s".to_owned()),
        ])
    }

    fn run(&self, services: &ServiceClients, is_stopped: &AtomicBool) -> Result<(), String> {
        let journal = load::run(services, is_stopped)?;
        self.journal.get_or_init(|| journal);
        Ok(())
    }

    fn progress(&self, services: &ServiceClients) -> Result<String, String> {
        let totals = services.of(Orders).call::<GetSummary>(&GetSummaryRequest {})?.totals;
        let count = |state| -> i64 {
            totals.iter().filter(|total| total.state() == state).map(|total| total.orders).sum()
        };
        Ok(format!(
            "{:>4} pending {:>4} confirmed {:>6} shipped {:>6} rejected",
            count(State::Pending),
            count(State::Confirmed),
            count(State::Shipped),
            count(State::Rejected)
        ))
    }

    fn check(&self, services: &ServiceClients) -> Result<Vec<Check>, String> {
        let journal = self.journal.get().expect("the checks follow the load");
        let provider = self.provider.get().expect("the provider starts before the load");
        Ok(Books::read(services, provider)?.check(journal))
    }
}
