//! Runs the service `ledger` on one or three nodes, opens its accounts, and verifies them.

use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use onebox_bench::local_replica::Random;
use onebox_harness::http::{Connection, Request};
use onebox_harness::{LocalCluster, LocalNode, Signal};
use onebox_service::Service;

use super::figures::{Figures, Recorder, Runs};
use super::generator::Generator;
use super::protocol::Protocol;
use super::relay::Relay;
use super::usage::Usage;
use super::workload::{Cell, Workload};
use super::{Bench, Result};
use crate::server;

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

    /// Starts three voters that reach each other directly, or through `relay`.
    pub(super) fn cluster(
        binary: &Path,
        data: &Path,
        settings: Settings<'_>,
        relay: Option<&Relay>,
    ) -> Result<Nodes> {
        let mut nodes = LocalNode::on_free_ports(data, 3)?;
        let mut peers = Vec::new();
        for node in &nodes {
            peers.push(match relay {
                Some(relay) => relay.forward(node.peer_listen)?,
                None => node.peer_listen,
            });
        }
        nodes.iter_mut().for_each(|node| node.peers.clone_from(&peers));
        let program = |node: &LocalNode| {
            let mut command = program(binary, settings);
            command.env("ONEBOX_PEER_ADDRESS", peers[usize::from(node.number) - 1].to_string());
            // A new cluster logs many warnings until all nodes have joined.
            command.env("ONEBOX_LOG_LEVEL", "error");
            command
        };
        Ok(Nodes(LocalCluster::start(::ledger::Ledger.schema(), &nodes, program)?))
    }

    /// Stops the nodes after they have written all rows to the checkpoint.
    pub(super) fn shut_down(mut self) {
        for process in &mut self.0.processes {
            process.stop = Signal::TERM;
        }
    }

    pub(super) fn open_accounts(&self, workload: Workload) -> Result {
        let tenants = (0..workload.accounts).step_by(workload.accounts_per_tenant() as usize);
        let tenants: Vec<_> = tenants.filter_map(|first| workload.tenant_of(first)).collect();
        self.in_parallel(&tenants, |connection, name| {
            let body = format!(r#"{{"name":"{}"}}"#, name.escape_ascii());
            Ok(connection.call(&Request::post_text("/onebox/v1/tenants", body))?)
        })?;
        self.in_parallel(&ranges(workload), |connection, range| {
            let account =
                |n: u64| format!(r#"{{"id":"a{n:07}","currency":"EUR","mayBeNegative":true}}"#);
            Ok(connection.call(&accounts_request("/v1/accounts", workload, range, account))?)
        })?;
        Ok(())
    }

    pub(super) fn connect(&self, workload: Workload) -> Result<Generator> {
        let protocol = match workload.cell {
            Cell { batch: 1, depth: 1, .. } => Protocol::Json,
            Cell { batch: 1, .. } => Protocol::GrpcStream,
            _ if workload.tenants > 1 => return Err("a batch cannot span tenants".into()),
            _ => Protocol::GrpcBatch,
        };
        self.connect_with(protocol, workload)
    }

    pub(super) fn connect_with(&self, protocol: Protocol, workload: Workload) -> Result<Generator> {
        let ids = self.process_ids();
        eprintln!("the load on onebox begins; process ids: {ids:?}");
        Generator::connect(self.0.address, protocol, workload, ids)
    }

    pub(super) fn usage(&self) -> Usage {
        Usage::read(&self.process_ids())
    }

    fn process_ids(&self) -> Vec<u32> {
        self.0.processes.iter().map(|process| process.id()).collect()
    }

    /// Reads one balance after the other. Returns only the rate and the latencies.
    pub(super) fn read_until(&self, workload: Workload, has_ended: &AtomicBool) -> Result<Figures> {
        let (mut connection, mut random) = (server::connect(&self.0)?, Random(1));
        let mut recorder = Recorder::new(Vec::new(), 1);
        while !has_ended.load(Ordering::Relaxed) {
            let account = random.number() % workload.accounts;
            let (request, start) =
                (balances_request(workload, &(account..account + 1)), Instant::now());
            connection.call(&request)?;
            recorder.record(Instant::now(), start.elapsed(), 1);
        }
        let Figures { rate, p50_ms, p99_ms, pause_ms, .. } = recorder.restart();
        Ok(Figures { rate, p50_ms, p99_ms, pause_ms, ..Figures::UNKNOWN })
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
            let response = connection.call(&balances_request(workload, range))?;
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
            let mut connection = server::connect(&self.0)?;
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

/// Splits the accounts into ranges that fit into a request and belong to one tenant.
fn ranges(workload: Workload) -> Vec<Range<u64>> {
    let size = workload.accounts_per_tenant();
    let of_tenant = |tenant: u64| {
        let end = (tenant + 1) * size;
        let firsts = (tenant * size..end).step_by(ACCOUNTS_PER_REQUEST as usize);
        firsts.map(move |first| first..end.min(first + ACCOUNTS_PER_REQUEST))
    };
    (0..workload.tenants).flat_map(of_tenant).collect()
}

fn balances_request(workload: Workload, accounts: &Range<u64>) -> Request {
    accounts_request("/v1/balances", workload, accounts, |n| format!("\"a{n:07}\""))
}

fn accounts_request(
    path: &str,
    workload: Workload,
    accounts: &Range<u64>,
    element: fn(u64) -> String,
) -> Request {
    let elements: Vec<_> = accounts.clone().map(element).collect();
    let body = format!(r#"{{"accounts":[{}]}}"#, elements.join(","));
    let tenant = workload.tenant_of(accounts.start).map(|name| name.escape_ascii().to_string());
    Request::post_text(path, body).with("Onebox-Tenant", tenant.as_deref().unwrap_or("default"))
}
