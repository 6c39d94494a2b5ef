//! Takes the view that a query reads. Unless the query accepts stale rows, the view contains every
//! write that was acknowledged before the query began, also on a follower.

use std::sync::Arc;
use std::time::Duration;

use onebox_service::attempt::Command;
use onebox_service::delivery::{DeliveryCommand, Operation};
use onebox_service::{Code, Outcome, Refusal, TenantId};
use onebox_store::state::View;
use prost::Message;
use tokio::time::{Instant, sleep};

use super::options::Options;
use crate::admin_api::unreadable;
use crate::partition::handle::published::view_of;
use crate::partition::handle::{Completed, PartitionHandle};
use crate::partition::residences;
use crate::partitions::tenant_search::find_tenant;
use crate::partitions::{Partitions, redirects};

/// The wait for the leader, and for the local replica to apply the leader's entries.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(5);
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(1);

pub(in crate::admin_api) struct Frozen {
    /// The name of the tenant.
    pub(in crate::admin_api) name: String,
    pub(in crate::admin_api) handle: Arc<PartitionHandle>,
    pub(in crate::admin_api) view: View,
}

impl Frozen {
    pub(super) async fn of(partitions: &Partitions, options: &Options) -> Outcome<Frozen> {
        let name = &options.tenant;
        if options.is_stale {
            let (handle, _) = find_tenant(partitions, name).await?;
            return Ok(Frozen { name: name.clone(), view: view_of(&handle)?, handle });
        }
        Frozen::latest(partitions, name).await
    }

    /// Waits until the local replica has all acknowledged writes of a tenant.
    pub(in crate::admin_api) async fn latest(
        partitions: &Partitions,
        name: &str,
    ) -> Outcome<Frozen> {
        let current = |handle, time_left| Frozen::current(handle, name, time_left);
        redirects::follow(partitions, name, CATCH_UP_TIME_MAX, current).await
    }

    async fn current(
        handle: Arc<PartitionHandle>,
        name: &str,
        time_left: Duration,
    ) -> Outcome<Frozen> {
        let until = Instant::now() + time_left;
        // This command only reads. Its response has the position of the leader's newest write.
        let body = DeliveryCommand::new("", Operation::List(())).encode_to_vec();
        let completed = handle.call(Command::Delivery { tenant: name.to_owned(), body }, time_left);
        let Completed { outcome, at, .. } =
            completed.await.expect("the client completes every call");
        outcome.map_err(|refusal| match refusal.code {
            _ if refusal.tenant_partition().is_some() => refusal,
            Code::Unknown | Code::DeadlineExceeded => outdated("no leader responds"),
            Code::Unavailable | Code::ResourceExhausted => outdated(&refusal.message),
            _ => refusal,
        })?;
        while Instant::now() < until {
            if let Some(view) = Some(view_of(&handle)?).filter(|view| view.position().index >= at) {
                return Ok(Frozen { name: name.to_owned(), handle, view });
            }
            sleep(CATCH_UP_INTERVAL).await;
        }
        Err(outdated("it lags behind the leader"))
    }

    /// Returns the id of the tenant. Fails if the view has only a part of the tenant's rows, because
    /// a move has just ended. This reads the disk.
    pub(in crate::admin_api) fn tenant(&self) -> Outcome<TenantId> {
        self.handle.check_not_erased(&self.name)?;
        onebox_replica::tenant(&self.view, &self.name)
            .map_err(unreadable)?
            .ok_or_else(residences::lagging)
    }
}

fn outdated(reason: &str) -> Refusal {
    let message = format!(
        "this node may lack recent writes ({reason}); retry, or accept its rows with the option stale"
    );
    Refusal::platform(Code::Unavailable, message)
}
