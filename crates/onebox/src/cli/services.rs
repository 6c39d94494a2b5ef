//! Several services in one process, behind one port.

pub(crate) mod joint_backup;

use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgMatches, Command};
use onebox_node::{Exit, Settings, SharedPort, StartError};
use onebox_service::Schema;
use tokio::sync::{mpsc, watch};

use crate::api::functions::{self, Compilation};
use crate::cli::binary::{self, Binary, exit_code};
use crate::cli::completions;
use crate::cli::develop::{call, demo};
use crate::cli::process::logging;
use crate::{Scenario, web};

/// Several services in one process. Each one has a log and a cluster of its own.
///
/// ```no_run
/// # fn example(ledger: onebox::Binary, inventory: onebox::Binary) -> std::process::ExitCode {
/// onebox::Services::new("shop").with(ledger).with(inventory).run()
/// # }
/// ```
pub struct Services {
    name: &'static str,
    services: Vec<Binary>,
    scenario: Option<Arc<dyn Scenario>>,
}

impl Services {
    /// Creates the binary, with the name of its command.
    #[must_use]
    pub fn new(name: &'static str) -> Services {
        Services { name, services: Vec::new(), scenario: None }
    }

    /// Adds a service. Its position determines its peer port, so append new services at the end.
    #[must_use]
    pub fn with(mut self, service: Binary) -> Services {
        self.services.push(service);
        self
    }

    /// Adds the command `demo`, which runs this scenario on three nodes and kills nodes meanwhile.
    #[must_use]
    pub fn demo(self, scenario: impl Scenario) -> Services {
        Services { scenario: Some(Arc::new(scenario)), ..self }
    }

    /// Parses the command line. `serve`, `backup`, `restore`, `pause` and `resume` apply to all
    /// services, and `NAME COMMAND` runs a command of one service.
    pub fn run(mut self) -> ExitCode {
        crate::cli::process::this_program::restore_name();
        let names = self.services.iter().map(|binary| binary.service.schema().name);
        // A service with the name of one of these verbs keeps that name.
        let mut joint = Vec::from(joint_backup::commands());
        joint.retain(|verb| names.clone().all(|name| name != verb.get_name()));
        let command = Command::new(self.name)
            .about("Runs, tests and operates several services")
            .version(binary::version())
            .subcommand_required(true)
            .arg_required_else_help(true)
            .subcommand(binary::serve_command().about("Runs a node of all services"))
            .subcommands(joint)
            .subcommands(self.scenario.is_some().then(demo::services::command))
            .subcommand(completions::command())
            .subcommands(names.map(|name| binary::command(name).arg(call::service_argument(name))));
        let matches = command.clone().get_matches();
        match matches.subcommand().expect("clap requires a subcommand") {
            ("serve", arguments) => exit_code(self.name, self.serve(arguments)),
            ("completions", arguments) => {
                exit_code(self.name, completions::run(command, arguments))
            }
            ("demo", arguments) if let Some(scenario) = self.scenario.clone() => {
                let schemas = self.services.iter().map(|binary| binary.service.schema()).collect();
                exit_code(self.name, demo::services::run(self.name, schemas, scenario, arguments))
            }
            (name, arguments) => {
                let is_meant = |binary: &Binary| binary.service.schema().name == name;
                let Some(position) = self.services.iter().position(is_meant) else {
                    let services = Vec::from_iter(self.services.iter().map(|it| &it.service));
                    let run = |it| joint_backup::run(self.name, &services, &it, (name, arguments));
                    return exit_code(self.name, binary::read_settings(None).and_then(run));
                };
                let binary = self.services.swap_remove(position);
                binary::run(binary, None, arguments, &|settings| {
                    of_service(settings, name, position)
                })
            }
        }
    }

