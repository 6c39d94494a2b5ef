//! `tenant move`: starts, watches or cancels a move. The move does not depend on this process.

use std::time::{Duration, Instant};

use onebox_admin::{ChangeMove, GetMove, MoveChange, MoveChangeAction, MoveQuery, MoveStatus};

use crate::admin_api::AdminApi;
use crate::terminal::print;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Moves a tenant to another partition while it serves; without options, shows its move
#[derive(clap::Args)]
pub(super) struct Args {
    /// The tenant
    #[arg(value_name = "TENANT")]
    name: String,
    /// Starts the move unless it is running, and waits for its end
    #[arg(long, value_name = "N")]
    to_partition: Option<u32>,
    /// Cancels the move, unless the tenant has switched already
    #[arg(long, conflicts_with = "to_partition")]
    cancel: bool,
}

pub(super) fn run(api: &AdminApi, arguments: &Args) -> Result<(), String> {
    let name = &arguments.name;
    match arguments.to_partition {
        Some(to) => move_to(api, name, to),
        None if arguments.cancel => show(name, &change(api, name, None)?),
        None => show(name, &status_of(api, name)?),
    }
}

pub(super) fn status_of(api: &AdminApi, name: &str) -> Result<MoveStatus, String> {
    api.call(GetMove, &MoveQuery { tenant: name.into() })
}

/// Starts a move to a partition, or else cancels the move.
fn change(api: &AdminApi, name: &str, partition: Option<u32>) -> Result<MoveStatus, String> {
    let action = partition.map_or(MoveChangeAction::Cancel, |_| MoveChangeAction::Start);
    api.call(ChangeMove, &MoveChange { action, tenant: name.into(), partition })
}

fn show(name: &str, status: &MoveStatus) -> Result<(), String> {
    print(&format!("{}\n", describe(name, status)))
}

/// Starts a move unless it is running, and waits for its end.
pub(super) fn move_to(api: &AdminApi, name: &str, to: u32) -> Result<(), String> {
    let mut status = change(api, name, Some(to))?;
    let mut show_at = Instant::now();
    while status.moving_to == Some(to) {
        if Instant::now() >= show_at {
            show(name, &status)?;
            show_at = Instant::now() + PROGRESS_INTERVAL;
        }
        std::thread::sleep(POLL_INTERVAL);
        status = status_of(api, name).map_err(|error| format!("{error}; the move continues"))?;
    }
    if status.partition == to { show(name, &status) } else { Err(describe(name, &status)) }
}

fn describe(name: &str, status: &MoveStatus) -> String {
    let MoveStatus { partition: from, percent, rows, .. } = status;
    match (status.moving_to, &status.error[..]) {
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
