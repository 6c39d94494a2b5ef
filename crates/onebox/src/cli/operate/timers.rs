//! `timers`: lists, retries and cancels timers.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgAction, ArgMatches, Command};
use onebox_node::Settings;
use onebox_node::admin::{self, TimerAction, TimerCommand, TimerList};
use onebox_service::timer::{AnyRequest, Timer, TimerId};
use onebox_service::{Code, Service, Time};
use onebox_spec::{Catalogue, text};
use prost::Message;

use crate::cli::data::backup::{address, at};
use crate::cli::terminal::print;

pub(crate) fn command() -> Command {
    let tenant = || {
        Arg::new("tenant")
            .long("tenant")
            .value_name("TENANT")
            .default_value("default")
            .help("Tenant of the timers")
    };
    let change = |name: &'static str, about: &'static str| {
        let id = Arg::new("id").value_name("ID").required(true).help("Id, as `timers` prints it");
        Command::new(name).about(about).arg(id).arg(tenant()).arg(at())
    };
    Command::new("timers")
        .about("Lists the requests that the service will execute later")
        .args_conflicts_with_subcommands(true)
        .arg(
            Arg::new("refused")
                .long("refused")
                .action(ArgAction::SetTrue)
                .help("Lists only timers whose last attempt was refused or has failed"),
        )
        .arg(tenant())
        .arg(at())
        .subcommand(change("retry", "Executes a request that has failed again"))
        .subcommand(change("cancel", "Removes a timer"))
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let schema = service.schema();
    let (action, arguments) = match arguments.subcommand() {
        Some(("retry", arguments)) => (TimerAction::Retry, arguments),
        Some((_, arguments)) => (TimerAction::Cancel, arguments),
        None => (TimerAction::List, arguments),
    };
    let at = address(settings, arguments)?;
    let tenant = arguments.get_one::<String>("tenant").expect("it has a default").clone();
    let mut command = TimerCommand { tenant, action: action as i32, ..TimerCommand::default() };
    if action != TimerAction::List {
        let id = arguments.get_one::<String>("id").expect("clap requires it");
        let number = u128::from_str_radix(id, 16).map_err(|_| format!("{id:?} is not an id"))?;
        command.id = number.to_be_bytes().to_vec();
        admin::command_timers(schema, settings, &at, &command)?;
        return print("done\n").map(|()| ExitCode::SUCCESS);
    }
    command.only_failed = arguments.get_flag("refused");
    let catalogue = Catalogue::new(schema);
    loop {
        let response = admin::command_timers(schema, settings, &at, &command)?;
        let list = TimerList::decode(&response[..]).map_err(|error| error.to_string())?;
        let mut lines = String::new();
        for timer in &list.timers {
            describe(&catalogue, timer, &mut lines);
        }
        print(&lines)?;
        if list.continues_after.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }
        command.id = list.continues_after;
    }
}

fn describe(catalogue: &Catalogue, timer: &Timer, out: &mut String) {
    let request = timer.request.clone().unwrap_or_default();
    let due = match timer.due {
        0 => "refused".to_owned(),
        due => text::timestamp(Time(due)),
    };
    let _ =
        write!(out, "{:032x}  {due:<28}{}", TimerId::of(&request).0, readable(catalogue, &request));
    if timer.every_micros > 0 {
        let _ = write!(out, ", every {} s", timer.every_micros / 1_000_000);
    }
    if timer.failures > 0 {
        let code = Code::ALL.into_iter().find(|code| *code as i32 == timer.code);
        let code = code.map_or("UNKNOWN", Code::name);
        let _ = write!(out, "\n    failed {} times: {code}: {}", timer.failures, timer.message);
    }
    out.push('\n');
}

fn readable(catalogue: &Catalogue, request: &AnyRequest) -> String {
    let message = catalogue.find(request.name());
    let decoded =
        message.and_then(|message| onebox_spec::catalogue::decode(message, &request.value).ok());
    decoded
        .map_or_else(|| request.name().to_owned(), |decoded| text::on_one_line(catalogue, &decoded))
}
