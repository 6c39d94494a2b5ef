//! Sums the progress of the fill of each partition, for the console.

use onebox_admin::{FillProgress, PartitionFill};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::migrations::{FillState, Listing, MigrationCommand, Verb};
use onebox_service::Outcome;
use onebox_service::migration::progress::Phase;
use tokio::time::Instant;

use crate::partition::handle::PartitionHandle;
use crate::partitions::Partitions;
use crate::partitions::leader_commands::send;
use crate::partitions::pushes::FUNCTION_COMMAND_TIME_MAX;

pub(super) async fn list(partitions: &Partitions) -> Outcome<FillProgress> {
    let mut fills = Vec::new();
    for handle in partitions.all() {
        // This page has no tenants, so a partition without a fill costs little.
        if page(handle, u64::MAX).await?.partition.running_fill().is_some() {
            fills.extend(describe(handle.partition, &whole_listing(handle).await?));
        }
    }
    Ok(FillProgress { partitions: fills })
}

async fn whole_listing(handle: &PartitionHandle) -> Outcome<Listing> {
    let mut listing = page(handle, 0).await?;
    while listing.next != 0 {
        let next = page(handle, listing.next).await?;
        listing.tenants.extend(next.tenants);
        listing.next = next.next;
    }
    Ok(listing)
}

async fn page(handle: &PartitionHandle, tenant: u64) -> Outcome<Listing> {
    let list = PartitionCommand::Migrate(MigrationCommand { tenant, ..Verb::List.into() });
    send(handle, list, Instant::now() + FUNCTION_COMMAND_TIME_MAX).await
}

fn describe(partition: u32, listing: &Listing) -> Option<PartitionFill> {
    let fill = listing.partition.running_fill()?;
    let state = match listing.fill_state()? {
        FillState::Failed => "failed",
        _ if fill.order.as_ref().is_some_and(|order| order.is_stopped) => "stopped",
        FillState::Working if listing.is_disk_low => "lacks space",
        FillState::Working => "filling",
        FillState::Ready => "ready",
    };
    let mut sum = PartitionFill {
        partition,
        version: fill.module().to_string(),
        state: state.to_owned(),
        ..PartitionFill::default()
    };
    // Each partition has an id for the tenant `default`, even if it lacks that tenant.
    for tenant in listing.tenants.iter().filter(|it| it.last_event > 0) {
        let Some(progress) = &tenant.progress else { continue };
        sum.tenants += 1;
        sum.ready_tenants += u32::from(progress.phase() == Phase::Ready);
        sum.read_rows += progress.converted;
        if fill.replays {
            let replayed = progress.events.last_event;
            sum.replayed_events += replayed;
            sum.events += if progress.phase() == Phase::Old { tenant.last_event } else { replayed };
        }
    }
    Some(sum)
}
