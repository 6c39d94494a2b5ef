//! Feeds the earlier events to the fills of the partitions that this node leads.
//!
//! It reads other partitions only for the tenants that have moved, so most reads are local.

use std::thread;
use std::time::{Duration, Instant};

use onebox_node::admin::Address;
use onebox_node::{Replayer, Settings};
use onebox_service::Schema;

use super::{MigrationClient, MigrationCommand, ReplayError, Verb};

/// The longest replay between two listings.
const ROUND_TIME_MAX: Duration = Duration::from_secs(5);
/// The shortest time between two listings. Each round can take twice as long as the previous one.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The replay that a node runs.
pub struct LeaderReplay;

impl Replayer for LeaderReplay {
    fn replay(
        &self,
        (schema, settings, at): (&'static Schema, &Settings, &Address),
        own: &dyn Fn() -> Vec<u32>,
    ) {
        let client =
            MigrationClient::connect(schema, settings, at).map_err(ReplayError::Interrupted);
        let ended = client.and_then(|mut client| {
            let (mut before, mut round) = (Vec::new(), POLL_INTERVAL);
            loop {
                let (began, own) = (Instant::now(), own());
                // A new client learns of an added partition.
                if own.last().is_none_or(|last| *last >= client.partitions) {
                    return Ok(());
                }
                // A push reaches the partitions one by one, and a running replay would let them wait.
                if own.iter().any(|it| !before.contains(it)) {
                    (client.replay, round) = (None, POLL_INTERVAL);
                }
                client.replay_round(&own, round)?;
                (before, round) = (own, ROUND_TIME_MAX.min(2 * round));
                thread::sleep(POLL_INTERVAL.saturating_sub(began.elapsed()));
            }
        });
        if let Err(error) = ended {
            tracing::info!(%error, "the replay of a push is interrupted, and begins again");
        }
    }
}

impl MigrationClient {
    fn replay_round(&mut self, own: &[u32], time: Duration) -> Result<(), ReplayError> {
        let mut listings = self.list().map_err(ReplayError::Interrupted)?;
        for (partition, listing) in (0..).zip(&mut listings) {
            // The feeder needs the names of the others, because they are former ids of moved tenants.
            let takes_events = listing.partition.running_fill().is_some() && !listing.is_disk_low;
            if !own.contains(&partition) || !takes_events {
                listing.tenants.iter_mut().for_each(|tenant| tenant.progress = None);
            }
        }
        let error = match self.replay(&listings, Instant::now() + time) {
            interrupted @ (Ok(()) | Err(ReplayError::Interrupted(_))) => return interrupted,
            Err(lasting) => lasting,
        };
        let problem = format!("the replay cannot continue: {error}");
        let sent = own.iter().try_for_each(|partition| {
            let mut tenants = listings[*partition as usize].tenants.iter();
            let failed = tenants.find(|it| match &error {
                ReplayError::MissingEvents(name) => it.name == *name && it.progress.is_some(),
                ReplayError::Interrupted(_)
                | ReplayError::Unreadable(_)
                | ReplayError::MissingEntry(..) => true,
            });
            let Some(tenant) = failed.map(|it| it.id) else { return Ok(()) };
            let stop = MigrationCommand { problem: problem.clone(), tenant, ..Verb::Replay.into() };
            self.send(*partition, stop).map(drop)
        });
        sent.map_err(ReplayError::Interrupted)
    }
}
