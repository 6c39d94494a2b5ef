//! `keys`: creates, lists and revokes API keys.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use onebox_node::admin::{self, ApiKey, NewApiKey};
use onebox_service::Timestamp;

use crate::cli::context::Context;
use crate::cli::target::Target;
use crate::cli::terminal::print;

const DAY: Duration = Duration::from_secs(24 * 3600);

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
        /// Tenant that the key is valid for [default: all]
        #[arg(long)]
        tenant: Vec<String>,
        /// Role of the caller; `admin` may create tenants
        #[arg(long)]
        role: Vec<String>,
        /// Days until the key expires [default: never]
        #[arg(long, value_name = "N")]
        days: Option<u32>,
    },
    /// Lists the API keys
    List,
    /// Revokes an API key
    Revoke {
        /// Id, as `list` prints it
        id: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (schema, settings) = (context.schema(), context.settings()?);
    let at = arguments.target.admin_address(context)?;
    match &arguments.action {
        Action::Create { name, tenant, role, days } => {
            let new = NewApiKey {
                name: name.clone(),
                tenants: tenant.clone(),
                roles: role.clone(),
                lifetime: days.map(|days| days * DAY),
            };
            print(&format!("{}\n", admin::create_api_key(schema, settings, &at, new)?))?;
        }
        Action::List => print(&table(&admin::api_keys(schema, settings, &at)?))?,
        Action::Revoke { id } => {
            admin::revoke_api_key(schema, settings, &at, id)?;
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
