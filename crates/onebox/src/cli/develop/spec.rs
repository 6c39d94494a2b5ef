//! `spec`: runs, prints or measures the specs of the service, or runs them on another
//! implementation.

mod bench;
#[cfg(feature = "sqlite")]
mod bench_sqlite;
pub(crate) mod remote;

use std::fs;
use std::io::Read;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command, value_parser};
use onebox_service::{Service, Spec};
use onebox_spec::{Catalogue, Modes, Runner, SpecResult, coverage, page, text};

use crate::api::functions;
use crate::api::run_specs::{cores, require_distinct, run_specs};
use crate::api::spec_report::{self, Colours};
use crate::cli::develop::function::read_module;
use crate::cli::terminal::print;

pub(crate) fn command() -> Command {
    let flag = |name: &'static str, help: &'static str| {
        Arg::new(name).long(name).action(ArgAction::SetTrue).help(help)
    };
    let value = |name: &'static str, shown: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name(shown).help(help)
    };
    Command::new("spec")
        .about(
            "Runs the specs: each as written, then again with retries, restarts and other changes \
             that must not affect the result",
        )
        .arg(
            Arg::new("filter")
                .value_name("FILTER")
                .num_args(0..)
                .help("Methods, or parts of the names of specs or methods [default: all specs]"),
        )
        .arg(flag("json", "Prints the verdicts as JSON"))
        .arg(flag("text", "Prints the specs as text, and runs nothing"))
        .arg(flag("markdown", "Prints the specs as Markdown pages, and runs nothing"))
        .arg(flag(
            "bench",
            "Measures the specs per second; compares with SQLite, which needs --profile dist",
        ))
        .group(ArgGroup::new("form").args(["json", "text", "markdown", "bench"]))
        .arg(
            value("out", "DIR", "Writes the pages of --markdown to this directory")
                .requires("markdown"),
        )
        .arg(
            value("seconds", "N", "Duration of each measurement of --bench")
                .default_value("5")
                .value_parser(value_parser!(u64).range(1..=3600)),
        )
        .arg(value(
            "from",
            "FILE",
            "Reads the specs from a text file (- for standard input) instead of the service",
        ))
        .arg(value(
            "against",
            "URL",
            "Runs the specs on another implementation of the service, which serves onebox.spec.v1 \
             at this URL",
        ))
        .arg(
            value(
                "function",
                "FILE",
                "Runs the specs with this WebAssembly module [default specs: those of its methods]",
            )
            .conflicts_with("against"),
        )
        .arg(
            flag("trace", "Interprets the module, and prints each row and page that it touches")
                .requires("function")
                .conflicts_with("form"),
        )
        .arg(flag("plain", "Runs each spec only as written"))
        .arg(
            value("jobs", "N", "Number of threads [default: one per core]")
                .value_parser(value_parser!(u16).range(1..=1024)),
        )
}

