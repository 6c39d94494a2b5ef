//! `simulate`: runs the service on a simulated cluster with faults, seed after seed, until a run
//! fails.

mod summary;

use std::fmt::Write as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::value_parser;
use onebox_service::buggify::IS_COMPILED;
use onebox_service::migration::Kind;
use onebox_simulator::capabilities::NEEDS;
use onebox_simulator::register::RegisterWorkload;
use onebox_simulator::specs::SpecWorkload;
use onebox_simulator::trace::TraceEventKind;
use onebox_simulator::{
    Capability, FAULTS, Fault, Mix, Options, PARTITIONS_MAX, Report, Verdict, Workload, panics,
    shrink, trace_page,
};
use onebox_spec::{Catalogue, catalogue, text};

use self::summary::Summary;
use crate::context::{Context, command_name};
use crate::terminal::print;
use crate::values::duration;

/// Makes a new workload for each tenant of a run.
type WorkloadOfRun<'w> = dyn Fn(&Options) -> Box<dyn Workload> + Sync + 'w;

/// The wall time without `--seeds` and `--budget`.
const BUDGET_DEFAULT: Duration = Duration::from_secs(30);
/// The virtual time with faults within that budget. Many short runs meet more capabilities.
const FIRST_LOOK_MICROS: u64 = 10_000_000;
/// The largest number of runs for `--shrink`.
const SHRINK_RUNS_MAX: usize = 400;
/// The faults that the simulator injects only if every machine votes in every partition.
const WITHOUT_PLACEMENT: [Fault; 7] = [
    Fault::CorruptLog,
    Fault::CorruptCluster,
    Fault::OldCopy,
    Fault::MisdirectedWrite,
    Fault::WipedDisk,
    Fault::Removal,
    Fault::BrokenMinority,
];

/// Checks all invariants on a simulated cluster with faults
#[derive(clap::Args)]
pub(crate) struct Args {
    /// First seed [default: from the clock]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Number of seeds [default: as many as 30 s allow, at most 100; 1 with --trace or --html]
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// Virtual time with faults: 90, 90s, 5m, 1h, 1d [default: 60s; 10s without --seed, --seeds and
    /// --budget]
    #[arg(long, value_name = "D", value_parser = duration)]
    duration: Option<Duration>,
    /// Start no new seed after this wall time: 90, 90s, 5m, 1h, 1d
    #[arg(long, value_name = "D", value_parser = duration)]
    budget: Option<Duration>,
    /// Number of nodes [default: drawn from the seed, mostly 3]
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Number of partitions [default: drawn from the seed, mostly 1]
    #[arg(long, value_name = "N")]
    partitions: Option<usize>,
    /// Replicas of each partition, which move among at least N + 3 nodes [default: one on each node]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(3..=8))]
    replicas: Option<u8>,
    /// Capabilities of every run, separated by commas, or all [default: drawn from the seed]
    #[arg(long, value_name = "LIST")]
    with: Option<String>,
    /// Capabilities of no run, separated by commas, or all the others
    #[arg(long, value_name = "LIST")]
    without: Option<String>,
    /// memory is --with memory-quorum, and disk is --without it
    #[arg(long, value_name = "MODE", value_parser = ["disk", "memory"])]
    durability: Option<String>,
    /// Like --with archive
    #[arg(long)]
    archive: bool,
    /// Like --with erasures
    #[arg(long)]
    erasures: bool,
    /// Like --without erasures
    #[arg(long)]
    no_erasures: bool,
    /// Requests per virtual second
    #[arg(long, value_name = "N", default_value_t = 60)]
    rate: u64,
    /// Number of seeds to run in parallel
    #[arg(long, value_name = "N", default_value_t = 1)]
    jobs: u64,
    /// Percentage of seeds to run twice, to compare both runs
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    #[arg(value_parser = value_parser!(u64).range(0..=100))]
    twice: u64,
    /// all, none, or names separated by commas
    #[arg(long, value_name = "LIST", default_value = "all")]
    faults: String,
    /// Inject only the faults of the seed with these numbers
    #[arg(long, value_name = "LIST")]
    keep: Option<String>,
    /// Simulate the built-in register service and check its linearizability
    #[arg(long)]
    registers: bool,
    /// Let the register service replace its tables
    #[arg(long, value_name = "KIND", value_parser = ["conversion", "rebuild"])]
    #[arg(requires = "registers")]
    migration: Option<String>,
    /// Like --registers --with moves
    #[arg(long)]
    moves: bool,
    /// Like --registers --with mirror
    #[arg(long)]
    mirror: bool,
    /// Send the requests of the service's specs instead of its workload
    #[arg(long)]
    specs: bool,
    /// Print a hash of each run to compare builds; the summary goes to standard error
    #[arg(long)]
    hash: bool,
    /// Print every event of the run
    #[arg(long)]
    trace: bool,
    /// Search for a small set of faults that still causes the failure
    #[arg(long)]
    shrink: bool,
    /// Write a timeline view of the last run to a file
    #[arg(long, value_name = "FILE")]
    html: Option<String>,
}

