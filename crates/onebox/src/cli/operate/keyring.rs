//! `keyring`: creates, shows and rotates the keyring, and verifies receipts. Also `tenant erase`.

use std::io::IsTerminal;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use onebox_node::erasure::{self, Erasure};
use onebox_node::{Keyring, Settings};
use onebox_service::Schema;

use crate::cli::data::backup::{address, at};
use crate::cli::terminal::print;

pub(crate) fn command() -> Command {
    let key = Arg::new("public-key").long("public-key").value_name("KEY").required(true);
    let verify = Command::new("verify")
        .about("Verifies the signature of a receipt; needs no keyring")
        .arg(Arg::new("receipt").value_name("FILE").required(true).help("Output of `tenant erase`"))
        .arg(key.help("Key, as `keyring show` prints it"));
    Command::new("keyring")
        .about("Manages the keys that encrypt the data of tenants")
        .after_help("The settings keyring and master_key select the keyring.")
        .subcommand_required(true)
        .subcommands([
            Command::new("create").about("Creates the keyring of a new cluster"),
            Command::new("show").about("Prints the id, the public key and the destroyed keys"),
            Command::new("rotate").about("Encrypts the keyring under the first master key"),
            verify,
        ])
}

pub(crate) fn run(
    schema: &Schema,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let text = match arguments.subcommand().expect("clap requires a subcommand") {
        ("create", _) => format!(
            "created {}\nCopy it to all nodes, and keep a copy. Without it, all data is lost.\n",
            Keyring::create(schema, settings)?.display()
        ),
        ("rotate", _) => Keyring::rotate(schema, settings)
            .map(|()| "this keyring now needs only the first master key\n".to_owned())?,
        ("show", _) => {
            let tree = Keyring::open(schema, settings)?.tree();
            let tree = tree.ok_or("there is no keyring; set keyring and master_key")?;
            let (id, key, count) =
                (tree.id(), erasure::public_key(&tree), tree.destroyed().count());
            let mut text = format!("id: {id:016x}\npublic key: {key}\ndestroyed keys: {count}\n");
            text.extend(
                tree.destroyed().map(|(at, tenant)| format!("  partition {at}, {tenant}\n")),
            );
            text
        }
        (_, arguments) => {
            verify(required(arguments, "receipt"), required(arguments, "public-key"))?
        }
    };
    print(&text).map(|()| ExitCode::SUCCESS)
}

fn verify(path: &str, key: &str) -> Result<String, String> {
    let text =
        std::fs::read_to_string(path).map_err(|error| format!("cannot read {path}: {error}"))?;
    match erasure::is_authentic(&text, key) {
        true => Ok("the signature is valid\n".to_owned()),
        false => Err(format!("{path} was changed, or was not signed with this key")),
    }
}

pub(crate) fn erase_command() -> Command {
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let timeout = Arg::new("timeout").long("timeout").value_name("SECONDS").default_value("600");
    Command::new("erase")
        .about("Deletes a tenant, destroys its key, and prints a signed receipt")
        .arg(Arg::new("name").value_name("TENANT").required(true).help("The tenant"))
        .arg(flag("yes").help("Skips the confirmation; no backup can undo an erasure"))
        .arg(flag("rows-only").help("Deletes the rows in a cluster without encryption"))
        .arg(timeout.value_parser(value_parser!(u32)).help("Longest wait for all nodes"))
        .arg(at())
}

pub(crate) fn erase(
    schema: &Schema,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<(), String> {
    let (tenant, at) = (required(arguments, "name"), &address(settings, arguments)?);
    if !arguments.get_flag("yes") && !is_confirmed(tenant) {
        return Err("nothing was erased; confirm the erasure, or add --yes".to_owned());
    }
    let seconds = *arguments.get_one::<u32>("timeout").expect("it has a default");
    let (timeout, rows_only) =
        (Duration::from_secs(seconds.into()), arguments.get_flag("rows-only"));
    let mut last = String::new();
    let receipt =
        Erasure { tenant, at, rows_only, timeout }.run(schema, settings, &mut |reason| {
            if std::mem::replace(&mut last, reason.to_owned()) != reason {
                eprintln!("waiting for {reason}");
            }
        })?;
    print(receipt.as_deref().unwrap_or("deleted the rows; old files still contain the data\n"))
}

fn is_confirmed(tenant: &str) -> bool {
    std::io::stdin().is_terminal() && {
        eprint!("No backup can undo an erasure. Type the name of the tenant to continue: ");
        std::io::stdin().lines().next().is_some_and(|line| line.is_ok_and(|it| it.trim() == tenant))
    }
}

fn required<'a>(arguments: &'a ArgMatches, name: &str) -> &'a str {
    arguments.get_one::<String>(name).expect("clap requires it")
}