pub(crate) fn run(service: &Arc<dyn Service>, arguments: &ArgMatches) -> Result<ExitCode, String> {
    let catalogue = Catalogue::new(service.schema());
    let mut specs = select_specs(service, &catalogue, arguments)?;
    let service = &match arguments.get_one::<String>("function") {
        Some(file) => with_function(service, file, &mut specs, arguments)?,
        None => Arc::clone(service),
    };
    if arguments.get_flag("text") {
        print(&text::print_all(&catalogue, &specs))?;
        return Ok(ExitCode::SUCCESS);
    }
    if arguments.get_flag("markdown") {
        return pages(&catalogue, &specs, arguments.get_one::<String>("out").map(Path::new));
    }
    let jobs = arguments.get_one::<u16>("jobs").map_or_else(cores, |jobs| usize::from(*jobs));
    if arguments.get_flag("bench") {
        let seconds = arguments.get_one::<u64>("seconds").copied().unwrap_or(5);
        bench::run(service, &catalogue, &specs, jobs, Duration::from_secs(seconds))?;
        return Ok(ExitCode::SUCCESS);
    }
    let verdicts = match arguments.get_one::<String>("against") {
        Some(url) => remote::run(&catalogue, &specs, url)?,
        None if arguments.get_flag("trace") => run_traced(service, &specs)?,
        None => {
            let modes = if arguments.get_flag("plain") { Modes::PlainOnly } else { Modes::All };
            run_specs(service, &specs, modes, jobs).map_err(|fault| fault.to_string())?
        }
    };
    let report = match arguments.get_flag("json") {
        true => spec_report::to_json(&catalogue, &specs, &verdicts),
        false => spec_report::to_text(&catalogue, &specs, &verdicts, Colours::of_stdout()),
    };
    let are_all =
        ["filter", "from", "against", "function"].iter().all(|name| !arguments.contains_id(name));
    if are_all && !arguments.get_flag("json") {
        for what in coverage::uncovered(&catalogue, &specs) {
            print(&format!("no spec covers {what}\n"))?;
        }
    }
    print(&report)?;
    Ok(if verdicts.iter().all(Result::is_ok) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the service with a module. Keeps only those specs of the service that call the module.
fn with_function(
    service: &Arc<dyn Service>,
    file: &str,
    specs: &mut Vec<Spec>,
    arguments: &ArgMatches,
) -> Result<Arc<dyn Service>, String> {
    let tracer: fn(&str) = |trace| eprintln!("{trace}");
    let (code, tracer) =
        (read_module(file.as_ref())?, arguments.get_flag("trace").then_some(tracer));
    let service = functions::with_module(Arc::clone(service), &code, tracer);
    let service = service.map_err(|reason| format!("cannot use {file}: {reason}"))?;
    if !arguments.contains_id("from") {
        specs.retain(|spec| service.methods().contains(&spec.method));
    }
    if specs.is_empty() {
        return Err(format!("no spec calls a method of {file}; name a file of specs with --from"));
    }
    Ok(Arc::new(service))
}

/// Runs each spec once, and prints its name before its traces.
fn run_traced(service: &Arc<dyn Service>, specs: &[Spec]) -> Result<Vec<SpecResult>, String> {
    let mut runner = Runner::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    let run = |spec: &Spec| {
        eprintln!("\nSPEC {}", spec.name);
        runner.run(spec, Modes::PlainOnly)
    };
    Ok(specs.iter().map(run).collect())
}

/// Returns the specs of the service or of a file that match the filter.
fn select_specs(
    service: &Arc<dyn Service>,
    catalogue: &Catalogue,
    arguments: &ArgMatches,
) -> Result<Vec<Spec>, String> {
    let all = match arguments.get_one::<String>("from") {
        None => service.specs(),
        Some(file) => {
            text::parse(catalogue, &read(file)?).map_err(|error| format!("{file}: {error}"))?
        }
    };
    require_distinct(&all)?;
    let words: Vec<&String> = arguments.get_many::<String>("filter").unwrap_or_default().collect();
    let chosen =
        |spec: &Spec| words.is_empty() || words.iter().any(|word| matches(catalogue, spec, word));
    let count = all.len();
    let specs: Vec<Spec> = all.into_iter().filter(chosen).collect();
    if specs.is_empty() {
        return Err(if count == 0 {
            "this service has no specs".to_owned()
        } else {
            format!(
                "no spec matches {}; there are {count} specs, see `spec --text`",
                words.iter().map(|word| word.as_str()).collect::<Vec<_>>().join(" or ")
            )
        });
    }
    Ok(specs)
}

/// Returns true if a word selects a spec. The full name of a method selects its specs. Any other
/// word selects the specs that have it in their name or method.
pub(crate) fn matches(catalogue: &Catalogue, spec: &Spec, word: &str) -> bool {
    let method = catalogue.schema.info(spec.method).name;
    if catalogue.schema.method(word).is_some() {
        return method == word;
    }
    let word = word.to_lowercase();
    spec.name.to_lowercase().contains(&word)
        || method.to_lowercase().contains(&word.replace(['_', '-'], ""))
}

fn read(file: &str) -> Result<String, String> {
    let mut text = String::new();
    let read = match file {
        "-" => std::io::stdin().read_to_string(&mut text).map(|_| text),
        path => fs::read_to_string(path),
    };
    read.map_err(|error| format!("cannot read {file}: {error}"))
}

fn pages(catalogue: &Catalogue, specs: &[Spec], out: Option<&Path>) -> Result<ExitCode, String> {
    let pages = page::pages(catalogue, specs);
    let Some(folder) = out else {
        print(&pages.into_iter().map(|page| page.text).collect::<Vec<_>>().join("\n"))?;
        return Ok(ExitCode::SUCCESS);
    };
    fs::create_dir_all(folder)
        .map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
    for page in &pages {
        let path = folder.join(&page.file);
        fs::write(&path, &page.text)
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    print(&format!("wrote {} pages to {}\n", pages.len(), folder.display()))?;
    Ok(ExitCode::SUCCESS)
}