/// Where the requests come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    /// The workload of the binary, or the specs if it has none.
    Workload,
    Specs,
    /// The register service, and the kind of its migration unless the seed draws it.
    Registers(Option<Kind>),
}

/// The parsed command line.
struct Job {
    options: Options,
    source: Source,
    seeds: u64,
    threads: u64,
    twice_percent: u64,
    budget: Option<Duration>,
}

impl Job {
    /// Returns true if this seed runs twice. The result depends only on the seed and the
    /// percentage, so that different builds run the same seeds twice.
    fn runs_twice(&self, seed: u64) -> bool {
        seed % 100 < self.twice_percent
    }

    fn is_over_budget(&self, began: Instant) -> bool {
        self.budget.is_some_and(|budget| began.elapsed() >= budget)
    }
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, workload) = (&context.service, context.workload);
    let name = command_name(service.as_ref());
    let mut job = parse(arguments)?;
    let source = job.source;
    let registers = |options: &Options| -> Box<dyn Workload> {
        let kind = if let Source::Registers(kind) = source { kind } else { None };
        Box::new(RegisterWorkload::for_run(options, kind))
    };
    let workload: &WorkloadOfRun<'_> = match (job.source, workload) {
        (Source::Registers(_), _) => &registers,
        (Source::Workload, Some(workload)) => &move |_| workload(),
        (Source::Specs, _) | (Source::Workload, None) => {
            let specs = SpecWorkload::new(Arc::clone(service)).ok_or(
                "no spec of this service sends a write: define a workload \
                 (docs/build/simulation.md) or use --registers",
            )?;
            &move |_| Box::new(specs.clone())
        }
    };
    let wants_all = arguments.with.as_deref() == Some("all");
    while let Some(capability) = job.options.lacking(&*workload(&job.options)) {
        if !wants_all {
            return Err(format!(
                "--with {capability}: the workload does not offer it; see \
                 docs/reference/simulator.md, or use --registers"
            ));
        }
        job.options.with.set(capability, false);
    }
    panics::install_hook();
    let began = Instant::now();
    let summary = simulate(&job, workload, began);
    if arguments.hash {
        eprint!("{}", summary.text(&job, began));
        print(&summary.hashes_text())?;
    } else {
        print(&summary.text(&job, began))?;
    }
    let last = summary.failed.as_ref().or(summary.last.as_ref());
    if arguments.trace
        && let Some((_, report)) = last
    {
        let catalogue = Catalogue::new(service.schema());
        for event in &report.trace.events {
            print(&format!("{event}{}\n", request_text(&catalogue, &event.kind)))?;
        }
    }
    let mut drawn = last.cloned();
    let Some((options, report)) = &summary.failed else {
        write_page(name, &job, arguments, drawn.as_ref())?;
        // With fewer than three nodes, the simulator cannot inject many of the faults.
        let are_applicable = job.options.machines.is_none_or(|machines| machines > 2);
        // Most workloads have no call that never ends, and none that never changes anything.
        let may_lack = |fault: &Fault| {
            [Fault::SlowRequest, Fault::StaleLeader].contains(fault)
                && !matches!(job.source, Source::Registers(_))
        };
        let mut never = summary.never_injected();
        if job.options.replicas.is_some() {
            let names = WITHOUT_PLACEMENT.map(|fault| fault.to_string()).join(", ");
            print(&format!("\nonly runs without --replicas test these faults: {names}\n"))?;
            never.retain(|fault| !WITHOUT_PLACEMENT.contains(fault));
        }
        if let Some(fault) = never.into_iter().find(|fault| !may_lack(fault))
            && are_applicable
        {
            print(&format!(
                "\nfault {fault} was selected often but could never be injected, so that these runs \
                 do not test it\n"
            ))?;
            return Ok(ExitCode::FAILURE);
        }
        return Ok(ExitCode::SUCCESS);
    };
    print(&failure_text(name, &job, options, report, summary.second_hash))?;
    if arguments.shrink && report.verdict != Verdict::Passed {
        let shrunk = shrink::shrink(options, &mut || workload(options), SHRINK_RUNS_MAX);
        let mut out = format!(
            "\nshrunk to {} of {} faults in {} runs:\n",
            shrunk.keep.len(),
            shrunk.faults,
            shrunk.runs
        );
        for event in shrunk.report.trace.events.iter().filter(|event| event.is_in_summary()) {
            let _ = writeln!(out, "{event}");
        }
        let shrunk_options = Options { keep: Some(shrunk.keep), ..options.clone() };
        let _ = writeln!(out, "\nreplay: {}", replay_command(name, &job, &shrunk_options));
        print(&out)?;
        drawn = Some((shrunk_options, shrunk.report));
    }
    write_page(name, &job, arguments, drawn.as_ref())?;
    Ok(ExitCode::FAILURE)
}

