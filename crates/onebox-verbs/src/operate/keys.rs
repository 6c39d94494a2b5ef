//! `keys`: creates, lists and revokes API keys.

use std::process::ExitCode;

use onebox_admin::{ApiKey, ApiKeyId, CreateApiKey, Empty, ListApiKeys, NewApiKey, RevokeApiKey};

use crate::context::Context;
use crate::target::Target;
use crate::terminal::{Form, print, table};
use crate::values;

/// Creates, lists and revokes the API keys of clients
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: Target,
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Creates an API key and prints it; it cannot be printed again
    Create {
        /// Name of the caller, which the log contains
        name: String,
        /// Tenant that the key is valid for, or * for all [default: all, for the role admin or while there is only one]
        #[arg(long, value_delimiter = ',', value_parser = values::item())]
        tenant: Vec<String>,
        /// Role of the caller; `admin` for all tenants may copy, erase and change everything
        #[arg(long, value_delimiter = ',', value_parser = values::item())]
        role: Vec<String>,
        /// Days until the key expires [default: never]
        #[arg(long, value_name = "N", value_parser = values::days)]
        days: Option<u32>,
    },
    /// Lists the API keys
    List(Form),
    /// Revokes an API key
    Revoke {
        /// Id, as `list` prints it
        id: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let operator = arguments.target.operator(context, "")?;
    match &arguments.action {
        Action::Create { name, tenant, role, days } => {
            let new = NewApiKey {
                name: name.clone(),
                tenants: tenant.clone(),
                roles: role.clone(),
                days: *days,
            };
            print(&format!("{}\n", operator.call(CreateApiKey, new)?.token))?;
        }
        Action::List(form) => {
            let list = operator.call(ListApiKeys, Empty {})?;
            form.print(&list, || to_text(&list.keys))?;
        }
        Action::Revoke { id } => {
            operator.call(RevokeApiKey, ApiKeyId { id: id.clone() })?;
            print("revoked\n")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn to_text(keys: &[ApiKey]) -> String {
    let day = |time: &Option<String>| {
        time.as_deref().and_then(|time| time.split('T').next()).unwrap_or("never").to_owned()
    };
    let all = |names: &[String], none: &str| match names {
        [] => none.to_owned(),
        names => names.join(","),
    };
    let rows = keys.iter().map(|key| {
        let (tenants, roles) = (all(&key.tenants, "all"), all(&key.roles, "none"));
        [
            key.id.clone(),
            key.name.clone(),
            tenants,
            roles,
            day(&key.created_at),
            day(&key.expires_at),
        ]
    });
    table(["id", "name", "tenants", "roles", "created", "expires"], rows)
}
