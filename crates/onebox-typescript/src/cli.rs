//! The command line of the generic server: the verbs of a Rust service, and those for its versions.

mod as_pushed;
mod indexes;
mod plan;
mod push;
mod rollback;
mod stored_code;
mod versions;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgMatches, Command, FromArgMatches, Subcommand};
use onebox::Workload;
use onebox::generic_server::{self, Cluster, check_project, print_line};
use onebox_input::schema_lock;
use onebox_schema::model::functions;
use onebox_service::Service;
use onebox_service::function::services::share_of;

use self::as_pushed::AsPushed;
use self::push::active_version;
use crate::project::{self, Project, bundle_function, check_types};
use crate::pushed::PushedService;
use crate::version::Version;
use crate::workload::ScriptWorkload;

/// The verbs that run the code in their data. All others run the code of the project.
const VERBS_OF_STORED_CODE: [&str; 9] =
    ["archive", "backup", "cluster", "export", "gateway", "mirror", "promote", "restore", "serve"];

#[derive(Subcommand)]
enum Verb {
    /// Writes the generated types, and bundles the project
    Build {
        /// Writes the bundle to this file, which ONEBOX_SERVICE can name
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Only lists the files and folders that the build reads
        #[arg(long, conflicts_with = "out")]
        inputs: bool,
    },
    /// Checks the schema and the types, and runs the specs
    Check,
    /// Checks the project, and makes it the active version of a running cluster
    Push(push::Flags),
    /// Undoes the last push, unless stored data depends on it; cancels an unfinished one
    Rollback(rollback::Flags),
    /// Lists the pushed versions
    Versions {
        /// Prints JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        cluster: Cluster,
    },
    /// Writes the bundle of the active version to a file
    Pull {
        /// The file, which ONEBOX_SERVICE can name
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        cluster: Cluster,
    },
}

/// Runs the generic server.
pub fn main() -> ExitCode {
    generic_server::restore_name();
    let own = own_verbs();
    let lines = own
        .get_subcommands()
        .map(|it| format!("  {:14}{}\n", it.get_name(), it.get_about().unwrap_or_default()));
    let about = format!(
        "Runs, tests and operates the TypeScript service in this folder, or in the folder or \
         bundle that ONEBOX_SERVICE names\n\nChange a service:\n{}",
        String::from_iter(lines).trim_end()
    );
    let matches = Verb::augment_subcommands(onebox::command_line("onebox"))
        .bin_name("onebox")
        .about(about)
        .get_matches();
    generic_server::exit_code(match matches.subcommand_name().unwrap_or_default() {
        name if Verb::has_subcommand(name) => {
            run(Verb::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()))
                .map(|()| ExitCode::SUCCESS)
        }
        name => run_shared(name, &matches),
    })
}

/// Returns the verbs that only a TypeScript service has.
pub fn own_verbs() -> Command {
    Verb::augment_subcommands(Command::new("onebox"))
}

fn run(verb: Verb) -> Result<(), String> {
    match verb {
        Verb::Build { inputs: true, .. } => project::inputs(&project::location()?)?
            .iter()
            .try_for_each(|path| print_line(&path.to_string_lossy())),
        Verb::Build { out, inputs: false } => {
            let version = open()?.version;
            let heap = version.program.new_engine()?.image_bytes() >> 10;
            out.map_or(Ok(()), |file| write(&file, &version.code))?;
            print_line(&format!(
                "version {}: {} bytes, {heap} KiB of heap",
                version.id,
                version.code.len()
            ))
        }
        Verb::Check => print_line(&check(&open()?)?),
        Verb::Push(flags) => push::run(&flags).map_err(|error| error.to_string()),
        Verb::Rollback(flags) => rollback::run(&flags).map_err(|error| error.to_string()),
        Verb::Versions { json: true, cluster } => {
            print_line(&serde_json::json!(versions::fetch(&cluster.connect()?)?).to_string())
        }
        Verb::Versions { json: false, cluster } => versions::list(&cluster.connect()?),
        Verb::Pull { out, cluster } => write(&out, &versions::pull(&cluster.connect()?)?),
    }
}

const RESTART_ADVICE: &str =
    "A node with data runs its stored version. To start it now, set ONEBOX_SERVICE=stored.";