/// Runs seeds in parallel until one fails, all are done, or the budget is used up.
fn simulate(job: &Job, workload: &WorkloadOfRun<'_>, began: Instant) -> Summary {
    let summary = Mutex::new(Summary::default());
    let next = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..job.threads {
            scope.spawn(|| {
                loop {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    if index >= job.seeds
                        || job.is_over_budget(began)
                        || lock(&summary).failed.is_some()
                    {
                        return;
                    }
                    let options = Options {
                        seed: job.options.seed.wrapping_add(index),
                        ..job.options.clone()
                    };
                    let report = onebox_simulator::run(&options, &mut || workload(&options));
                    let second_hash = job.runs_twice(options.seed).then(|| {
                        onebox_simulator::run(&options, &mut || workload(&options)).trace_hash
                    });
                    let mut summary = lock(&summary);
                    summary.add(options, report, second_hash);
                    summary.print_progress(began, job.seeds);
                }
            });
        }
    });
    summary.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn parse(arguments: &Args) -> Result<Job, String> {
    let from_clock = || {
        std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .map_or(1, |now| now.as_micros() as u64)
    };
    let mut options = Options::of_seed(arguments.seed.unwrap_or_else(from_clock));
    if let Some(duration) = arguments.duration {
        options.micros = duration.as_secs() * 1_000_000;
    } else if arguments.seed.is_none() && arguments.seeds.is_none() && arguments.budget.is_none() {
        options.micros = FIRST_LOOK_MICROS;
    }
    options.machines = arguments.nodes;
    options.partitions = arguments.partitions;
    options.replicas = arguments.replicas.map(usize::from);
    (options.with, options.without) = parse_capabilities(arguments)?;
    if options.with.has(Capability::Moves) && options.partitions == Some(1) {
        return Err("--partitions 1: moves need two partitions".to_owned());
    }
    options.requests_per_second = arguments.rate;
    options.trace = arguments.trace || arguments.html.is_some();
    match arguments.faults.as_str() {
        "all" => {}
        "none" => options.faults = Vec::new(),
        list => options.faults = list.split(',').map(fault_named).collect::<Result<_, _>>()?,
    }
    if let Some(list) = arguments.keep.as_ref() {
        let numbers = list.split(',').filter(|number| !number.is_empty()).map(str::parse);
        options.keep = Some(
            numbers
                .collect::<Result<_, _>>()
                .map_err(|_| format!("--keep {list:?}: expected numbers separated by commas"))?,
        );
    }
    if options.machines == Some(0) {
        return Err("--nodes 0: a cluster has at least one node".to_owned());
    }
    if options.partitions.is_some_and(|partitions| !(1..=PARTITIONS_MAX).contains(&partitions)) {
        return Err(format!("--partitions: expected a number from 1 to {PARTITIONS_MAX}"));
    }
    let registers = arguments.registers || arguments.moves || arguments.mirror;
    let source = match (registers, arguments.specs) {
        (false, false) => Source::Workload,
        (false, true) => Source::Specs,
        (true, false) => Source::Registers(
            arguments
                .migration
                .as_ref()
                .map(|kind| if kind == "rebuild" { Kind::Rebuild } else { Kind::Conversion }),
        ),
        (true, true) => return Err("--registers and --specs exclude each other".to_owned()),
    };
    let seeds = arguments.seeds.unwrap_or(if options.trace { 1 } else { 100 });
    if options.trace && seeds > 1 {
        return Err("--trace and --html show a single run: use --seeds 1".to_owned());
    }
    Ok(Job {
        options,
        source,
        seeds,
        threads: arguments.jobs.max(1),
        twice_percent: arguments.twice,
        budget: arguments.budget.or_else(|| arguments.seeds.is_none().then_some(BUDGET_DEFAULT)),
    })
}

