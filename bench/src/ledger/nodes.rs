//! Runs the service `ledger` on a node, opens its accounts, and verifies them.

use std::ops::Range;
use std::path::Path;
use std::process::Command;

use onebox_harness::http::{Connection, Request};
use onebox_harness::{LocalCluster, LocalNode};
use onebox_service::Service;

use super::figures::{Figures, Runs};
use super::generator::Generator;
use super::protocol::Protocol;
use super::workload::{Cell, Workload};
use super::{Bench, Result};

/// The limit of `GetBalances`.
const ACCOUNTS_PER_REQUEST: u64 = 1000;
const VERIFIED_ACCOUNTS_MAX: u64 = 100_000;
const SETUP_CLIENTS: usize = 16;

/// Environment variables and their values.
type Settings<'a> = &'a [(&'a str, &'a str)];

pub(super) struct Nodes(LocalCluster);

impl Nodes {
    pub(super) fn single(binary: &Path, data: &Path, settings: Settings<'_>) -> Result<Nodes> {
        Nodes::start(binary, &LocalNode::on_free_ports(data, 1)?, settings)
    }

    pub(super) fn start(
        binary: &Path,
        nodes: &[LocalNode],
        settings: Settings<'_>,
    ) -> Result<Nodes> {
        Ok(Nodes(LocalCluster::start(::ledger::Ledger.schema(), nodes, |_| {
            program(binary, settings)
        })?))
    }

    /// Starts one node with the default settings on new data, and opens the accounts.
    pub(super) fn with_accounts(bench: &Bench, workload: Workload) -> Result<Nodes> {
        let nodes = Nodes::single(&bench.binary, &bench.empty_data()?, &[])?;
        nodes.open_accounts(workload)?;
        Ok(nodes)
    }

    pub(super) fn open_accounts(&self, workload: Workload) -> Result {
        self.in_parallel(&ranges(workload), |connection, range| {
            let account =
                |n: u64| format!(r#"{{"id":"a{n:07}","currency":"EUR","mayBeNegative":true}}"#);
            Ok(connection.call(&accounts_request("/v1/accounts", range, account))?)
        })?;
        Ok(())
    }

    pub(super) fn connect(&self, workload: Workload) -> Result<Generator> {
        let protocol = match workload.cell {
            Cell { batch: 1, depth: 1, .. } => Protocol::Json,
            Cell { batch: 1, .. } => Protocol::GrpcStream,
            _ => Protocol::GrpcBatch,
        };
        self.connect_with(protocol, workload)
    }

    pub(super) fn connect_with(&self, protocol: Protocol, workload: Workload) -> Result<Generator> {
        let ids = self.process_ids();
        eprintln!("the load on onebox begins; process ids: {ids:?}");
        Generator::connect(self.0.address, protocol, workload, ids)
    }

    fn process_ids(&self) -> Vec<u32> {
        self.0.processes.iter().map(|process| process.id()).collect()
    }

    /// Measures the highest throughput, and verifies the balances.
    pub(super) fn measure(&self, workload: Workload, runs: Runs) -> Result<Figures> {
        let mut generator = self.connect(workload)?;
        let figures = runs.measure(|span| generator.saturate(span))?;
        self.verify(workload, generator.transfers())?;
        Ok(figures)
    }

    pub(super) fn verify(&self, workload: Workload, transfers: u64) -> Result {
        let step = workload.accounts.div_ceil(VERIFIED_ACCOUNTS_MAX) as usize;
        let sample: Vec<_> = ranges(workload).into_iter().step_by(step).collect();
        let balances = self.in_parallel(&sample, |connection, range| {
            let request = accounts_request("/v1/balances", range, |n| format!("\"a{n:07}\""));
            let response = connection.call(&request)?;
            let balance = |(at, account): (usize, u64)| {
                let text = response["balances"][at]["balance"].as_str();
                Ok((account, text.ok_or("a response lacks a balance")?.parse::<i64>()?))
            };
            range.clone().enumerate().map(balance).collect::<Result<Vec<_>>>()
        })?;
        workload.verify(transfers, &balances.concat())
    }

    /// Calls `call` for each item, on several connections. The results have no order.
    fn in_parallel<T: Sync, R: Send>(
        &self,
        items: &[T],
        call: impl Fn(&mut Connection, &T) -> Result<R> + Sync,
    ) -> Result<Vec<R>> {
        let client = &|first| -> Result<Vec<R>> {
            let mut connection = Connection::open(self.0.address)?;
            let items = items.iter().skip(first).step_by(SETUP_CLIENTS);
            items.map(|item| call(&mut connection, item)).collect()
        };
        std::thread::scope(|scope| {
            let threads: [_; SETUP_CLIENTS] =
                std::array::from_fn(|first| scope.spawn(move || client(first)));
            let mut results = Vec::new();
            for thread in threads {
                results.extend(thread.join().expect("a client does not panic")?);
            }
            Ok(results)
        })
    }
}

pub(super) fn program(binary: &Path, settings: Settings<'_>) -> Command {
    let mut command = Command::new(binary);
    // A long pause must appear in the figures, and not end the run with a timeout.
    command.env("ONEBOX_GATEWAY_REQUEST_TIMEOUT_DEFAULT_MS", "60000");
    command.env("ONEBOX_LOG_LEVEL", "warn").envs(settings.iter().copied());
    command
}

/// Splits the accounts into ranges that fit into a request.
fn ranges(workload: Workload) -> Vec<Range<u64>> {
    let firsts = (0..workload.accounts).step_by(ACCOUNTS_PER_REQUEST as usize);
    firsts.map(|first| first..workload.accounts.min(first + ACCOUNTS_PER_REQUEST)).collect()
}

fn accounts_request(path: &str, accounts: &Range<u64>, element: fn(u64) -> String) -> Request {
    let elements: Vec<_> = accounts.clone().map(element).collect();
    Request::post_text(path, format!(r#"{{"accounts":[{}]}}"#, elements.join(",")))
}
