//! `keyring`: sets up, creates, saves, loads, activates, shows and rotates the keyring, and verifies receipts.

use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use onebox_node::admin::{OperationError, Operator};
use onebox_node::directory::own_keyring;
use onebox_node::{Keyring, Settings};
use onebox_tools::spare_keyring::{self, Destination};
use onebox_tools::{erasure, persons};
use serde_json::{Value, json};

use crate::context::{Context, command_name, read_settings};
use crate::target::Target;
use crate::terminal::{Form, print};
use crate::values;

/// Manages the keys that encrypt the data of tenants and persons
#[derive(clap::Args)]
#[command(after_help = "The settings keyring and master_key select the keyring.")]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Creates a master key and a keyring for personal fields, which the node finds by itself
    Setup {
        /// Data directory of the node; the keys go beside it, into DIR-keys [default: ./data]
        #[arg(long, value_name = "DIR", value_parser = values::path())]
        data: Option<PathBuf>,
    },
    /// Creates the keyring of a new cluster
    Create {
        /// Seals only personal fields; also for a cluster that began without a keyring
        #[arg(long)]
        persons_only: bool,
        /// Keeps the keys of the keyring for personal fields in this directory, for `restore --encrypt`
        #[arg(long, value_name = "DIR", conflicts_with = "persons_only", value_parser = values::path())]
        from: Option<PathBuf>,
    },
    /// Saves a spare copy of the keyring of a running cluster; no backup contains the keyring
    Save {
        /// Directory outside of the cluster, or - for standard output
        #[arg(long, value_name = "DIR", value_parser = values::path())]
        to: PathBuf,
        #[command(flatten)]
        target: Target,
    },
    /// Puts a spare copy into the directory of the setting keyring, or else into DATA-keys
    Load {
        /// Directory or file of `keyring save`, or - for standard input
        #[arg(long, value_name = "DIR|FILE", value_parser = values::path())]
        from: PathBuf,
    },
    /// Lets a keyring from `create --persons-only` seal new values, once all nodes have it
    Activate(Target),
    /// Prints the id, the public key and the destroyed keys
    Show(Form),
    /// Encrypts the keyring under the first master key
    Rotate,
    /// Verifies the signature of a receipt; needs no keyring
    Verify {
        /// Output of `tenant erase` or `person erase`
        #[arg(value_name = "FILE")]
        receipt: String,
        /// Key, as `keyring show` prints it
        #[arg(long, value_name = "KEY")]
        public_key: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (schema, settings) = (context.schema(), context.settings()?);
    let text = match &arguments.action {
        Action::Setup { data } => {
            let own = read_settings(None)?;
            // The error at the start of one of several services names the folder of that service.
            let own = match data {
                Some(data) => Settings { data: data.clone(), ..own },
                None => context.own_settings(own)?,
            };
            describe_setup(context, &own_keyring::set_up(schema, own).map_err(|it| it.0)?)
        }
        Action::Create { persons_only: true, .. } => format!(
            "created {}\nCopy it to all nodes, and keep a copy. Without it, all personal fields \
             are lost.\nRestart each node with it, and then run `keyring activate`.\n",
            Keyring::create_for_persons(schema, settings)?.display()
        ),
        Action::Activate(target) => {
            persons::activate_keyring(&target.operator(context, "default")?)?;
            "the keyring seals all new values of personal fields\n".to_owned()
        }
        Action::Create { persons_only: false, from } => format!(
            "created {}\nThe other nodes fetch it from the first one. Keep a copy with `keyring save`. \
             Without it, all data is lost.\n",
            match from {
                Some(from) => Keyring::create_from(schema, settings, from)?,
                None => Keyring::create(schema, settings)?,
            }
            .display()
        ),
        Action::Save { to, target } => save(&target.operator(context, "")?, to)?,
        Action::Load { from } => {
            let spare = read_spare(from, schema.name);
            let spare =
                spare.map_err(|error| format!("cannot read {}: {error}", from.display()))?;
            let settings = settings.clone().with_own_keyring_folder();
            format!("created {}\n", Keyring::load(schema, &settings, &spare)?.display())
        }
        Action::Rotate => Keyring::rotate(schema, settings)
            .map(|()| "this keyring now needs only the first master key\n".to_owned())?,
        Action::Show(form) => {
            let tree = Keyring::open(schema, settings)?.tree();
            let tree = tree.ok_or("there is no keyring; set keyring and master_key")?;
            let (id, key, count) =
                (tree.id(), erasure::public_key(&tree), tree.destroyed().count());
            let mut text = format!("id: {id:016x}\npublic key: {key}\ndestroyed keys: {count}\n");
            text.extend(
                tree.destroyed().map(|(at, tenant)| format!("  partition {at}, {tenant}\n")),
            );
            let persons = tree.persons().count_destroyed();
            text += &format!("erased persons: {persons}\n");
            let destroyed =
                tree.destroyed().map(|(at, tenant)| json!({ "partition": at, "tenant": tenant.0 }));
            let (id, destroyed) = (format!("{id:016x}"), Value::from_iter(destroyed));
            let json = json!({
                "id": id, "publicKey": key, "destroyedKeys": destroyed, "erasedPersons": persons,
            });
            return form.print(&json, || text).map(|()| ExitCode::SUCCESS);
        }
        Action::Verify { receipt, public_key } => verify(receipt, public_key)?,
    };
    print(&text).map(|()| ExitCode::SUCCESS)
}

/// Returns the report, unless standard output has the file.
fn save(operator: &Operator<'_>, to: &Path) -> Result<String, OperationError> {
    if to != Path::new("-") {
        let saved = spare_keyring::save(operator, Destination::Folder(to))?;
        let (id, destroyed, to) = (saved.id, saved.destroyed, to.display());
        return Ok(format!(
            "saved the keyring {id:016x} in {to}; erased tenants and persons: {destroyed}\n"
        ));
    }
    let mut output = std::io::stdout().lock();
    if output.is_terminal() {
        return Err(OperationError::rejected("the keyring is no text; redirect it to a file"));
    }
    spare_keyring::save(operator, Destination::Stream(&mut output)).map(|_| String::new())
}

fn read_spare(from: &Path, service: &str) -> std::io::Result<Vec<u8>> {
    if from == Path::new("-") {
        let mut bytes = Vec::new();
        return std::io::stdin().read_to_end(&mut bytes).map(|_| bytes);
    }
    std::fs::read(if from.is_dir() { from.join(format!("{service}.keyring")) } else { from.into() })
}

fn describe_setup(context: &Context<'_>, settings: &Settings) -> String {
    let Settings { keyring, master_key, .. } = settings;
    let activate = format!("`{} keyring activate`", command_name(&*context.service));
    format!(
        "the keyring is in {keyring}\n\
         Keep its master key, and a spare copy from `keyring save`. Without them, all personal values \
         are lost.\n\
         A single node: start or restart it, which activates the keyring.\n\
         A cluster: copy the folder beside the data directory of each node, as DIR-keys, before \
         its first start. If the cluster runs already, restart each node and run {activate}.\n\
         A command with another data directory needs these variables:\n  \
         ONEBOX_KEYRING={keyring} ONEBOX_MASTER_KEY={master_key}\n"
    )
}

fn verify(path: &str, key: &str) -> Result<String, String> {
    let text =
        onebox_input::text::read(path).map_err(|error| format!("cannot read {path}: {error}"))?;
    match erasure::is_authentic(&text, key) {
        true => Ok("the signature is valid\n".to_owned()),
        false => Err(format!("{path} was changed, or was not signed with this key")),
    }
}