/// Returns the capabilities of every run, and those that no seed draws.
fn parse_capabilities<'a>(arguments: &'a Args) -> Result<(Mix, Mix), String> {
    let list = |names: Option<&'a str>| match names {
        None | Some("all") => Ok(Mix::default()),
        Some(list) => list.split(',').map(|word| Capability::named(word).ok_or(word)).collect(),
    };
    let known = Mix::from_iter(Mix::ALL.iter().chain([Capability::Persons]));
    let unknown = |word| format!("unknown capability {word:?}; expected some of {known}");
    let (mut with, mut without): (Mix, Mix) = (
        list(arguments.with.as_deref()).map_err(unknown)?,
        list(arguments.without.as_deref()).map_err(unknown)?,
    );
    for (capability, is_wanted, is_excluded) in [
        (
            Capability::MemoryQuorum,
            arguments.durability.as_deref() == Some("memory"),
            arguments.durability.as_deref() == Some("disk"),
        ),
        (Capability::Erasures, arguments.erasures, arguments.no_erasures),
        (Capability::Archive, arguments.archive, false),
        (Capability::Moves, arguments.moves, false),
        (Capability::Mirror, arguments.mirror, false),
        (Capability::Migration, arguments.migration.is_some(), false),
    ] {
        with.set(capability, with.has(capability) || is_wanted);
        without.set(capability, without.has(capability) || is_excluded);
    }
    if let Some(both) = with.iter().find(|it| without.has(*it)) {
        return Err(format!("the options both select and exclude {both}"));
    }
    if let Some((one, needed)) = NEEDS.into_iter().find(|it| with.has(it.0) && without.has(it.1)) {
        return Err(format!("{one} needs {needed}, which the options exclude"));
    }
    let is_possible =
        |it: &Capability| !NEEDS.iter().any(|(one, needed)| one == it && without.has(*needed));
    match (arguments.with.as_deref(), arguments.without.as_deref()) {
        (Some("all"), Some("all")) => {
            Err("--with all and --without all exclude each other".to_owned())
        }
        (Some("all"), _) => Ok((
            Mix::ALL.iter().filter(|it| !without.has(*it)).filter(is_possible).collect(),
            without,
        )),
        (_, Some("all")) => Ok((with, Mix::ALL)),
        (_, _) => Ok((with, without)),
    }
}

fn fault_named(name: &str) -> Result<Fault, String> {
    Fault::named(name).ok_or_else(|| {
        let names: Vec<&str> = FAULTS.iter().map(|(_, name)| *name).collect();
        format!("unknown fault {name:?}; expected one of {}", names.join(", "))
    })
}

