//! Sends the commands of a [fill](onebox_service::migration::fill) to all partitions.
//!
//! Invariant: partition 0 is the first to promise a switch, and the last to take that back. Meanwhile it
//! refuses a cancellation.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::migrations::{FillState, Listing, MigrationCommand, Verb};
use onebox_service::function::registry::Registry;
use onebox_service::migration::fill::{Fill, SwitchOrder};
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::{Code, Outcome, Refusal};
use onebox_store::state::View;
use tokio::time::Instant;

use super::Partitions;
use super::leader_commands::send;
use super::pushes::{self, FUNCTION_COMMAND_TIME_MAX};
use crate::partition::handle::PartitionHandle;

/// The commands for the fill of one module.
pub(crate) struct Fills<'p> {
    pub(crate) partitions: &'p Partitions,
    pub(crate) module: Vec<u8>,
    pub(crate) is_rollback: bool,
}

/// Returns the running fill of a view. The replica reports a fault of its disk by itself.
pub(crate) fn running(view: &View) -> Option<Fill> {
    PartitionProgress::read(view).ok()?.running_fill().cloned()
}

/// Returns false if a repetition of the command may succeed.
pub(crate) fn is_lasting(refusal: &Refusal) -> bool {
    use Code::{Aborted, DeadlineExceeded, ResourceExhausted, Unavailable};
    !matches!(refusal.code, Aborted | DeadlineExceeded | ResourceExhausted | Unavailable)
}

/// Ends the deployment of a Rust build, if all partitions allow that. Partition 0 is the last, so that
/// its next leader continues.
pub(crate) async fn end_deployment(partitions: &Partitions, next: u64) -> Outcome<()> {
    let deadline = || Instant::now() + FUNCTION_COMMAND_TIME_MAX;
    for handle in partitions.all() {
        let without_tenants = MigrationCommand { tenant: u64::MAX, ..Verb::List.into() };
        let listing: Listing =
            send(handle, PartitionCommand::Migrate(without_tenants), deadline()).await?;
        if !listing.may_end_deployment(next) {
            return Ok(());
        }
    }
    for handle in partitions.all().skip(1).chain([partitions.first()]) {
        let finish = MigrationCommand::of_deployment(Verb::Finish, next, false);
        let () = send(handle, PartitionCommand::Migrate(finish), deadline()).await?;
    }
    Ok(())
}

impl Fills<'_> {
    /// Returns the state of the whole fill, or `None` if it has ended. Begins it in the partitions that
    /// lack it.
    pub(crate) async fn state(&self, trusts_replay: bool) -> Outcome<Option<FillState>> {
        let (mut worst, mut missing) = (FillState::Ready, Vec::new());
        for handle in self.partitions.all().skip(1) {
            match self.state_of(handle).await? {
                Some(state) => worst = worst.max(state),
                None => missing.push(handle),
            }
        }
        // A cancellation reaches partition 0 first, so it has not ended the missing fills.
        let Some(first) = self.state_of(self.partitions.first()).await? else { return Ok(None) };
        for handle in missing {
            // An added partition first copies the modules of partition 0.
            if pushes::command(handle, Default::default()).await?.serving_module().is_none() {
                return Ok(Some(worst.max(FillState::Working)));
            }
            let registry = pushes::command(self.partitions.first(), Default::default()).await?;
            let base = registry.serving_module().map(|it| it.hash.clone()).unwrap_or_default();
            self.send(handle, MigrationCommand { base, trusts_replay, ..Verb::Start.into() })
                .await?;
            // A partition that has switched already needs no fill.
            worst = worst.max(self.state_of(handle).await?.unwrap_or(FillState::Ready));
        }
        Ok(Some(worst.max(first)))
    }

    /// Lets all partitions refuse the requests that would fail the fill, and then performs the switch.
    pub(crate) async fn switch(&self, switch: impl Future<Output = Outcome<()>>) -> Outcome<()> {
        let result = async {
            for handle in self.partitions.all() {
                self.send(handle, Verb::Switch.into()).await?;
            }
            switch.await
        };
        let result = result.await;
        if result.as_ref().is_err_and(is_lasting) {
            self.withdraw(None).await?;
        }
        result
    }

    /// Undoes the first part of a switch, unless a partition has switched. `order` replaces that of the
    /// fill.
    pub(crate) async fn withdraw(&self, order: Option<SwitchOrder>) -> Outcome<()> {
        let has_switched =
            |it: &Registry| it.serving_module().is_some_and(|serving| serving.hash == self.module);
        if pushes::registries(self.partitions).await?.iter().any(has_switched) {
            return Ok(());
        }
        for handle in self.partitions.all().skip(1) {
            self.send(handle, Verb::Back.into()).await?;
        }
        self.send(self.partitions.first(), MigrationCommand { order, ..Verb::Back.into() }).await
    }

    /// Cancels the fill that a partition had before this call, unless partition 0 has it, too. A fill
    /// begins in partition 0 and switches there last, so nothing would end such a fill.
    pub(crate) async fn cancel_if_unrecorded(&self, handle: &PartitionHandle) -> Outcome<()> {
        let first = pushes::command(self.partitions.first(), Default::default()).await?;
        if first.filling == self.module {
            return Ok(());
        }
        self.send(handle, Verb::Cancel.into()).await
    }

    async fn state_of(&self, handle: &PartitionHandle) -> Outcome<Option<FillState>> {
        let (mut worst, mut tenant) = (FillState::Ready, 0);
        loop {
            let list = PartitionCommand::Migrate(MigrationCommand { tenant, ..Verb::List.into() });
            let page: Listing =
                send(handle, list, Instant::now() + FUNCTION_COMMAND_TIME_MAX).await?;
            let is_own = page.partition.fill.as_ref().is_some_and(|it| it.module == self.module);
            let Some(state) = page.fill_state().filter(|_| is_own) else { return Ok(None) };
            (worst, tenant) = (worst.max(state), page.next);
            if tenant == 0 {
                return Ok(Some(worst));
            }
        }
    }

    async fn send(&self, to: &PartitionHandle, command: MigrationCommand) -> Outcome<()> {
        let (module, is_rollback) = (self.module.clone(), self.is_rollback);
        let command = MigrationCommand { module, is_rollback, ..command };
        send(to, PartitionCommand::Migrate(command), Instant::now() + FUNCTION_COMMAND_TIME_MAX)
            .await
    }
}