    fn serve(self, arguments: &ArgMatches) -> Result<ExitCode, String> {
        let mut settings = binary::read_settings(Some(arguments))?;
        logging::start(&settings)?;
        functions::configure(&settings, Compilation::Background);
        let schemas: Vec<&Schema> =
            self.services.iter().map(|binary| binary.service.schema()).collect();
        let port = SharedPort::new(schemas);
        let runtime = tokio::runtime::Runtime::new()
            .map_err(|error| format!("cannot start the network threads: {error}"))?;
        let (close, closing) = watch::channel(());
        let closed = Box::pin(until_dropped(closing));
        let serving = runtime.block_on(onebox_node::serve_shared_port(&port, &settings, closed));
        let (address, serving) = serving.map_err(|error| error.to_string())?;
        settings.listen = address;
        let serving = runtime.spawn(serving);

        let (stop, stopping) = watch::channel(());
        let (ended, mut ends) = mpsc::unbounded_channel();
        let mut threads = Vec::new();
        for (position, binary) in self.services.into_iter().enumerate() {
            let name = binary.service.schema().name;
            let settings = of_service(settings.clone(), name, position)?;
            let (port, stopping, ended) = (Arc::clone(&port), stopping.clone(), ended.clone());
            let serve = move || {
                let pages = web::pages(&binary.service, binary.web);
                let formats = web::formats(binary.service.schema());
                let stop = Box::pin(until_dropped(stopping));
                let service = binary.service;
                let end =
                    onebox_node::serve(service, &settings, None, pages, formats, Some(port), stop);
                // The receiver exists until all nodes have ended.
                let _ = ended.send(end);
            };
            let thread = std::thread::Builder::new().name(name.to_owned()).spawn(serve);
            threads.push(thread.map_err(|error| format!("cannot start a thread: {error}"))?);
        }
        drop((stopping, ended));
        let end = runtime.block_on(async {
            let at_end_of_input = arguments.get_flag("stop-at-end-of-input");
            let first = tokio::select! {
                () = crate::cli::process::signals::stop_requested(at_end_of_input) => None,
                end = ends.recv() => end,
            };
            // The services stop together.
            drop(stop);
            let mut end = first.unwrap_or(Ok(Exit::Stopped));
            while let Some(other) = ends.recv().await {
                if severity(&other) > severity(&end) {
                    end = other;
                }
            }
            drop(close);
            let _ = serving.await;
            end
        });
        for thread in threads {
            let panicked = thread.join().is_err();
            if panicked {
                return Err("a node panicked; the log has the location".to_owned());
            }
        }
        Ok(binary::end(end))
    }
}

/// The most severe end of a node determines the end of the process.
fn severity(end: &Result<Exit, StartError>) -> u8 {
    match end {
        Ok(Exit::Stopped) => 0,
        Ok(Exit::StoppedUnflushed) => 1,
        Ok(Exit::Restart | Exit::EndlessRequest) => 2,
        Ok(Exit::Failed(_) | Exit::Panicked { .. }) | Err(_) => 3,
    }
}

/// Completes when the sender is dropped.
async fn until_dropped(mut receiver: watch::Receiver<()>) {
    while receiver.changed().await.is_ok() {}
}

/// Returns the settings of one service: a folder of its own, and peer ports that follow those of
/// the services before it.
pub(crate) fn of_service(
    settings: Settings,
    name: &str,
    position: usize,
) -> Result<Settings, String> {
    let shift = |address: &str| shift_port(address, position);
    let peers = settings.peers().map(shift).collect::<Result<Vec<_>, _>>()?.join(",");
    Ok(Settings {
        data: settings.data.join(name),
        peer_listen: shift(&settings.peer_listen)?,
        peer_address: shift(&settings.peer_address)?,
        peers,
        ..settings
    })
}

/// Returns the peer address of the service at a position, from that of the first one.
pub(crate) fn shift_port(address: &str, position: usize) -> Result<String, String> {
    if address.is_empty() {
        return Ok(String::new());
    }
    let parsed = address.rsplit_once(':').and_then(|(host, port)| {
        let port = port.parse::<u16>().ok()?;
        // Port 0 selects any free port.
        let own = if port == 0 { 0 } else { port.checked_add(u16::try_from(position).ok()?)? };
        Some(format!("{host}:{own}"))
    });
    parsed.ok_or_else(|| format!("{address:?} is not a host and a port, like 10.0.0.7:7400"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_service_has_a_folder_and_peer_ports_of_its_own() {
        let settings = Settings {
            data: "data".into(),
            peer_listen: "10.0.0.1:7400".to_owned(),
            peers: "10.0.0.1:7400, [::1]:7500".to_owned(),
            ..Settings::default()
        };
        let second = of_service(settings.clone(), "ledger", 1).expect("the addresses are valid");
        assert_eq!(second.data.to_str(), Some("data/ledger"));
        assert_eq!(second.peer_listen, "10.0.0.1:7401");
        assert_eq!(second.peers, "10.0.0.1:7401,[::1]:7501");
        let wrong = Settings { peers: "somewhere".to_owned(), ..settings };
        assert!(of_service(wrong, "ledger", 1).is_err());
    }
}
