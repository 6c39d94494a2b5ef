//! Decides when a node stops, and stops its partitions and its connections in order.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use onebox_replica::{Input, StopReason};
use tokio::sync::mpsc;

use crate::exit::Exit;
use crate::partition::handle::PartitionHandle;
use crate::partition::threads::PartitionReport;
use crate::partition::turn_scheduler::TurnScheduler;
use crate::partitions::Partitions;

/// A restart installs the fetched snapshots of all partitions. A partition with a complete snapshot
/// waits for at most this many heartbeat intervals until the other partitions have theirs. The
/// leader keeps the log entries after a snapshot for an even longer time, so the complete snapshot
/// stays usable.
pub(super) const SNAPSHOT_WAIT_HEARTBEATS: u32 = 400;
/// The interval between two checks of partitions that fetch a snapshot.
const SNAPSHOT_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Completes when the process receives a signal to stop, or when the node receives an admin command
/// to stop.
pub(super) async fn stop_signal_or_command(
    signal: impl Future<Output = ()>,
    handle: Arc<PartitionHandle>,
) {
    tokio::select! {
        () = signal => {}
        () = handle.stop_requested() => tracing::info!("an admin command stops this node"),
    }
}

/// Serves until the node should stop. Then transfers leadership to other nodes, if there are any,
/// and shuts down. Returns the partition that caused the shutdown, and the result.
pub(super) async fn run(
    (close, serving): (tokio::sync::oneshot::Sender<()>, tokio::task::JoinHandle<()>),
    stop: impl Future<Output = ()> + Send + 'static,
    partitions: &Partitions,
    schedulers: Vec<Arc<TurnScheduler>>,
    events: &mut mpsc::UnboundedReceiver<(u32, PartitionReport)>,
    (drain_timeout, snapshot_timeout): (Duration, Duration),
) -> (u32, Exit) {
    let mut stop = std::pin::pin!(stop);
    let event = tokio::select! {
        () = &mut stop => None,
        event = events.recv() => Some(event),
    };
    let mut waiting_for_restart = Vec::new();
    let should_restart = match event {
        None => false,
        Some(Some((partition, PartitionReport::Stopped(StopReason::SnapshotReceived)))) => {
            waiting_for_restart.push(partition);
            let others =
                wait_for_snapshots(&mut waiting_for_restart, events, snapshot_timeout, || {
                    partitions.fetching_snapshots()
                });
            tokio::select! {
                () = &mut stop => false,
                others = others => match others {
                    Ok(()) => true,
                    Err(end) => return stop_immediately(close, serving, end).await,
                },
            }
        }
        Some(event) => {
            let end = event.map_or((0, Exit::StoppedUnflushed), |(partition, event)| {
                (partition, exit_of(event))
            });
            return stop_immediately(close, serving, end).await;
        }
    };
    partitions.set_stopping("stopping");
    let until = tokio::time::Instant::now() + drain_timeout;
    let finish_requests = async {
        drop(close);
        let _ = tokio::time::timeout_at(until, serving).await;
    };
    let (partition, exit) = if partitions.have_other_voters() {
        tracing::info!("stopping: transferring leadership; new requests go to the next leader");
        let end = drain(schedulers, &mut waiting_for_restart, events, drain_timeout).await;
        finish_requests.await;
        end
    } else {
        tracing::info!("stopping: finishing the current requests");
        finish_requests.await;
        drain(schedulers, &mut waiting_for_restart, events, drain_timeout).await
    };
    let should_restart = should_restart
        && tokio::select! {
            biased;
            // The node was asked to stop during the drain.
            () = stop => false,
            () = std::future::ready(()) => true,
        };
    match exit {
        Exit::Stopped | Exit::StoppedUnflushed if should_restart => (partition, Exit::Restart),
        // The next start installs the snapshot.
        Exit::Stopped if !waiting_for_restart.is_empty() => (partition, Exit::StoppedUnflushed),
        exit => (partition, exit),
    }
}

/// Closes the connections after a failure. The current requests cannot finish.
async fn stop_immediately(
    close: tokio::sync::oneshot::Sender<()>,
    serving: tokio::task::JoinHandle<()>,
    end: (u32, Exit),
) -> (u32, Exit) {
    drop(close);
    let _ = tokio::time::timeout(Duration::from_secs(1), serving).await;
    end
}

