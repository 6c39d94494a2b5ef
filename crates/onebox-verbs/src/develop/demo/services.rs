//! `demo` of several services in one process: runs a [`Scenario`] on three nodes, kills nodes, and
//! reports the checks of the scenario.

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use onebox_api::http_client::{Codec, HttpClient};
use onebox_api::load::ServiceClient;
use onebox_api::scenario::{Check, Scenario, ServiceClients};
use onebox_node::erased;
use onebox_service::Schema;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::nodes::{Cleanup, Nodes};
use super::{page, run_until_second_signal};
use crate::terminal::print;
use crate::values::duration;

/// The longest load. The checks read all data.
const DURATION_MAX: Duration = Duration::from_secs(3_600);
/// The time between the kill of a node and its restart.
const DEAD_FOR: Duration = Duration::from_secs(3);
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
const POLL_EVERY: Duration = Duration::from_millis(200);
/// The time limit for the delivery of the last messages after the load.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(60);

/// Runs three nodes under load, kills nodes, and checks that the books balance
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How long the load runs, at most 1h
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "2m")]
    duration: Duration,
    /// The interval between two kills
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "20s")]
    kill_every: Duration,
}

/// Runs the demo. The exit code is 1 if a check fails.
pub(crate) fn run(
    name: &'static str,
    schemas: Vec<&'static Schema>,
    scenario: Arc<dyn Scenario>,
    arguments: &Args,
) -> Result<ExitCode, String> {
    let Args { duration, kill_every } = *arguments;
    if duration > DURATION_MAX {
        return Err("--duration must be at most 1h".to_owned());
    }
    let nodes = Nodes::new(name, schemas.clone(), duration)?;
    let nodes = Arc::new(nodes.with_environment(scenario.start_endpoints()?));
    let _cleanup = Cleanup(Arc::clone(&nodes));
    let interrupted = Notify::new();
    let demo = async {
        let clients = clients(&nodes, &schemas);
        let demo = Demo {
            nodes,
            scenario,
            clients,
            duration,
            kill_every,
            began: OnceLock::new(),
            is_stopped: AtomicBool::new(false),
            checks: OnceLock::new(),
        };
        Arc::new(demo).run(&interrupted).await
    };
    run_until_second_signal(demo, &interrupted)
}

fn clients(nodes: &Nodes, schemas: &[&'static Schema]) -> ServiceClients {
    let http = HttpClient::new(nodes.addresses());
    let client = |schema: &&'static Schema| {
        let (codec, client) = (Codec::new(schema), http.of_service(schema.name));
        (schema.name, ServiceClient { codec, client, runtime: Handle::current() })
    };
    ServiceClients(schemas.iter().map(client).collect())
}

struct Demo {
    nodes: Arc<Nodes>,
    scenario: Arc<dyn Scenario>,
    clients: ServiceClients,
    duration: Duration,
    kill_every: Duration,
    /// The start of the load.
    began: OnceLock<Instant>,
    is_stopped: AtomicBool,
    checks: OnceLock<Vec<Check>>,
}

impl Demo {
    async fn run(self: Arc<Demo>, interrupted: &Notify) -> Result<ExitCode, String> {
        let demo = Arc::clone(&self);
        let page = page::serve(page::Site::Html(self.scenario.page()), move |verb, path| {
            demo.respond(verb, path)
        })
        .await?;
        print(&format!(
            "Three nodes run on this machine. Every {} s a leader is killed.\n\
             Live page: http://{page}\n\
             Ctrl-C ends the load and starts the checks.\n\n",
            self.kill_every.as_secs()
        ))?;
        self.nodes.start_clusters().await?;
        self.run_load(interrupted).await?;
        print("\nChecking the books.\n\n")?;
        let checks = self.check().await?;
        let code = self.report(self.checks.get_or_init(|| checks))?;
        // An open page fetches the result within this time.
        sleep(page::REQUEST_EVERY_MAX).await;
        Ok(code)
    }

    async fn run_load(self: &Arc<Demo>, interrupted: &Notify) -> Result<(), String> {
        self.began.get_or_init(Instant::now);
        let load = self.blocking(|demo| demo.scenario.run(&demo.clients, &demo.is_stopped));
        let supervise = async {
            let result = tokio::select! {
                () = sleep(self.duration) => Ok(()),
                () = interrupted.notified() => Ok(()),
                () = self.kill_leaders() => Ok(()),
                failed = self.restart_killed_nodes() => failed,
                failed = self.print_progress() => failed,
            };
            self.is_stopped.store(true, Ordering::Release);
            result
        };
        tokio::try_join!(load, supervise).map(drop)
    }

