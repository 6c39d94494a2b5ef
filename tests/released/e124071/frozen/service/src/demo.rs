//! The load of `library demo`, and the scenario of `town demo`.

use std::sync::atomic::AtomicBool;

use onebox::{Call, Check, Load, Random, Scenario, ServiceClient, ServiceClients};

use crate::*;

fn counter(library: &ServiceClient, name: &str) -> Result<u64, String> {
    let summary = library.call::<GetSummary>(&GetSummaryRequest {})?;
    Ok(summary.counters.get(name).copied().unwrap_or(0))
}

pub struct Audits;

impl Load for Audits {
    fn prepare(&mut self, library: &ServiceClient) -> Result<(), String> {
        library.call::<AddBook>(&books::request("11")).map(drop)
    }

    fn next_write(&mut self, _: &mut Random) -> Call {
        Call::write::<Audit>(&AuditRequest { every: None })
    }

    fn count_writes(&self, library: &ServiceClient) -> Result<u64, String> {
        counter(library, "audits")
    }
}

pub struct Fines;

impl Scenario for Fines {
    fn page(&self) -> &'static str {
        "<!doctype html><title>Fines</title>"
    }

    fn run(&self, services: &ServiceClients, _: &AtomicBool) -> Result<(), String> {
        let library = services.of(Library);
        let book = library.call::<AddBook>(&books::request("11"))?.book;
        library.call::<Lend>(&LendRequest { book, member: "ann".into() })?;
        library.call::<Fine>(&FineRequest { book }).map(drop)
    }

    fn progress(&self, services: &ServiceClients) -> Result<String, String> {
        Ok(format!("{} fines", counter(services.of(Library), "fines")?))
    }

    fn check(&self, services: &ServiceClients) -> Result<Vec<Check>, String> {
        let request = debts::GetDebtRequest { member: "ann".into() };
        let cents = services.of(debts::Billing).call::<debts::GetDebt>(&request)?.cents;
        let detail = format!("{cents} cents");
        Ok(vec![Check { name: "the fine is charged once", has_passed: cents == 50, detail }])
    }
}
