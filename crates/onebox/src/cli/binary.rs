//! The binary of a service: its command line, its settings, and `serve` and `gateway`.

use std::fmt::Write as _;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, LazyLock};

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::{Exit, SETTINGS, Settings, SpecRunner, StartError};
use onebox_service::format::RELEASE;
use onebox_service::{Format, Service};
use onebox_simulator::Workload;

use crate::Load;
use crate::api::functions::{self, Compilation};
use crate::cli;
use crate::cli::develop::simulate::NewWorkload;
use crate::cli::process::signals::{stop_requested, stop_signal};
use crate::cli::process::{logging, this_program};
use crate::cli::serve::spec_service::SpecService;
use crate::web::WebFile;

/// The width of the list of settings, for a terminal of 80 columns.
const SETTINGS_COLUMNS: usize = 76;

/// Runs the binary of a service. Use [`Binary`] instead to set a workload for `simulate` or a load
/// for `demo`.
pub fn main(service: impl Service) -> ExitCode {
    Binary::new(service).run()
}

/// Changes settings.
pub(crate) type Adapt<'a> = dyn Fn(Settings) -> Result<Settings, String> + 'a;

/// The binary of a service, with the optional inputs of its subcommands.
pub struct Binary {
    pub(crate) service: Arc<dyn Service>,
    workload: Option<Box<NewWorkload<'static>>>,
    load: Option<Box<dyn Load>>,
    pub(crate) web: &'static [WebFile],
}

impl Binary {
    /// Creates the binary. Without a workload, `simulate` sends the requests of the specs. Without
    /// a load, `demo` fails.
    pub fn new(service: impl Service) -> Binary {
        Binary { service: Arc::new(service), workload: None, load: None, web: &[] }
    }

    /// Sets the workload of `simulate` and `stress`. They call `workload` for each tenant of a run.
    #[must_use]
    pub fn simulation_workload<W: Workload + 'static>(
        self,
        workload: impl Fn() -> W + Sync + 'static,
    ) -> Binary {
        Binary { workload: Some(Box::new(move || Box::new(workload()))), ..self }
    }

    /// Sets the load of `demo`.
    #[must_use]
    pub fn demo_load(self, load: impl Load) -> Binary {
        Binary { load: Some(Box::new(load)), ..self }
    }

    /// Sets the files that the service serves below `/web/`, for example a page for its users:
    /// `.web(onebox::web!["index.html", "page.js"])`.
    #[must_use]
    pub fn web(self, files: &'static [WebFile]) -> Binary {
        Binary { web: files, ..self }
    }

    /// Parses the command line and runs the subcommand.
    ///
    /// Exit codes: 0 for success, 1 for a failure that standard error explains, 2 for a wrong
    /// command line.
    pub fn run(self) -> ExitCode {
        self.run_with(None)
    }

    /// Like [`Binary::run`]. `workload` replaces the workload of the binary.
    pub(crate) fn run_with(self, workload: Option<&NewWorkload<'_>>) -> ExitCode {
        this_program::restore_name();
        let matches = command(self.service.schema().name).get_matches();
        run(self, workload, &matches, &|settings| Ok(settings))
    }
}