    /// Kills the leader of each service in turn.
    async fn kill_leaders(&self) {
        for service in (0..self.clients.0.len()).cycle() {
            sleep(self.kill_every).await;
            while !self.nodes.leader(service).is_some_and(|leader| self.nodes.kill(leader)) {
                sleep(POLL_EVERY).await;
            }
        }
    }

    /// Returns only if a node fails by itself.
    async fn restart_killed_nodes(&self) -> Result<(), String> {
        let mut restarts = 0;
        loop {
            sleep(POLL_EVERY).await;
            self.nodes.check_processes()?;
            if restarts < self.kills() {
                let node = self.nodes.timeline().last_killed().unwrap_or_default();
                print(&format!("{:>4} s  {node} killed\n", self.seconds()))?;
                sleep(DEAD_FOR).await;
                self.nodes.start_dead()?;
                restarts += 1;
            }
        }
    }

    async fn print_progress(self: &Arc<Demo>) -> Result<(), String> {
        loop {
            sleep(PROGRESS_EVERY).await;
            let line = self.blocking(|demo| demo.scenario.progress(&demo.clients)).await?;
            print(&format!("{:>4} s  {line}\n", self.seconds()))?;
        }
    }

    async fn check(self: &Arc<Demo>) -> Result<Vec<Check>, String> {
        self.nodes.start_dead()?;
        self.nodes.await_ready().await?;
        let deadline = Instant::now() + DELIVERY_TIME_MAX;
        loop {
            let mut checks = self.blocking(|demo| demo.scenario.check(&demo.clients)).await?;
            if checks.iter().all(|check| check.has_passed) || Instant::now() > deadline {
                checks.push(self.compare_replicas().await);
                return Ok(checks);
            }
            sleep(POLL_EVERY).await;
        }
    }

    async fn compare_replicas(&self) -> Check {
        let name = "All replicas have the same state";
        for (position, (service, _)) in self.clients.0.iter().enumerate() {
            if let Err(states) = self.nodes.compare_replicas(position).await {
                return Check { name, has_passed: false, detail: format!("{service}: {states}") };
            }
        }
        Check { name, has_passed: true, detail: format!("{} services", self.clients.0.len()) }
    }

    fn report(&self, checks: &[Check]) -> Result<ExitCode, String> {
        for Check { name, has_passed, detail } in checks {
            print(&format!("{:<7}{name}: {detail}\n", if *has_passed { "ok" } else { "FAILED" }))?;
        }
        let (verdict, code) = match checks.iter().all(|check| check.has_passed) {
            true => ("balance", ExitCode::SUCCESS),
            false => ("DO NOT balance", ExitCode::FAILURE),
        };
        print(&format!("\nNodes killed: {}. The books {verdict}.\n", self.kills()))?;
        Ok(code)
    }

    /// Responds to the page. A kill uses DELETE, which pages of other origins cannot send.
    fn respond(&self, verb: &str, path: &str) -> Option<String> {
        let phase = match (self.began.get(), self.is_stopped.load(Ordering::Acquire)) {
            (None, _) => "starting",
            (Some(_), false) => "running",
            (Some(_), true) => "checking",
        };
        if verb == "DELETE" {
            let node = path.strip_prefix("/nodes/")?.parse().ok()?;
            return Some((phase == "running" && self.nodes.kill(node)).to_string());
        }
        let status = serde_json::json!({
            "phase": phase,
            "secondsLeft": self.duration.as_secs().saturating_sub(self.seconds()),
            "kills": self.kills(),
            "nodes": self.nodes.describe(),
            "checks": self.checks.get(),
        });
        (path == "/status").then(|| status.to_string())
    }

    /// Runs code of the scenario on a thread that may block.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Demo>,
        work: fn(&Demo) -> Result<T, String>,
    ) -> Result<T, String> {
        let demo = Arc::clone(self);
        erased::spawn_blocking(move || work(&demo)).await.map_err(|panic| panic.to_string())?
    }

    fn seconds(&self) -> u64 {
        self.began.get().map_or(0, |began| began.elapsed().as_secs())
    }

    fn kills(&self) -> usize {
        self.nodes.timeline().totals().kills
    }
}
