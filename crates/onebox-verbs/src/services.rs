//! Several services in one process, behind one port.

pub(crate) mod joint_backup;

use std::process::ExitCode;
use std::sync::Arc;

use clap::{Command, FromArgMatches, Subcommand};
use onebox_api::functions::{self, Compilation};
use onebox_api::scenario::Scenario;
use onebox_node::{Exit, SharedPort, StartError, erased};
use onebox_service::Schema;
use tokio::sync::{mpsc, watch};

use crate::binary::Binary;
use crate::context::{of_service, read_settings};
use crate::develop::demo;
use crate::process::{exit_code, logging, signals, this_program};
use crate::serve::ending;
use crate::serve::node::NodeFlags;
use crate::{completions, verbs};

/// Several services in one process. Each one has a log and a cluster of its own.
///
/// ```no_run
/// # use onebox_verbs as onebox;
/// # fn example(ledger: onebox::Binary, inventory: onebox::Binary) -> std::process::ExitCode {
/// onebox::Services::new("shop").with(ledger).with(inventory).run()
/// # }
/// ```
pub struct Services {
    name: &'static str,
    services: Vec<Binary>,
    scenario: Option<Arc<dyn Scenario>>,
}

#[derive(Subcommand)]
enum Verb {
    /// Runs a node of all services
    Serve(NodeFlags),
    #[command(flatten)]
    Joint(joint_backup::Verb),
    Demo(demo::services::Args),
    Completions(completions::Args),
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
        this_program::restore_name();
        let matches = self.command().get_matches();
        let (name, arguments) = matches.subcommand().expect("clap requires a subcommand");
        let position = self.names().position(|service| service == name);
        if let Some(position) = position {
            return self.services.swap_remove(position).run_verb(Some(position), arguments);
        }
        let verb = Verb::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        exit_code(self.name, self.run_verb(&verb))
    }

    fn names(&self) -> impl Iterator<Item = &'static str> {
        self.services.iter().map(|binary| binary.service.schema().name)
    }

    fn command(&self) -> Command {
        let all = Verb::augment_subcommands(Command::new(self.name));
        // A service with the name of one of these verbs keeps that name.
        let is_offered = |verb: &&Command| {
            self.names().all(|name| name != verb.get_name())
                && (verb.get_name() != "demo" || self.scenario.is_some())
        };
        Command::new(self.name)
            .about("Runs, tests and operates several services")
            .version(verbs::version())
            .subcommand_required(true)
            .arg_required_else_help(true)
            .subcommands(all.get_subcommands().filter(is_offered).cloned())
            .subcommands(self.names().map(verbs::command))
    }

    fn run_verb(self, verb: &Verb) -> Result<ExitCode, String> {
        match verb {
            Verb::Serve(flags) => self.serve(flags),
            Verb::Joint(verb) => {
                let services = Vec::from_iter(self.services.iter().map(|it| &it.service));
                joint_backup::run(self.name, &services, &read_settings(None)?, verb)
            }
            Verb::Demo(arguments) => {
                let schemas = self.services.iter().map(|binary| binary.service.schema()).collect();
                let scenario = self.scenario.expect("the verb exists only with a scenario");
                demo::services::run(self.name, schemas, scenario, arguments)
            }
            Verb::Completions(arguments) => completions::run(self.command(), arguments),
        }
    }

    fn serve(self, flags: &NodeFlags) -> Result<ExitCode, String> {
        let mut settings = flags.settings()?;
        logging::start(&settings)?;
        if flags.check {
            let mut checked = Ok(());
            for (position, Binary { service, .. }) in self.services.iter().enumerate() {
                let own = of_service(settings.clone(), service.schema().name, position)?;
                checked = checked.and_then(|()| onebox_node::check_node(&**service, &own));
            }
            return ending::checked(checked);
        }
        functions::configure(&settings, Compilation::Background);
        let schemas: Vec<&Schema> =
            self.services.iter().map(|binary| binary.service.schema()).collect();
        let stop_requested = signals::stop_requested(flags.stop_at_end_of_input);
        let port = SharedPort::new(schemas);
        let runtime = tokio::runtime::Runtime::new()
            .map_err(|error| format!("cannot start the network threads: {error}"))?;
        let (close, closing) = watch::channel(());
        let closed = Box::pin(until_dropped(closing));
        let serving =
            erased::block_on(&runtime, onebox_node::serve_shared_port(&port, &settings, closed));
        let (address, serving) = serving.map_err(|error| error.to_string())?;
        settings.listen = address;
        let serving = runtime.spawn(erased::task(serving));

        let (stop, stopping) = watch::channel(());
        let (ended, mut ends) = mpsc::unbounded_channel();
        let mut threads = Vec::new();
        for (position, binary) in self.services.into_iter().enumerate() {
            let name = binary.service.schema().name;
            let settings = of_service(settings.clone(), name, position)?;
            let (port, stopping, ended) = (Arc::clone(&port), stopping.clone(), ended.clone());
            let serve = move || {
                let pages = onebox_web::pages(&binary.service, binary.web);
                let formats = onebox_web::formats(binary.service.schema());
                let stop = Box::pin(until_dropped(stopping));
                let service = binary.service;
                let end = onebox_node::serve(
                    service,
                    &settings,
                    onebox_node::Extensions::default(),
                    pages,
                    formats,
                    Some(port),
                    stop,
                );
                // The receiver exists until all nodes have ended.
                let _ = ended.send(end);
            };
            let thread = std::thread::Builder::new().name(name.to_owned()).spawn(serve);
            threads.push(thread.map_err(|error| format!("cannot start a thread: {error}"))?);
        }
        drop((stopping, ended));
        let end = erased::block_on(&runtime, async {
            let first = tokio::select! {
                () = stop_requested => None,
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
        Ok(ending::end(end))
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