/// Runs a subcommand of a service. `adapt` changes the settings before their use.
pub(crate) fn run(
    binary: Binary,
    workload: Option<&NewWorkload<'_>>,
    matches: &ArgMatches,
    adapt: &Adapt<'_>,
) -> ExitCode {
    let Binary { service, workload: own_workload, load, web } = binary;
    let workload = workload.or(own_workload.as_deref());
    let name = service.schema().name;
    let with_settings =
        |run: &dyn Fn(&Settings) -> Result<ExitCode, String>| run(&adapt(read_settings(None)?)?);
    match matches.subcommand() {
        Some(("serve", arguments)) => exit_code(name, Ok(serve(service, web, arguments, adapt))),
        Some(("gateway", arguments)) => exit_code(name, gateway(&service, web, arguments, adapt)),
        Some(("cluster", arguments)) => exit_code(
            name,
            with_settings(&|settings| {
                cli::legacy::run_cluster(&service, settings, arguments)
                    .unwrap_or_else(|| cli::operate::cluster::run(&service, settings, arguments))
            }),
        ),
        Some(("backup", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::backup::back_up(&service, settings, arguments)),
        ),
        Some(("restore", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::backup::restore(&service, settings, arguments)),
        ),
        Some(("archive", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::archive::run(&service, settings, arguments)),
        ),
        Some(("promote", arguments)) => exit_code(
            name,
            read_settings(Some(arguments)).and_then(adapt).and_then(|settings| {
                cli::serve::second_site::promote(&service, &settings, arguments)
            }),
        ),
        Some(("replay", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::develop::replay::run(&service, settings, arguments)),
        ),
        Some(("pause", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::backup::pause(&service, settings, arguments)),
        ),
        Some(("resume", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::backup::resume(&service, settings, arguments)),
        ),
        #[cfg(feature = "sqlite")]
        Some(("export", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::export::run(&service, settings, arguments)),
        ),
        #[cfg(any(feature = "postgres", feature = "sqlite"))]
        Some(("mirror", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::mirror::run(&service, settings, arguments)),
        ),
        Some(("demo", arguments)) => {
            exit_code(name, cli::develop::demo::run(&service, load, arguments))
        }
        Some(("spec", arguments)) => exit_code(name, cli::develop::spec::run(&service, arguments)),
        #[cfg(feature = "sqlite")]
        Some(("explore", arguments)) => {
            exit_code(name, cli::develop::explore::run(&service, arguments))
        }
        Some(("simulate", arguments)) => {
            exit_code(name, cli::develop::simulate::run_command(&service, workload, arguments))
        }
        Some(("stress", arguments)) => exit_code(
            name,
            with_settings(&|settings| {
                cli::develop::stress::run(&service, workload, settings, arguments)
            }),
        ),
        Some(("call", arguments)) => exit_code(
            name,
            with_settings(&|settings| {
                cli::develop::call::run(service.schema(), settings, arguments)
            }),
        ),
        Some(("events", arguments)) => {
            exit_code(name, with_settings(&|settings| cli::data::events::run(settings, arguments)))
        }
        Some(("subscription", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::operate::subscription::run(settings, arguments)),
        ),
        Some(("messages", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::operate::messages::run(settings, arguments)),
        ),
        Some(("trace", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::operate::trace::run(settings, arguments)),
        ),
        Some(("log", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::data::log::run(&service, settings, arguments)),
        ),
        Some(("keys", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::operate::keys::run(&service, settings, arguments)),
        ),
        Some(("keyring", arguments)) => exit_code(
            name,
            with_settings(&|settings| {
                cli::operate::keyring::run(service.schema(), settings, arguments)
            }),
        ),
        Some(("tenant", arguments)) => exit_code(
            name,
            with_settings(&|settings| {
                cli::operate::tenant::run(service.schema(), settings, arguments)
            }),
        ),
        Some(("migrate", arguments)) => exit_code(
            name,
            with_settings(&|settings| {
                cli::operate::migrate::run(service.schema(), settings, arguments)
            }),
        ),
        Some(("function", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::develop::function::run(&service, settings, arguments)),
        ),
        Some(("timers", arguments)) => exit_code(
            name,
            with_settings(&|settings| cli::operate::timers::run(&service, settings, arguments)),
        ),
        Some(("client", arguments)) => {
            exit_code(name, cli::develop::client::run(service.schema(), arguments))
        }
        Some(("completions", arguments)) => {
            exit_code(name, cli::completions::run(command(name), arguments))
        }
        Some(("schema", _)) => exit_code(name, cli::develop::schema::run(&service)),
        #[cfg(not(feature = "sqlite"))]
        Some((subcommand, _)) if cli::data::without_sqlite::NAMES.contains(&subcommand) => {
            exit_code(name, cli::data::without_sqlite::run(subcommand))
        }
        Some((subcommand, _)) => unreachable!("clap accepts no subcommand {subcommand}"),
        None => unreachable!("clap requires a subcommand"),
    }
}

/// Returns the subcommand `serve`.
pub(crate) fn serve_command() -> Command {
    Command::new("serve")
        .about("Runs a node of the service, with HTTP and gRPC on one port")
        .arg(
            Arg::new("data")
                .long("data")
                .value_name("DIR")
                .value_parser(value_parser!(PathBuf))
                .help("Data directory [default: ./data]"),
        )
        .arg(
            Arg::new("listen")
                .long("listen")
                .value_name("ADDR")
                .help("Address for clients [default: 127.0.0.1:8080]"),
        )
        .arg(
            Arg::new("peer-listen").long("peer-listen").value_name("ADDR").help(
                "Address for the other nodes of a cluster [default: none, the node runs alone]",
            ),
        )
        .arg(Arg::new("peers").long("peers").value_name("ADDRS").help(
            "Peer addresses of all nodes, separated by commas; a new node joins their cluster, which \
             `cluster init` creates",
        ))
        .arg(Arg::new("specs").long("specs").action(ArgAction::SetTrue).help(
            "Also runs specs that clients send (onebox.spec.v1), each on an empty state in memory",
        ))
        .arg(
            Arg::new("settings")
                .long("settings")
                .value_name("FILE")
                .env("ONEBOX_SETTINGS")
                .hide_env_values(true)
                .value_parser(value_parser!(PathBuf))
                .help("TOML file with settings"),
        )
        .arg(
            Arg::new("stop-at-end-of-input")
                .long("stop-at-end-of-input")
                .action(ArgAction::SetTrue)
                .hide(true),
        )
        .after_help(settings_help())
}

