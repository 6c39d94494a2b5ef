//! `keys`: creates, lists and revokes API keys.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::Settings;
use onebox_node::admin::{self, ApiKey, NewApiKey};
use onebox_service::{Service, Timestamp};

use crate::cli::data::backup::{address, at};
use crate::cli::terminal::print;

const DAY: Duration = Duration::from_secs(24 * 3600);

pub(crate) fn command() -> Command {
    let list = |name: &'static str, value: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name(value).action(ArgAction::Append).help(help)
    };
    Command::new("keys")
        .about("Creates, lists and revokes API keys, with which clients authenticate")
        .subcommand_required(true)
        .subcommand(
            Command::new("create")
                .about("Creates an API key and prints it; it cannot be printed again")
                .arg(
                    Arg::new("name")
                        .value_name("NAME")
                        .required(true)
                        .help("Name of the caller, which the log contains"),
                )
                .arg(list("tenant", "TENANT", "Tenant that the key is valid for [default: all]"))
                .arg(list("role", "ROLE", "Role of the caller; `admin` may create tenants"))
                .arg(
                    Arg::new("days")
                        .long("days")
                        .value_name("N")
                        .value_parser(value_parser!(u32))
                        .help("Days until the key expires [default: never]"),
                )
                .arg(at()),
        )
        .subcommand(Command::new("list").about("Lists the API keys").arg(at()))
        .subcommand(
            Command::new("revoke")
                .about("Revokes an API key")
                .arg(Arg::new("id").value_name("ID").required(true).help("Id, as `list` prints it"))
                .arg(at()),
        )
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let schema = service.schema();
    let (subcommand, arguments) = arguments.subcommand().expect("clap requires a subcommand");
    let at = address(settings, arguments)?;
    let given = |name: &str| arguments.get_one::<String>(name).cloned().unwrap_or_default();
    match subcommand {
        "create" => {
            let all = |name: &str| {
                arguments.get_many::<String>(name).into_iter().flatten().cloned().collect()
            };
            let days = arguments.get_one::<u32>("days");
            let new = NewApiKey {
                name: given("name"),
                tenants: all("tenant"),
                roles: all("role"),
                lifetime: days.map(|days| *days * DAY),
            };
            print(&format!("{}\n", admin::create_api_key(schema, settings, &at, new)?))?;
        }
        "list" => print(&table(&admin::api_keys(schema, settings, &at)?))?,
        _ => {
            admin::revoke_api_key(schema, settings, &at, &given("id"))?;
            print("revoked\n")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn table(keys: &[ApiKey]) -> String {
    let day = |seconds: u64| match seconds {
        0 => "never".to_owned(),
        seconds => {
            let time = Timestamp { seconds: seconds.cast_signed(), nanos: 0 }.to_string();
            time.split('T').next().unwrap_or_default().to_owned()
        }
    };
    let all = |names: &[String], none: &str| match names {
        [] => none.to_owned(),
        names => names.join(","),
    };
    let mut text = format!(
        "{:<14}{:<20}{:<20}{:<20}{:<12}{}\n",
        "id", "name", "tenants", "roles", "created", "expires"
    );
    for ApiKey { id, name, tenants, roles, created_at, expires_at, .. } in keys {
        let (tenants, roles) = (all(tenants, "all"), all(roles, "none"));
        let (created, expires) = (day(*created_at), day(*expires_at));
        let _ = writeln!(text, "{id:<14}{name:<20}{tenants:<20}{roles:<20}{created:<12}{expires}");
    }
    text
}