/// Returns the request of an operation as text. Requests to the registers have none.
fn request_text(catalogue: &Catalogue, event: &TraceEventKind) -> String {
    let TraceEventKind::Operation { method, request, .. } = event else { return String::new() };
    let found = catalogue.schema.method(method);
    let message =
        found.and_then(|method| catalogue::decode(catalogue.request(method), request).ok());
    message.map_or_else(String::new, |message| {
        format!("\n                          {}", text::on_one_line(catalogue, &message))
    })
}

fn failure_text(
    name: &str,
    job: &Job,
    options: &Options,
    report: &Report,
    second_hash: Option<u64>,
) -> String {
    let seed = options.seed;
    let mut out = String::from("\n");
    let mut command = replay_command(name, job, options);
    if let Some(second) = second_hash {
        let _ = writeln!(
            out,
            "seed {seed}: two runs of this seed differ: hashes {:016x} and {second:016x}",
            report.trace_hash
        );
        command.push_str(" --twice 100");
    }
    if report.verdict != Verdict::Passed {
        let _ = writeln!(out, "seed {seed}: {}", report.verdict);
        let _ = writeln!(out, "capabilities so far: {}", report.capabilities);
    }
    let build = if IS_COMPILED { " (in a build with the feature `buggify`)" } else { "" };
    let _ = writeln!(out, "replay{build}: {command}");
    out
}

/// Returns the command that repeats a run.
fn replay_command(name: &str, job: &Job, options: &Options) -> String {
    let mut out = format!(
        "{name} simulate --seed {} --seeds 1 --duration {}s --rate {}",
        options.seed,
        options.micros / 1_000_000,
        options.requests_per_second
    );
    if let Some(machines) = options.machines {
        let _ = write!(out, " --nodes {machines}");
    }
    for (flag, mix) in [("with", options.with), ("without", options.without)] {
        if mix == Mix::ALL {
            let _ = write!(out, " --{flag} all");
        } else if mix != Mix::default() {
            let _ = write!(out, " --{flag} {mix}");
        }
    }
    if let Some(partitions) = options.partitions {
        let _ = write!(out, " --partitions {partitions}");
    }
    if let Some(replicas) = options.replicas {
        let _ = write!(out, " --replicas {replicas}");
    }
    match &options.keep {
        Some(keep) if keep.is_empty() => out.push_str(" --faults none"),
        Some(_) | None if options.faults.is_empty() => out.push_str(" --faults none"),
        Some(_) | None if options.faults != Options::of_seed(0).faults => {
            let names: Vec<String> = options.faults.iter().map(Fault::to_string).collect();
            let _ = write!(out, " --faults {}", names.join(","));
        }
        Some(_) | None => {}
    }
    if let Some(keep) = options.keep.as_ref().filter(|keep| !keep.is_empty()) {
        let numbers: Vec<String> = keep.iter().map(usize::to_string).collect();
        let _ = write!(out, " --keep {}", numbers.join(","));
    }
    match job.source {
        Source::Workload => {}
        Source::Specs => out.push_str(" --specs"),
        Source::Registers(None) => out.push_str(" --registers"),
        Source::Registers(Some(Kind::Conversion)) => {
            out.push_str(" --registers --migration conversion")
        }
        Source::Registers(Some(Kind::Rebuild)) => out.push_str(" --registers --migration rebuild"),
    }
    out.push_str(" --trace");
    out
}

/// Writes the timeline view of a run to the file that `--html` names.
fn write_page(
    name: &str,
    job: &Job,
    arguments: &Args,
    run: Option<&(Options, Report)>,
) -> Result<(), String> {
    let (Some(file), Some((options, report))) = (arguments.html.as_ref(), run) else {
        return Ok(());
    };
    let title = format!("{name}, seed {}", options.seed);
    let page = trace_page::page(&title, &replay_command(name, job, options), report);
    std::fs::write(file, page).map_err(|error| format!("cannot write {file}: {error}"))?;
    print(&format!("timeline view written to {file}\n"))
}

#[cfg(test)]
mod tests {
    use clap::{ArgMatches, Command, FromArgMatches};
    use onebox_simulator::register::RegisterWorkload;

    use super::{Args, Job, Summary, duration, failure_text, parse, replay_command};

    fn command() -> Command {
        <Args as clap::Args>::augment_args(Command::new("simulate"))
    }