fn gateway_command() -> Command {
    let is_shared = |flag: &&Arg| ["listen", "peers", "settings"].contains(&flag.get_id().as_str());
    Command::new("gateway")
        .about("Runs a node without data, which serves the API of a cluster")
        .args(serve_command().get_arguments().filter(is_shared))
        .mut_arg("peers", |peers| peers.help("Peer addresses of some nodes, separated by commas"))
}

/// Returns the command line of a service.
pub(crate) fn command(name: &'static str) -> Command {
    let command = Command::new(name)
        .about(format!("Runs, tests and operates the service {name}"))
        .version(version())
        .subcommand_required(true)
        .arg_required_else_help(true)
        .after_help(format!(
            "`{name} COMMAND --help` describes a command. `{name} serve --help` lists all settings."
        ))
        .subcommand(serve_command().args(cli::serve::second_site::follow_flags()))
        .subcommand(gateway_command())
        .subcommand(cli::develop::demo::command())
        .subcommand(cli::operate::cluster::command())
        .subcommand(cli::data::backup::backup_command())
        .subcommand(cli::data::backup::restore_command())
        .subcommand(cli::serve::second_site::promote_command())
        .subcommand(cli::data::backup::pause_command())
        .subcommand(cli::data::backup::resume_command())
        .subcommand(cli::data::archive::command())
        .subcommand(cli::develop::replay::command())
        .subcommand(cli::develop::call::command())
        .subcommand(cli::data::events::command())
        .subcommand(cli::operate::subscription::command())
        .subcommand(cli::operate::messages::command())
        .subcommand(cli::operate::trace::command())
        .subcommand(cli::data::log::command())
        .subcommand(cli::operate::keys::command())
        .subcommand(cli::operate::keyring::command())
        .subcommand(cli::operate::tenant::command())
        .subcommand(cli::operate::migrate::command())
        .subcommand(cli::develop::function::command())
        .subcommand(cli::operate::timers::command())
        .subcommand(cli::develop::client::command())
        .subcommand(cli::develop::spec::command())
        .subcommand(cli::develop::simulate::command())
        .subcommand(cli::develop::stress::command())
        .subcommand(cli::completions::command())
        .subcommand(
            Command::new("schema")
                .about("Prints the methods, events, refusals and tables of the service"),
        );
    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    let command = command.subcommand(cli::data::mirror::command());
    #[cfg(feature = "sqlite")]
    let writing_databases = [cli::develop::explore::command(), cli::data::export::command()];
    #[cfg(not(feature = "sqlite"))]
    let writing_databases = cli::data::without_sqlite::commands();
    cli::legacy::extend(command.subcommands(writing_databases))
}

/// Returns the text that `--version` prints after the name of the binary.
pub(crate) fn version() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let (commit, oldest, newest) = (env!("ONEBOX_COMMIT"), Format::OLDEST, Format::NEWEST);
        format!("{RELEASE} (onebox commit {commit}, formats {oldest} to {newest})")
    });
    &TEXT
}

/// Returns the exit code of a subcommand, after printing its error.
pub(crate) fn exit_code(name: &str, result: Result<ExitCode, String>) -> ExitCode {
    let code = result.unwrap_or_else(|error| {
        logging::print_error(&format!("{name}: {error}"));
        ExitCode::FAILURE
    });
    logging::flush();
    code
}

/// Lists every setting with its default and its purpose.
fn settings_help() -> String {
    let mut help = String::from(
        "Settings come from the TOML file, then from environment variables, then from flags; the \
         last one wins. The variable of gateway.drain_ms_max is ONEBOX_GATEWAY_DRAIN_MS_MAX.\n",
    );
    for setting in SETTINGS {
        let default = setting.default_value();
        let default = if default.is_empty() { "empty" } else { &default };
        let _ = write!(help, "\n  {} [default: {default}]", setting.name);
        let mut column = usize::MAX;
        for word in setting.about.split(' ') {
            let is_new_line = column.saturating_add(word.len()) > SETTINGS_COLUMNS;
            let space = if is_new_line { "\n     " } else { "" };
            column = if is_new_line { 6 } else { column + 1 } + word.len();
            let _ = write!(help, "{space} {word}");
        }
    }
    help
}

