//! Runs the service `ledger` on one or three nodes, opens its accounts, and verifies them.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use super::Result;
use super::figures::{Figures, Runs};
use super::generator::Generator;
use super::process::{Process, output, retry};
use super::protocol::Protocol;
use super::relay::Relay;
use super::workload::{Cell, Workload};
use crate::load::http1;
use crate::server::free_port;

/// The limit of `GetBalances`.
const ACCOUNTS_PER_REQUEST: u64 = 1000;
const VERIFIED_ACCOUNTS_MAX: u64 = 100_000;
const SETUP_CLIENTS: usize = 16;

/// Environment variables and their values.
type Settings<'a> = &'a [(&'a str, &'a str)];

pub(super) struct Nodes {
    processes: Vec<Process>,
    leader: SocketAddr,
}

impl Nodes {
    pub(super) fn single(binary: &Path, data: &Path, settings: Settings<'_>) -> Result<Nodes> {
        let leader = free_port()?;
        let process = Process::start(&mut serve(binary, data, leader, settings), Signal::KILL)?;
        retry(|| get(leader, "/health/ready"))?;
        Ok(Nodes { processes: vec![process], leader })
    }

    /// Starts three voters that reach each other through `relay`.
    pub(super) fn cluster(
        binary: &Path,
        data: &Path,
        settings: Settings<'_>,
        relay: &Relay,
    ) -> Result<Nodes> {
        let listeners = [free_port()?, free_port()?, free_port()?];
        let addresses = [free_port()?, free_port()?, free_port()?];
        let peers = listeners.iter().map(|&target| Ok(relay.forward(target)?.to_string()));
        let peers = peers.collect::<Result<Vec<_>>>()?;
        let start = |node: usize| {
            let mut command =
                serve(binary, &data.join(node.to_string()), addresses[node], settings);
            command.env("ONEBOX_PEER_LISTEN", listeners[node].to_string());
            // A new cluster logs many warnings until all nodes have joined.
            command.env("ONEBOX_LOG_LEVEL", "error");
            command.env("ONEBOX_PEER_ADDRESS", &peers[node]).env("ONEBOX_PEERS", peers.join(","));
            Process::start(&mut command, Signal::KILL)
        };
        let processes = (0..3).map(start).collect::<Result<_>>()?;
        let cluster =
            |verb| output(Command::new(binary).args(["cluster", verb, "--at", &peers[0]]));
        retry(|| cluster("init"))?;
        let leader = retry(|| {
            let status = cluster("status")?;
            let has_role = |peer: &str, role: &str| {
                status.lines().any(|line| line.split_whitespace().skip(1).take(2).eq([role, peer]))
            };
            let followers = peers.iter().filter(|peer| has_role(peer, "voter")).count();
            match peers.iter().position(|peer| has_role(peer, "leader")) {
                Some(leader) if followers == 2 => Ok(addresses[leader]),
                _ => Err(format!("the cluster does not have three voters: {status}").into()),
            }
        })?;
        retry(|| get(leader, "/health/ready"))?;
        Ok(Nodes { processes, leader })
    }

    /// Stops the nodes after they have written all rows to the checkpoint.
    pub(super) fn shut_down(mut self) {
        for process in &mut self.processes {
            process.stop = Signal::TERM;
        }
    }

    pub(super) fn open_accounts(&self, workload: Workload) -> Result {
        let tenants = (0..workload.accounts).step_by(workload.accounts_per_tenant() as usize);
        let tenants: Vec<_> = tenants.filter_map(|first| workload.tenant_of(first)).collect();
        self.in_parallel(&tenants, |socket, name| {
            let body = format!(r#"{{"name":"{}"}}"#, name.escape_ascii());
            exchange(socket, &http1::request("POST", "/onebox/v1/tenants", Some(&body)))
        })?;
        self.in_parallel(&ranges(workload), |socket, range| {
            let account =
                |n: u64| format!(r#"{{"id":"a{n:07}","currency":"EUR","mayBeNegative":true}}"#);
            exchange(socket, &accounts_request("/v1/accounts", workload, range, account))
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
        let ids = self.processes.iter().map(|process| process.child.id()).collect();
        eprintln!("the load on onebox begins; process ids: {ids:?}");
        Generator::connect(self.leader, protocol, workload, ids)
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
        let balances = self.in_parallel(&sample, |socket, range| {
            let request =
                accounts_request("/v1/balances", workload, range, |n| format!("\"a{n:07}\""));
            let response: serde_json::Value = serde_json::from_str(&exchange(socket, &request)?)?;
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
        call: impl Fn(&mut TcpStream, &T) -> Result<R> + Sync,
    ) -> Result<Vec<R>> {
        let client = &|first| -> Result<Vec<R>> {
            let mut socket = TcpStream::connect(self.leader)?;
            socket.set_nodelay(true)?;
            let items = items.iter().skip(first).step_by(SETUP_CLIENTS);
            items.map(|item| call(&mut socket, item)).collect()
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

fn serve(binary: &Path, data: &Path, address: SocketAddr, settings: Settings<'_>) -> Command {
    let mut command = Command::new(binary);
    command.args(["serve", "--listen", &address.to_string(), "--data"]).arg(data);
    // A long pause must appear in the figures, and not end the run with a timeout.
    command.env("ONEBOX_GATEWAY_REQUEST_TIMEOUT_DEFAULT_MS", "60000");
    command.env("ONEBOX_LOG_LEVEL", "warn").envs(settings.iter().copied()).stdout(Stdio::null());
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

fn accounts_request(
    path: &str,
    workload: Workload,
    accounts: &Range<u64>,
    element: fn(u64) -> String,
) -> Vec<u8> {
    let elements: Vec<_> = accounts.clone().map(element).collect();
    let body = format!(r#"{{"accounts":[{}]}}"#, elements.join(","));
    let tenant = workload.tenant_of(accounts.start).map(|name| name.escape_ascii().to_string());
    let (tenant, length) = (tenant.as_deref().unwrap_or("default"), body.len());
    format!(
        "POST {path} HTTP/1.1\r\nhost: localhost\r\nonebox-tenant: {tenant}\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
    )
    .into_bytes()
}

fn get(address: SocketAddr, path: &str) -> Result<String> {
    exchange(&mut TcpStream::connect(address)?, &http1::request("GET", path, None))
}

fn exchange(socket: &mut TcpStream, request: &[u8]) -> Result<String> {
    socket.write_all(request)?;
    let (mut input, mut chunk) = (Vec::new(), [0; 16 << 10]);
    while let size @ 1.. = socket.read(&mut chunk)? {
        input.extend_from_slice(&chunk[..size]);
        if let Some((status, body)) = http1::parse_response(&input)? {
            let body = String::from_utf8_lossy(&input[body]).into_owned();
            return if status < 300 { Ok(body) } else { Err(body.into()) };
        }
    }
    Err("the node closed the connection".into())
}