/// Waits until all partitions that fetch a snapshot have received it, so that one restart installs
/// all snapshots. Adds these partitions to `fetched`.
///
/// # Errors
/// Another partition failed. Contains that partition and the result.
async fn wait_for_snapshots(
    fetched: &mut Vec<u32>,
    events: &mut mpsc::UnboundedReceiver<(u32, PartitionReport)>,
    timeout: Duration,
    fetching: impl Fn() -> Vec<u32>,
) -> Result<(), (u32, Exit)> {
    let until = tokio::time::Instant::now() + timeout;
    while tokio::time::Instant::now() < until
        && fetching().iter().any(|partition| !fetched.contains(partition))
    {
        match tokio::time::timeout(SNAPSHOT_CHECK_INTERVAL, events.recv()).await {
            Ok(Some((partition, PartitionReport::Stopped(StopReason::SnapshotReceived)))) => {
                fetched.push(partition)
            }
            Ok(Some((partition, event))) => return Err((partition, exit_of(event))),
            Ok(None) => return Err((0, Exit::StoppedUnflushed)),
            Err(_) => {}
        }
    }
    Ok(())
}

/// Drains all partitions except those that wait for a restart: transfers leadership, finishes the
/// accepted requests and flushes.
async fn drain(
    schedulers: Vec<Arc<TurnScheduler>>,
    waiting_for_restart: &mut Vec<u32>,
    events: &mut mpsc::UnboundedReceiver<(u32, PartitionReport)>,
    timeout: Duration,
) -> (u32, Exit) {
    let partitions = schedulers.len();
    let drained = tokio::time::timeout(timeout, async {
        // This fails only for a stopped partition, which has reported the reason.
        for scheduler in &schedulers {
            let _ = scheduler.submit_internal(Input::Drain);
        }
        let mut drained = 0;
        while drained + waiting_for_restart.len() < partitions {
            let (partition, event) = events.recv().await?;
            match event {
                PartitionReport::Drained => drained += 1,
                PartitionReport::Stopped(StopReason::SnapshotReceived | StopReason::Reopen) => {
                    waiting_for_restart.push(partition)
                }
                event @ (PartitionReport::Stopped(_)
                | PartitionReport::EndlessRequest
                | PartitionReport::Panicked { .. }) => {
                    return Some((partition, exit_of(event)));
                }
            }
        }
        Some((0, Exit::Stopped))
    });
    drained.await.ok().flatten().unwrap_or((0, Exit::StoppedUnflushed))
}

fn exit_of(event: PartitionReport) -> Exit {
    match event {
        PartitionReport::Stopped(StopReason::SnapshotReceived | StopReason::Reopen) => {
            Exit::Restart
        }
        PartitionReport::Stopped(stop) => Exit::Failed(stop),
        PartitionReport::EndlessRequest => Exit::EndlessRequest,
        PartitionReport::Panicked { thread } => Exit::Panicked { thread },
        PartitionReport::Drained => Exit::Stopped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FETCHED: PartitionReport = PartitionReport::Stopped(StopReason::SnapshotReceived);

    /// Waits for the snapshots after partition 0 has received its own. The other partitions report
    /// the events in `later`.
    fn wait(later: Vec<(u32, PartitionReport)>) -> (Vec<u32>, Result<(), (u32, Exit)>) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime should start");
        let (sender, mut events) = mpsc::unbounded_channel();
        let fetching: Vec<u32> =
            std::iter::once(0).chain(later.iter().map(|(partition, _)| *partition)).collect();
        later.into_iter().for_each(|event| sender.send(event).expect("the receiver exists"));
        let mut fetched = vec![0];
        let result = runtime.block_on(wait_for_snapshots(
            &mut fetched,
            &mut events,
            Duration::from_secs(600),
            || fetching.clone(),
        ));
        (fetched, result)
    }

    #[test]
    fn one_restart_installs_the_snapshots_of_all_partitions() {
        let (all, result) = wait(vec![(2, FETCHED), (1, FETCHED)]);
        assert!(result.is_ok() && all == [0, 2, 1], "{all:?}");
        let (alone, result) = wait(Vec::new());
        assert!(result.is_ok() && alone == [0]);
    }

    #[test]
    fn the_failure_of_a_partition_ends_the_wait_for_snapshots() {
        let (_, result) = wait(vec![
            (2, FETCHED),
            (1, PartitionReport::Panicked { thread: "scheduler" }),
            (3, FETCHED),
        ]);
        assert!(matches!(result, Err((1, Exit::Panicked { thread: "scheduler" }))), "{result:?}");
    }
}
