//! `messages`: shows and repairs the outboxes of a tenant, and its positions in followed services.

use std::process::ExitCode;

use onebox_admin::{
    Empty, ListMessages, MessageStatus, Operation, Outbox, ResetOutbox, RetryOutbox, RetrySource,
    ReturnMessages, Seek, SeekSource, Skip, SkipMessages, Source,
};

use onebox_service::Address;

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, print, with_details};

const DESTINATION: &str = "SERVICE or SERVICE/TENANT, as listed";

/// Lists and repairs waiting messages and followed services
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    target: TenantTarget,
    #[command(flatten)]
    form: Form,
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Gives up the waiting or refused messages up to a number
    Skip {
        #[arg(help = DESTINATION)]
        destination: String,
        /// The number of the last message to skip
        number: u64,
    },
    /// Refuses waiting messages without their destination, which is missing or gone
    Return {
        #[arg(help = DESTINATION, required_unless_present = "missing")]
        destination: Option<String>,
        /// The number of the last message to return
        #[arg(required_unless_present = "missing")]
        number: Option<u64>,
        /// Returns all messages to tenants that do not exist
        #[arg(long, conflicts_with = "destination")]
        missing: bool,
    },
    /// Continues a parked delivery, or sends the first 256 refused messages again
    Retry {
        #[arg(help = DESTINATION)]
        destination: String,
        /// The name is that of a followed service
        #[arg(long)]
        source: bool,
    },
    /// Continues after a restore; the waiting messages may execute a second time
    Reset {
        #[arg(help = DESTINATION)]
        destination: String,
    },
    /// Continues to follow a service after another position
    Seek {
        /// The followed service
        service: String,
        /// beginning, or the id of one of its events
        position: String,
    },
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let api = &AdminApi::new(context, &arguments.target)?;
    let status = match &arguments.action {
        None => api.call(ListMessages, &Empty {}),
        Some(Action::Skip { destination, number }) => {
            refuse(api, SkipMessages, destination, *number)
        }
        Some(Action::Return { destination: Some(destination), number: Some(number), .. }) => {
            refuse(api, ReturnMessages, destination, *number)
        }
        Some(Action::Return { .. }) if arguments.form.json => {
            Err("`messages return --missing` prints no JSON; remove --json".to_owned())
        }
        Some(Action::Return { .. }) => return return_missing(api),
        Some(Action::Retry { destination, source: true }) => {
            api.call_for(destination, RetrySource, &Empty {})
        }
        Some(Action::Retry { destination, .. }) => {
            api.call_for(destination, RetryOutbox, &Empty {})
        }
        Some(Action::Reset { destination }) => api.call_for(destination, ResetOutbox, &Empty {}),
        Some(Action::Seek { service, position }) => {
            api.call_for(service, SeekSource, &Seek { to: position.clone() })
        }
    }?;
    arguments.form.print(&status, || describe(&status)).map(|()| ExitCode::SUCCESS)
}

/// Skips or returns messages. One request returns only some of them.
fn refuse<O>(api: &AdminApi, operation: O, name: &str, through: u64) -> Result<O::Response, String>
where
    O: Operation<Request = Skip, Response = MessageStatus>,
{
    let is_returning = |row: &Outbox| {
        O::NAME == ReturnMessages::NAME
            || row.is_tenant_missing
            || Address::parse(&row.to).is_of_refused()
    };
    loop {
        let status = api.call_for(name, operation, &Skip { through })?;
        if status.outboxes.first().is_none_or(|row| !is_returning(row) || row.delivered >= through)
        {
            return Ok(status);
        }
    }
}

/// Returns all messages to tenants that do not exist. Prints each outbox when it is done.
fn return_missing(api: &AdminApi) -> Result<ExitCode, String> {
    let (all, mut total) = (api.call(ListMessages, &Empty {})?.outboxes, 0);
    for Outbox { to, delivered, waiting, .. } in all.iter().filter(|row| row.is_tenant_missing) {
        refuse(api, ReturnMessages, to, delivered + waiting)?;
        print(&format!("to {to}: {waiting} returned\n"))?;
        total += waiting;
    }
    print(&format!("returned messages: {total}\n")).map(|()| ExitCode::SUCCESS)
}

fn describe(status: &MessageStatus) -> String {
    let outboxes =
        status.outboxes.iter().map(|Outbox { to, delivered, waiting, error, .. }| {
            (format!("to {to}: {delivered} delivered, {waiting} waiting"), error)
        });
    let sources = status.sources.iter().map(|Source { service, position, error }| {
        let position = if position.is_empty() { "the beginning" } else { position };
        (format!("from {service}: at {position}"), error)
    });
    let all = outboxes.chain(sources);
    let output: String =
        all.map(|(it, error)| with_details(it, &[("error", error.clone())])).collect();
    if output.is_empty() { "none\n".to_owned() } else { output }
}
