//! `replay`: runs archived requests through this build and reports the differences, or prints a
//! request as a spec. Progress goes to standard error.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use onebox_service::spec::Given;
use onebox_service::{Service, Time};
use onebox_spec::{Catalogue, export, text};
use onebox_tools::archive::replay::{
    Change, Detail, Export, ReplayOptions, Report, Skip, format_id, replay,
};
use onebox_tools::archive::{ClusterArchive, Progress};

use crate::context::Context;
use crate::data::archive;
use crate::terminal::{ProgressBar, Step, grouped, print};
use crate::values;

/// Lines of a request, and differing fields, that an example shows.
const EXAMPLE_LINES_MAX: usize = 8;

/// Runs archived requests, and fails if a result differs
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: archive::Source,
    #[command(flatten)]
    scratch: archive::Scratch,
    /// Runs only the requests of this tenant
    #[arg(long, value_name = "NAME")]
    tenant: Option<String>,
    /// Runs only the requests from this time on
    #[arg(long, value_name = "TIME", value_parser = values::time)]
    since: Option<Time>,
    /// Prints a request as a spec; takes an id from the report or of an event
    #[arg(long, value_name = "ID", value_parser = Export::parse, conflicts_with = "since")]
    export: Option<Export>,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, settings) = (&context.service, context.settings()?);
    let options = ReplayOptions {
        tenant: arguments.tenant.as_deref(),
        since: arguments.since,
        export: arguments.export,
    };
    let from = arguments.source.open(context, options.export.map(Export::timeline))?;
    let (scratch, started) = (arguments.scratch.create()?, Instant::now());
    let mut progress = progress(&from, started);
    let report = replay(service, settings, from, scratch.path(), options, &mut progress)?;
    drop(progress);
    let (summary, catalogue) = (summary(&report, started), Catalogue::new(service.schema()));
    if report.records + report.samples == 0 && report.groups.is_empty() {
        return Err(format!(
            "{}no archived request could run; check the flags, or wait for the next upload",
            skipped(&report)
        ));
    }
    if options.export.is_some() && !report.exported.is_empty() {
        print(&specs(service, &catalogue, &report)?)?;
        return Ok(ExitCode::SUCCESS);
    }
    print(&format!("{}{}{summary}\n", groups(&catalogue, &report), skipped(&report)))?;
    Ok(if report.groups.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn progress(from: &ClusterArchive, started: Instant) -> impl FnMut(u32, Progress, &Report) + use<> {
    let (steps, mut bar) = (archive::steps(from), ProgressBar::begin());
    move |partition, progress, report| {
        bar.show(|| {
            let step = steps(partition, progress);
            Step { text: format!("{}; {}", step.text, summary(report, started)), ..step }
        });
    }
}

fn summary(report: &Report, started: Instant) -> String {
    let seconds = started.elapsed().as_secs_f64();
    format!(
        "differences: {}; logged requests: {}; samples: {}; events: {} in {seconds:.1} s, \
         {} events/s",
        grouped(report.differences()),
        grouped(report.records),
        grouped(report.samples),
        grouped(report.events),
        grouped((report.events as f64 / seconds) as u64),
    )
}

fn groups(catalogue: &Catalogue, report: &Report) -> String {
    let mut out = String::new();
    for ((method, change), group) in &report.groups {
        let kind = match change {
            Change::MethodRemoved => "method removed",
            Change::Accepted => "no longer refused",
            Change::Refused => "now refused",
            Change::Refusal => "other refusal",
            Change::Events => "other events",
            Change::Response => "other response",
            Change::Rows => "other rows",
        };
        out += &format!("{method}: {kind} ({})\n", grouped(group.count));
        for (id, detail) in &group.examples {
            out += &format!("  {}\n", format_id(*id));
            out.extend(example(catalogue, detail).iter().map(|line| format!("    {line}\n")));
        }
    }
    out
}

fn example(catalogue: &Catalogue, detail: &Detail) -> Vec<String> {
    let case = match detail {
        Detail::Case(case) => case,
        Detail::Text(text) => return vec![text.clone()],
    };
    let request = text::given(catalogue, &Given::Request(case.method, case.request.clone()));
    let differences = export::differences(catalogue, case);
    let differences = differences.iter().take(EXAMPLE_LINES_MAX).map(ToString::to_string);
    request.lines().take(EXAMPLE_LINES_MAX).map(str::to_owned).chain(differences).collect()
}

fn skipped(report: &Report) -> String {
    let line = |(skip, count): (&Skip, &u64)| {
        let requests = match skip {
            Skip::Secrets => "requests with secret fields",
            Skip::Erased => "requests whose personal values are erased or not stored",
            Skip::Interrupted => "timers and messages that had failed",
            Skip::RowsDiffer => "later requests of tenants with other rows",
            Skip::UnfilledTable => "requests on a table from before its change by a push",
        };
        format!("skipped: {requests} ({})\n", grouped(*count))
    };
    report.skipped.iter().map(line).collect()
}

fn specs(
    service: &Arc<dyn Service>,
    catalogue: &Catalogue,
    report: &Report,
) -> Result<String, String> {
    let mut specs = Vec::new();
    for (id, case) in &report.exported {
        let id = format_id(*id);
        let name = format!("{} as recorded in {id}", service.schema().info(case.method).name);
        let spec = export::spec(service, case, &name);
        specs.push(spec.map_err(|why| format!("cannot export {id}: {why}"))?);
        if case.recorded != case.got {
            eprintln!(
                "warning: this build does not reproduce {id}, so the spec may lack rows that the \
                 recorded result needs; export with the build that has served the request"
            );
        }
    }
    Ok(text::print_all(catalogue, &specs))
}
