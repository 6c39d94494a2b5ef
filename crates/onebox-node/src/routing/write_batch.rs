//! Sends a batch of writes from a stream to the partitions of their tenants.
//!
//! Invariant: each function starts its calls before it returns a future, so that consecutive
//! batches reach a partition in order. Only the calls for a partition that is down start later.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_gateway::{BatchAnswer, Call, Pending};
use onebox_service::attempt::Command;
use tokio::task::JoinSet;

use crate::partition::handle::PartitionHandle;
use crate::partitions::redirects::{Redirects, make_temporary};
use crate::partitions::{Partitions, detour};
use crate::routing::running_calls::RunningCalls;

/// See [`onebox_gateway::Backend::write_batch`].
pub(super) fn send(partitions: &Arc<Partitions>, calls: Vec<Call>) -> Pending<Vec<BatchAnswer>> {
    if partitions.count() == 1 {
        // Copies of the calls would slow down all streams.
        let answers = send_to(partitions.first(), calls);
        return Box::pin(async move {
            let mut answers = answers.await;
            answers.iter_mut().for_each(|answer| make_temporary(&mut answer.outcome));
            answers
        });
    }
    let (answers, partitions) = (route(partitions, calls.clone()), Arc::clone(partitions));
    let mut redirects = Redirects::within(calls.first().map(|it| it.deadline).unwrap_or_default());
    Box::pin(async move {
        let mut answers = answers.await;
        let mut open: Vec<_> = answers.iter_mut().zip(calls).collect();
        loop {
            open.retain_mut(|(answer, call)| {
                redirects.next(&partitions, &call.tenant, &mut answer.outcome).is_some()
            });
            if open.is_empty() {
                return answers;
            }
            redirects.wait().await;
            let deadline = redirects.time_left();
            let calls = open.iter().map(|(_, call)| Call { deadline, ..call.clone() }).collect();
            let repeated = route(&partitions, calls).await;
            open.iter_mut().zip(repeated).for_each(|((refused, _), answer)| **refused = answer);
        }
    })
}

/// Like [`distribute`], with detours around the partitions that are down.
fn route(partitions: &Arc<Partitions>, calls: Vec<Call>) -> Pending<Vec<BatchAnswer>> {
    distribute(partitions, calls, |handle, calls| {
        match handle.is_down() && calls.iter().any(|it| detour::is_needed(&it.tenant, handle)) {
            true => send_after_detours(Arc::clone(partitions), Arc::clone(handle), calls),
            false => send_to(handle, calls),
        }
    })
}

fn send_after_detours(
    partitions: Arc<Partitions>,
    down: Arc<PartitionHandle>,
    mut calls: Vec<Call>,
) -> Pending<Vec<BatchAnswer>> {
    let deadline = Redirects::within(calls[0].deadline);
    let tenants = BTreeSet::from_iter(calls.iter().map(|call| call.tenant.clone()));
    let mut detours = JoinSet::new();
    for tenant in tenants {
        let (partitions, down) = (Arc::clone(&partitions), Arc::clone(&down));
        let time_left = deadline.time_left();
        detours.spawn(async move { partitions.detour(&tenant, down, time_left).await });
    }
    Box::pin(async move {
        // Each detour caches its result.
        while detours.join_next().await.is_some() {}
        let time_left = deadline.time_left();
        calls.iter_mut().for_each(|call| call.deadline = time_left);
        let answers = distribute(&partitions, calls, send_to);
        answers.await
    })
}

/// Sends one batch to each partition. Returns the answers in the order of the calls.
fn distribute(
    partitions: &Partitions,
    calls: Vec<Call>,
    start: impl Fn(&Arc<PartitionHandle>, Vec<Call>) -> Pending<Vec<BatchAnswer>>,
) -> Pending<Vec<BatchAnswer>> {
    let mut batches = Vec::<Vec<Call>>::new();
    let mut order = Vec::with_capacity(calls.len());
    for call in calls {
        let partition = partitions.of_tenant(&call.tenant).partition as usize;
        order.push(partition);
        batches.resize_with(batches.len().max(partition + 1), Vec::new);
        batches[partition].push(call);
    }
    let pending: Vec<_> =
        partitions.all().zip(batches).map(|(handle, calls)| start(handle, calls)).collect();
    Box::pin(async move {
        let mut answers = Vec::new();
        for batch in pending {
            answers.push(batch.await.into_iter());
        }
        order.into_iter().filter_map(|partition| answers[partition].next()).collect()
    })
}

fn send_to(handle: &Arc<PartitionHandle>, calls: Vec<Call>) -> Pending<Vec<BatchAnswer>> {
    let Some(first) = calls.first() else { return Box::pin(std::future::ready(Vec::new())) };
    if let Err(refusal) = handle.check_build() {
        let position = Arc::from(handle.position());
        let refused = |_| BatchAnswer {
            request_id: String::new(),
            position: Arc::clone(&position),
            outcome: Err(refusal.clone()),
            repeated: false,
        };
        return Box::pin(std::future::ready(calls.iter().map(refused).collect()));
    }
    let (mut running, timeout) = (RunningCalls::begin(handle, &calls), first.deadline);
    let commands = calls.into_iter().map(|Call { tenant, method, body, key, caller, .. }| {
        Command::Call { tenant, method, body: body.into(), key, caller }
    });
    let (receiver, handle) = (handle.call_batch(commands, timeout), Arc::clone(handle));
    Box::pin(async move {
        let completed = receiver.await.expect("the client completes every call");
        running.finish(&completed);
        let owners = running.calls().map(|(owner, _)| owner);
        handle.answer_batch(owners, completed)
    })
}
