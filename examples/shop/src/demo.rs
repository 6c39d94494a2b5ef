//! The scenario of `shop demo`: connects the load, the page and the checks.

use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use onebox::{Check, Scenario, ServiceClients};
use orders::{GetSummary, GetSummaryRequest, Orders, State};

use crate::books::Books;
use crate::load::{self, Journal};

/// Customers buy more than the shop can deliver.
#[derive(Default)]
pub(crate) struct BlackFriday {
    journal: OnceLock<Journal>,
}

impl Scenario for BlackFriday {
    fn page(&self) -> &'static str {
        include_str!("page.html")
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
        Ok(Books::read(services)?.check(journal))
    }
}