    fn parse_matches(matches: &ArgMatches) -> Result<Job, String> {
        parse(&Args::from_arg_matches(matches).expect("clap has checked the arguments"))
    }

    fn job(command_line: &str) -> Job {
        let arguments = command()
            .try_get_matches_from(command_line.split(' '))
            .expect("the command line is valid");
        parse_matches(&arguments).expect("the arguments are valid")
    }

    #[track_caller]
    fn check_duration(text: &str, seconds: Option<u64>) {
        assert_eq!(duration(text).ok().map(|duration| duration.as_secs()), seconds, "{text:?}");
    }

    #[test]
    fn the_command_line_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn a_duration_has_an_optional_unit() {
        check_duration("90", Some(90));
        check_duration("90s", Some(90));
        check_duration("5m", Some(300));
        check_duration("1h", Some(3_600));
        check_duration("1d", Some(86_400));
        check_duration("366d", Some(366 * 86_400));
    }

    #[test]
    fn invalid_durations_are_refused() {
        for text in ["", "s", "0", "0s", "-5s", "+5s", "5M", "5ms", "367d", "99999999999999999999d"]
        {
            check_duration(text, None);
        }
        ["1.5h", "1h30m", " 90 m"].iter().for_each(|text| check_duration(text, Some(5_400)));
        let error = command()
            .try_get_matches_from(["simulate", "--duration", "1.5s"])
            .expect_err("1.5s has a fraction");
        assert!(error.to_string().contains("expected a duration from 1s to 366d"), "{error}");
    }

    #[test]
    fn the_replay_command_contains_the_options() {
        let job = job("simulate --seed 7 --duration 5m");
        assert_eq!(
            replay_command("inventory", &job, &job.options),
            "inventory simulate --seed 7 --seeds 1 --duration 300s --rate 60 --trace"
        );
    }

    #[test]
    fn the_former_flags_select_capabilities() {
        let job = job("simulate --seed 7 --moves --erasures --durability disk --with backups");
        let command = replay_command("inventory", &job, &job.options);
        let expected = "--with moves,erasures,backups --without memory-quorum --registers --trace";
        assert!(command.ends_with(expected), "{command}");
    }

    #[test]
    fn capabilities_that_contradict_each_other_are_refused() {
        for (line, expected) in [
            ("--with moves --partitions 1", "moves need two partitions"),
            ("--with second-site --without archive", "second-site needs archive"),
            ("--erasures --no-erasures", "both select and exclude erasures"),
            ("--with move", "unknown capability \"move\"; expected some of moves,archive"),
        ] {
            let arguments = command().get_matches_from(format!("simulate {line}").split(' '));
            let error = parse_matches(&arguments).err().expect(line);
            assert!(error.contains(expected), "{line}: {error}");
        }
    }

    #[test]
    fn the_seed_determines_whether_it_runs_twice() {
        let twice = |percent: u64| {
            let job = job(&format!("simulate --twice {percent}"));
            (1_000..1_200).filter(|seed| job.runs_twice(*seed)).count()
        };
        assert_eq!((twice(0), twice(5), twice(100)), (0, 10, 200));
    }

    #[test]
    fn two_different_runs_of_a_seed_are_a_failure() {
        let job = job("simulate --registers --seed 7 --duration 2s --twice 100");
        let report =
            onebox_simulator::run(&job.options, &mut || Box::<RegisterWorkload>::default());
        let (first, second) = (report.trace_hash, report.trace_hash ^ 1);
        let mut summary = Summary::default();
        summary.add(job.options.clone(), report, Some(second));
        let (options, report) = summary.failed.as_ref().expect("the two runs differ");
        let text = failure_text("inventory", &job, options, report, summary.second_hash);
        assert!(
            text.contains(&format!(
                "seed 7: two runs of this seed differ: hashes {first:016x} and {second:016x}\n"
            )),
            "{text}"
        );
        assert!(
            text.ends_with(" --seeds 1 --duration 2s --rate 60 --registers --trace --twice 100\n"),
            "{text}"
        );
        assert_eq!(summary.hashes_text(), format!("seed 7 trace {first:016x}\n"));
    }
}
