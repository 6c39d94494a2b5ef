//! `timers`: lists, retries and cancels timers.

use std::fmt::Write as _;
use std::process::ExitCode;

use onebox_admin::{ChangeTimer, TimerChange, TimerChangeAction};
use onebox_node::admin::{Operator, PartitionCommand, TimerCommand, TimerList};
use onebox_service::timer::{AnyRequest, Timer};
use onebox_service::workflow::Wake;
use onebox_service::{Code, Time};
use onebox_spec::{Catalogue, text};
use onebox_web::describe::json_of;
use serde_json::{Value, json};

use crate::context::Context;
use crate::target::Target;
use crate::terminal::print;

/// Lists the requests that the service will execute later
#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    /// Lists only timers whose last attempt was refused or has failed
    #[arg(long)]
    refused: bool,
    /// Prints each timer as a JSON object on one line
    #[arg(long)]
    json: bool,
    /// Tenant of the timers
    #[arg(long, default_value = "default", global = true)]
    tenant: String,
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Executes a request that has failed again
    Retry {
        /// Id, as `timers` prints it
        id: String,
    },
    /// Removes a timer
    Cancel {
        /// Id, as `timers` prints it
        id: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let operator = arguments.target.operator(context, &arguments.tenant)?;
    let (action, id) = match &arguments.action {
        Some(Action::Retry { id }) => (TimerChangeAction::Retry, id.clone()),
        Some(Action::Cancel { id }) => (TimerChangeAction::Cancel, id.clone()),
        None => return list(&operator, Catalogue::new(context.schema()), arguments),
    };
    operator.call(ChangeTimer, TimerChange { action, id })?;
    print("done\n").map(|()| ExitCode::SUCCESS)
}

/// Reads at the leader, unlike `ListTimers`, so that the list shows the last change.
fn list(
    operator: &Operator<'_>,
    catalogue: Catalogue,
    arguments: &Args,
) -> Result<ExitCode, String> {
    let tenant = arguments.tenant.clone();
    let mut command = TimerCommand { tenant, only_failed: arguments.refused, ..Default::default() };
    loop {
        let list: TimerList = operator.command(PartitionCommand::Timers(command.clone()))?;
        let mut lines = String::new();
        let requests = operator.open_timers(&list)?;
        for (timer, clear) in list.timers.iter().zip(&requests) {
            match arguments.json {
                true => lines += &format!("{}\n", to_json(&catalogue, timer, clear)),
                false => describe(&catalogue, timer, clear, &mut lines),
            }
        }
        print(&lines)?;
        if list.continues_after.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
        command.id = list.continues_after;
    }
}

fn describe(catalogue: &Catalogue, timer: &Timer, clear: &AnyRequest, out: &mut String) {
    let due = match timer.due {
        0 => "refused".to_owned(),
        due => text::timestamp(Time(due)),
    };
    let _ = write!(out, "{:032x}  {due:<28}{}", timer.id().0, readable(catalogue, clear));
    if timer.every_micros > 0 {
        let _ = write!(out, ", every {} s", timer.every_micros / 1_000_000);
    }
    if let Some(calendar) = &timer.calendar {
        let _ = write!(out, ", {calendar}");
    }
    if timer.failures > 0 {
        let code = code_name(timer);
        let _ = write!(out, "\n    failed {} times: {code}: {}", timer.failures, timer.message);
    }
    out.push('\n');
}

fn to_json(catalogue: &Catalogue, timer: &Timer, clear: &AnyRequest) -> Value {
    let request = timer.request.clone().unwrap_or_default();
    let wake = Wake::in_request(&request);
    let message = catalogue.find(request.name()).filter(|_| wake.is_none());
    let has_failed = timer.failures > 0;
    json!({
        "id": format!("{:032x}", timer.id().0),
        "due": (timer.due > 0).then(|| text::timestamp(Time(timer.due))),
        "type": request.name(),
        "run": wake.as_ref().map(|wake| wake.run.to_string()),
        "purpose": wake.as_ref().map(Wake::purpose_of_timer),
        "request": message.map(|message| json_of(message, &clear.value)),
        "everyMicros": timer.every_micros,
        "calendar": timer.calendar.as_ref().map(ToString::to_string),
        "failures": timer.failures,
        "code": has_failed.then(|| code_name(timer)),
        "error": has_failed.then_some(&timer.message),
    })
}

fn code_name(timer: &Timer) -> &'static str {
    Code::ALL.into_iter().find(|code| *code as i32 == timer.code).map_or("UNKNOWN", Code::name)
}

fn readable(catalogue: &Catalogue, request: &AnyRequest) -> String {
    if let Some(wake) = Wake::of(&request.value) {
        return format!("{} run {} ({})", wake.purpose_of_timer(), wake.run, request.name());
    }
    let message = catalogue.find(request.name());
    let decoded =
        message.and_then(|message| onebox_spec::catalogue::decode(message, &request.value).ok());
    decoded
        .map_or_else(|| request.name().to_owned(), |decoded| text::on_one_line(catalogue, &decoded))
}