fn run_shared(name: &str, matches: &ArgMatches) -> Result<ExitCode, String> {
    // The project may be ahead of the cluster.
    if name == "migrate"
        && let Some(active) = Cluster::named_in(matches).and_then(|it| active_version(&it))
    {
        return generic_server::run_verb(active, None, matches);
    }
    if VERBS_OF_STORED_CODE.contains(&name)
        && let Some(code) = stored_code::run(matches)
    {
        return Ok(code);
    }
    let advice = "To work without the project, pass a URL with --at, or run `onebox pull --out FILE` and set ONEBOX_SERVICE=FILE.";
    let opened = Project::open().map_err(|error| match name {
        "spec" | "simulate" => error,
        _ if Path::new("Cargo.toml").exists() => error,
        "serve" if error.contains(schema_lock::UPGRADE) => {
            format!("{}\nTo start the node now, use the release that ran it.", error.trim_end())
        }
        "serve" => format!("{}\n{RESTART_ADVICE}", error.trim_end()),
        _ => format!("{}\n{advice}", error.trim_end()),
    });
    let checked = |Project { version, .. }| match version.check_is_runnable() {
        // The schema of an outdated bundle suffices to start a node, and to read its data.
        Err(_) if VERBS_OF_STORED_CODE.contains(&name) || !needs_project(matches) => Ok(version),
        Ok(()) | Err(_) => version.checked_specs().map(|_| version),
    };
    let version = match opened.and_then(checked) {
        Ok(version) => version,
        Err(error) => {
            let cluster =
                Cluster::named_in(matches).filter(|_| !needs_project(matches)).ok_or(&error)?;
            let pulled = cluster.connect().and_then(|admin| versions::pull(&admin));
            let explain = |why| format!("{error}\nThe service cannot be pulled, either: {why}");
            Version::load(&pulled.map_err(explain)?)?
        }
    };
    if name == "serve" && version.check_is_runnable().is_ok() {
        warn_of_ignored_rules(&version);
    }
    if let Some(arguments) = matches.subcommand_matches("repair") {
        return generic_server::run_repair(version, bundle_function, arguments);
    }
    if VERBS_OF_STORED_CODE.contains(&name) {
        return generic_server::run_verb(Arc::new(PushedService::new(version)), None, matches);
    }
    if !["simulate", "stress"].contains(&name) {
        return generic_server::run_verb(version, None, matches);
    }
    let service: Arc<dyn Service> = Arc::new(AsPushed { service: Arc::clone(&version) });
    let new = || -> Box<dyn Workload> {
        Box::new(
            ScriptWorkload::new(&version, &service)
                .ok()
                .flatten()
                .expect("the script is deterministic"),
        )
    };
    let has_workload = ScriptWorkload::new(&version, &service)?.is_some();
    generic_server::run_verb(Arc::clone(&service), has_workload.then_some(&new), matches)
}

/// Returns true if a verb starts or tests the code of the project, and so cannot use the active
/// version instead.
fn needs_project(matches: &ArgMatches) -> bool {
    let verb = matches.subcommand().map(|(name, inner)| (name, inner.subcommand_name()));
    matches!(
        verb,
        Some(
            ("serve" | "demo" | "replay" | "stress" | "spec" | "simulate" | "schema", _)
                | ("workflows", Some("check"))
                | ("cluster", Some("local"))
        )
    )
}

/// Builds the project, and warns of missing code.
fn open() -> Result<Project, String> {
    let project = Project::open()?;
    project.version.check_is_runnable().map_err(|refusal| refusal.message)?;
    warn_of_ignored_rules(&project.version);
    project.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    let program = &project.version.program;
    // A spec with a wrong type fails at its first line, but the compiler names the argument.
    let with_types = |error: String| match project.folder.as_deref().map(check_types) {
        Some(Err(types)) => format!("{}\n{types}", error.trim_end()),
        Some(Ok(())) | None => error,
    };
    let (_, missing) = program.test_session().map_err(with_types)?;
    if !missing.is_empty() {
        eprintln!("warning: the code lacks {}", missing.join(", "));
    }
    project.version.checked_specs().map_err(with_types)?;
    Ok(project)
}

fn warn_of_ignored_rules(version: &Version) {
    for warning in onebox_schema::model::contract_rules::warnings(version.schema().descriptors) {
        eprintln!("warning: {warning}");
    }
    let schema = version.schema();
    for warning in functions::warnings_for_typescript(schema.descriptors, schema.service) {
        eprintln!("warning: {warning}");
    }
}

/// Returns a summary.
fn check(Project { folder, version, .. }: &Project) -> Result<String, String> {
    folder.as_deref().map_or(Ok(()), |it| crate::project::check_globals(it, &version.program))?;
    let mut findings = project::check_built_ins(&version.program);
    findings.extend(project::error_of_workflows(&version.program));
    if !findings.is_empty() {
        return Err(findings.join("\n"));
    }
    folder.as_deref().map_or(Ok(()), check_types).map_err(|error| error.to_string())?;
    let count = check_project(&(Arc::clone(version) as _), folder.as_deref())?;
    Ok(format!("{count} specs passed"))
}

/// An empty list must not turn a trial into a push to all tenants.
fn tenant_name(text: &str) -> Result<String, String> {
    let text = text.trim();
    match share_of(text) {
        Some(percent) => Ok(format!("{percent}%")),
        None if text.ends_with('%') => Err("a share is a whole number from 1% to 99%".to_owned()),
        None => onebox_service::identifiers::check_tenant_name(text).map(|()| text.to_owned()),
    }
}

fn write(file: &Path, code: &[u8]) -> Result<(), String> {
    std::fs::write(file, code).map_err(|error| format!("cannot write {}: {error}", file.display()))
}
