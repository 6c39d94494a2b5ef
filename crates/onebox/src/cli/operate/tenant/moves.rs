//! `tenant move`: starts, watches or cancels a move. The move does not depend on this process.

use std::time::{Duration, Instant};

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use http::Method;
use onebox_node::Settings;
use serde_json::{Value, json};

use crate::cli::admin_api::{self, text};
use crate::cli::terminal::print;

const PATH: &str = "/onebox/v1/admin/move";
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn command() -> Command {
    Command::new("move")
        .about(
            "Moves a tenant to another partition while it serves; without options, shows its move",
        )
        .arg(Arg::new("name").value_name("TENANT").required(true).help("The tenant"))
        .arg(
            Arg::new("to-partition")
                .long("to-partition")
                .value_name("N")
                .value_parser(value_parser!(u32))
                .help("Starts the move unless it is running, and waits for its end"),
        )
        .arg(
            Arg::new("cancel")
                .long("cancel")
                .action(ArgAction::SetTrue)
                .conflicts_with("to-partition")
                .help("Cancels the move, unless the tenant has switched already"),
        )
}

pub(super) fn run(settings: &Settings, arguments: &ArgMatches) -> Result<(), String> {
    let name = arguments.get_one::<String>("name").expect("clap requires it");
    let send = |method, path, body| admin_api::send(settings, arguments, method, path, body);
    let post = |body| send(Method::POST, PATH.to_owned(), Some(body));
    let get = || send(Method::GET, format!("{PATH}?tenant={name}"), None);
    let show = |status: &Value| print(&format!("{}\n", describe(name, status)));
    let Some(&to) = arguments.get_one::<u32>("to-partition") else {
        return show(&match arguments.get_flag("cancel") {
            true => post(json!({ "tenant": name, "action": "cancel" }))?,
            false => get()?,
        });
    };
    let mut status =
        post(json!({ "tenant": name, "action": "start", "partition": to.to_string() }))?;
    let mut show_at = Instant::now();
    while status["movingTo"] == to {
        if Instant::now() >= show_at {
            show(&status)?;
            show_at = Instant::now() + PROGRESS_INTERVAL;
        }
        std::thread::sleep(POLL_INTERVAL);
        status = get().map_err(|error| format!("{error}; the move continues"))?;
    }
    if status["partition"] == to { show(&status) } else { Err(describe(name, &status)) }
}

fn describe(name: &str, status: &Value) -> String {
    let [from, percent, rows] = ["partition", "percent", "rows"].map(|field| &status[field]);
    match (status["movingTo"].as_u64(), text(&status["error"])) {
        (Some(to), _) => {
            format!(
                "{name} is moving from partition {from} to {to}: {percent}%, {rows} rows copied"
            )
        }
        (None, "") => format!("{name} is in partition {from}"),
        (None, error) => {
            format!("{name} is in partition {from}; its last move ended early: {error}")
        }
    }
}
