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

use clap::value_parser;
use onebox_api::functions;
use onebox_api::run_specs::{cores, require_distinct, run_specs};
use onebox_api::spec_output::Shown;
use onebox_api::spec_report::{self, Colours};
use onebox_service::{Service, Spec};
use onebox_spec::{Catalogue, Modes, Runner, SpecResult, coverage, page, text};

use crate::context::Context;
use crate::develop::function::read_module;
use crate::terminal::{escaped, print, print_coloured};
use crate::unclear_command::refuse_ignored;

/// Runs the specs of the service
#[derive(clap::Args)]
#[command(after_help = "Each spec runs as written, then again with retries, restarts and other \
                        changes that must not affect the result.")]
pub(crate) struct Args {
    /// Methods, or parts of the names of specs or methods [default: all specs]
    filter: Vec<String>,
    /// Prints the verdicts as JSON
    #[arg(long, group = "form")]
    json: bool,
    /// Prints the specs as text, and runs nothing
    #[arg(long, group = "form")]
    text: bool,
    /// Prints the specs as Markdown pages, and runs nothing
    #[arg(long, group = "form")]
    markdown: bool,
    /// Measures the specs per second; compares with SQLite, which needs --profile dist
    #[arg(long, group = "form")]
    bench: bool,
    /// Writes the pages of --markdown to this directory
    #[arg(long, value_name = "DIR", requires = "markdown")]
    #[arg(conflicts_with_all = ["json", "text", "bench", "against", "trace"])]
    out: Option<String>,
    /// Duration of each measurement of --bench
    #[arg(long, value_name = "N", default_value_t = 5, requires = "bench")]
    #[arg(conflicts_with_all = ["json", "text", "markdown", "against", "trace"])]
    #[arg(value_parser = value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Reads the specs from a text file (- for standard input) instead of the service
    #[arg(long, value_name = "FILE")]
    from: Option<String>,
    /// Runs the specs on another implementation of the service, which serves onebox.spec.v1 at this
    /// URL
    #[arg(long, value_name = "URL", conflicts_with_all = ["text", "markdown", "bench", "trace"])]
    against: Option<String>,
    /// Runs the specs with this WebAssembly module [default specs: those of its methods]
    #[arg(long, value_name = "FILE", conflicts_with = "against")]
    function: Option<String>,
    /// Interprets the module, and prints each row and page that it touches
    #[arg(long, requires = "function", conflicts_with = "form")]
    trace: bool,
    /// Runs each spec only as written
    #[arg(long)]
    plain: bool,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let runs_none = arguments.text || arguments.markdown;
    let has_no_threads = runs_none || arguments.trace || arguments.against.is_some();
    let ignored = [
        ("--jobs", arguments.jobs.is_some() && has_no_threads),
        ("--plain", arguments.plain && (has_no_threads || arguments.bench)),
    ];
    refuse_ignored(&ignored, "in this mode of `spec`")?;
    let service = &context.service;
    let catalogue = Catalogue::new(service.schema());
    let mut specs = select_specs(service, &catalogue, arguments)?;
    let service = &match &arguments.function {
        Some(file) => with_function(service, file, &mut specs, arguments)?,
        None => Arc::clone(service),
    };
    if arguments.text {
        print(&text::print_all(&catalogue, &specs))?;
        return Ok(ExitCode::SUCCESS);
    }
    if arguments.markdown {
        return pages(&catalogue, &specs, arguments.out.as_ref().map(Path::new));
    }
    let jobs = arguments.jobs.map_or_else(cores, usize::from);
    if arguments.bench {
        bench::run(service, &catalogue, &specs, jobs, Duration::from_secs(arguments.seconds))?;
        return Ok(ExitCode::SUCCESS);
    }
    let verdicts = match &arguments.against {
        Some(url) => remote::run(&catalogue, &specs, url)?,
        None if arguments.trace => run_traced(service, &specs)?,
        None => {
            let modes = if arguments.plain { Modes::PlainOnly } else { Modes::All };
            run_specs(service, &specs, modes, jobs, Shown::All)
                .map_err(|fault| fault.to_string())?
        }
    };
    let report = match arguments.json {
        true => spec_report::to_json(&catalogue, &specs, &verdicts),
        false => spec_report::to_text(&catalogue, &specs, &verdicts, Colours::of_stdout()),
    };
    let are_all = arguments.filter.is_empty()
        && [&arguments.from, &arguments.against, &arguments.function].iter().all(|it| it.is_none());
    if are_all && !arguments.json {
        for what in coverage::uncovered(&catalogue, &specs) {
            print(&format!("no spec covers {what}\n"))?;
        }
    }
    print_coloured(&report)?;
    Ok(if verdicts.iter().all(Result::is_ok) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns the service with a module. Keeps only those specs of the service that call the module.
fn with_function(
    service: &Arc<dyn Service>,
    file: &str,
    specs: &mut Vec<Spec>,
    arguments: &Args,
) -> Result<Arc<dyn Service>, String> {
    let tracer: fn(&str) = |trace| eprintln!("{}", escaped(trace));
    let (code, tracer) = (read_module(file.as_ref())?, arguments.trace.then_some(tracer));
    let service = functions::with_module(Arc::clone(service), &code, tracer);
    let service = service.map_err(|reason| format!("cannot use {file}: {reason}"))?;
    if arguments.from.is_none() {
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
    arguments: &Args,
) -> Result<Vec<Spec>, String> {
    let all = match &arguments.from {
        None => service.specs(),
        Some(file) => {
            text::parse(catalogue, &read(file)?).map_err(|error| format!("{file}: {error}"))?
        }
    };
    require_distinct(&all)?;
    let words = &arguments.filter;
    let chosen =
        |spec: &Spec| words.is_empty() || words.iter().any(|word| matches(catalogue, spec, word));
    let count = all.len();
    let specs: Vec<Spec> = all.into_iter().filter(chosen).collect();
    if specs.is_empty() {
        return Err(if let (0, Some(file)) = (count, &arguments.from) {
            format!("{file} contains no spec; `spec --text` prints examples")
        } else if count == 0 {
            "this service has no specs".to_owned()
        } else {
            format!(
                "no spec matches {}; there are {count} specs, see `spec --text`",
                words.join(" or ")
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
    let mut bytes = Vec::new();
    let read = match file {
        "-" => std::io::stdin().read_to_end(&mut bytes).map(|_| bytes),
        path => fs::read(path),
    };
    let read = read.and_then(|it| onebox_input::text::decode(&it));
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