fn serve(
    service: Arc<dyn Service>,
    web: &'static [WebFile],
    arguments: &ArgMatches,
    adapt: &Adapt<'_>,
) -> ExitCode {
    let name = service.schema().name;
    let settings = read_settings(Some(arguments))
        .and_then(adapt)
        .and_then(|settings| logging::start(&settings).map(|()| settings));
    let settings = match settings {
        Ok(settings) => settings,
        Err(error) => return exit_code(name, Err(error)),
    };
    let specs = match arguments.get_flag("specs").then(|| SpecService::new(&service)).transpose() {
        Ok(specs) => specs.map(|service| Arc::new(service) as Arc<dyn SpecRunner>),
        Err(fault) => return failed(fault.to_string()),
    };
    let pages = crate::web::pages(&service, web);
    let formats = crate::web::formats(service.schema());
    let stop = Box::pin(stop_requested(arguments.get_flag("stop-at-end-of-input")));
    if let Some(source) = cli::serve::second_site::source(arguments) {
        functions::configure(&settings, Compilation::FirstQuery);
        return end(onebox_node::second_site::follow(&service, &settings, source, pages, stop));
    }
    if let Err(error) = cli::legacy::convert_at_start(&service, &settings) {
        return failed(format!("cannot start: {error}"));
    }
    functions::configure(&settings, Compilation::Background);
    end(onebox_node::serve(service, &settings, specs, pages, formats, None, stop))
}

fn gateway(
    service: &Arc<dyn Service>,
    web: &'static [WebFile],
    arguments: &ArgMatches,
    adapt: &Adapt<'_>,
) -> Result<ExitCode, String> {
    let settings = adapt(read_settings(Some(arguments))?)?;
    logging::start(&settings)?;
    let pages = crate::web::pages(service, web);
    Ok(end(onebox_node::serve_gateway(service, &settings, pages, Box::pin(stop_signal()))))
}

fn failed(error: String) -> ExitCode {
    tracing::error!("{error}");
    ExitCode::FAILURE
}

/// Logs how a node ended, and returns the exit code. May replace this process by a new one.
pub(crate) fn end(result: Result<Exit, StartError>) -> ExitCode {
    match result {
        Ok(Exit::Stopped) => {
            tracing::info!("stopped; everything is flushed");
            ExitCode::SUCCESS
        }
        Ok(Exit::Restart) => {
            tracing::info!(
                "restarting by itself, as a part of joining a cluster or of repairing data"
            );
            restart()
        }
        // The node has logged the request.
        Ok(Exit::EndlessRequest) => restart(),
        Ok(Exit::StoppedUnflushed) => {
            tracing::warn!(
                "stopped before everything was flushed; nothing is lost, but the next start \
                 replays more of the log"
            );
            ExitCode::SUCCESS
        }
        Ok(Exit::Failed(stop)) => failed(format!("stopped: {stop}. No acknowledged write is lost")),
        Ok(Exit::Panicked { thread }) => failed(format!(
            "stopped: thread {thread} panicked, which is a bug; the log line before this one has \
             the location. No acknowledged write is lost"
        )),
        Err(error @ (StartError::Fault(_) | StartError::Other(_))) => {
            failed(format!("cannot start: {error}"))
        }
    }
}

/// Replaces this process by a new one with the same arguments and process id, so that a supervisor
/// sees no restart.
fn restart() -> ExitCode {
    logging::flush();
    let error = this_program::command().args(std::env::args_os().skip(1)).exec();
    failed(format!("cannot restart: {error}. Start the node again; no acknowledged write is lost"))
}

/// Reads the settings from the file, the environment variables, and the flags of `serve`.
pub(crate) fn read_settings(arguments: Option<&ArgMatches>) -> Result<Settings, String> {
    let from_variable = std::env::var_os("ONEBOX_SETTINGS").map(PathBuf::from);
    let file = arguments
        .and_then(|arguments| arguments.get_one::<PathBuf>("settings"))
        .or(from_variable.as_ref());
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let mut settings = cli::legacy::read_settings(file.map(PathBuf::as_path), variables)
        .map_err(|error| error.to_string())?;
    let Some(arguments) = arguments else { return Ok(settings) };
    // `gateway` and `promote` have only some of the flags.
    if let Ok(Some(data)) = arguments.try_get_one::<PathBuf>("data") {
        settings.data.clone_from(data);
    }
    if let Ok(Some(listen)) = arguments.try_get_one::<String>("listen") {
        settings.listen = listen
            .parse()
            .map_err(|_| format!("--listen {listen:?} is not an address like 127.0.0.1:8080"))?;
    }
    for (name, setting) in
        [("peer-listen", &mut settings.peer_listen), ("peers", &mut settings.peers)]
    {
        if let Ok(Some(given)) = arguments.try_get_one::<String>(name) {
            setting.clone_from(given);
        }
    }
    Ok(settings)
}
