//! The workload of `depot simulate`. The simulated operator pushes and rolls back the modules.
//! A model checks that each committed request has the result of the module that was active for it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onebox::{Call, Method, MethodId, Random, Reader, Refusal, Service, Workload};

use crate::*;

/// Each module, and the capacity of its queue.
const MODULES: [(&[u8], u64); 3] = [
    (include_bytes!("../modules/blocks.wasm"), 0),
    (include_bytes!("../modules/queue.wasm"), 1_000_000),
    (include_bytes!("../modules/queue-small.wasm"), 8),
];

/// Random requests to a depot, and a model of its committed state.
#[derive(Debug, Clone, Default)]
pub struct DepotWorkload {
    /// The position in [`MODULES`] for each method that has a function.
    modules: BTreeMap<MethodId, usize>,
    blocks: BTreeSet<u64>,
    sealed: BTreeSet<u64>,
    /// The payload for each priority and job, in the order of the queue.
    jobs: BTreeMap<(Reverse<u32>, u64), u64>,
    is_paused: bool,
    /// The first response to GetBlock that no request has written.
    wrong_block: Option<String>,
}

impl Workload for DepotWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Depot)
    }

    fn modules(&self) -> Vec<&'static [u8]> {
        MODULES.map(|(code, _)| code).into()
    }

    fn set_module(&mut self, method: MethodId, module: Option<usize>) {
        self.modules.remove(&method);
        self.modules.extend(module.map(|module| (method, module)));
    }

    fn next_call(&mut self, _client: usize, random: &mut Random) -> Call {
        let id = random.below(12) << 44;
        match random.below(100) {
            0..10 => Call::read::<GetBlock>(&GetBlockRequest { id }),
            10..15 => Call::read::<CountJobs>(&CountJobsRequest {}),
            15..30 => {
                let length = random.choose(&[0, 1, 100, 5_000]);
                Call::maybe_write::<PutBlock>(&PutBlockRequest { id, data: block(id, length) })
            }
            30 => Call::maybe_write::<SealBlock>(&SealBlockRequest { id }),
            31..40 => Call::write::<PauseQueue>(&PauseQueueRequest { paused: random.one_in(8) }),
            40..75 => {
                let (priority, payload) = (random.below(4) as u32, random.below(u64::MAX));
                Call::write::<Enqueue>(&EnqueueRequest { priority, payload })
            }
            _ => Call::write::<Dequeue>(&DequeueRequest {}),
        }
    }

    fn completed(&mut self, call: &Call, result: Result<&[u8], &Refusal>) {
        if let (Some(GetBlockRequest { id }), Ok(response)) = (call.request::<GetBlock>(), result)
            && let Some(GetBlockResponse { data }) = call.response::<GetBlock>(response)
            && data != block(id, data.len())
        {
            self.wrong_block.get_or_insert(format!("block {id} has bytes that nobody wrote"));
        }
    }

    fn committed(&mut self, call: &Call, response: &[u8]) -> Result<(), String> {
        if let Some(request) = call.request::<PauseQueue>() {
            self.is_paused = request.paused;
            return Ok(());
        }
        let module = *self.modules.get(&call.method).ok_or("no module serves the method")?;
        require(!self.is_paused || module == 0, "the queue is read-only")?;
        if let (Some(request), Some(response)) =
            (call.request::<PutBlock>(), call.response::<PutBlock>(response))
        {
            require(!self.sealed.contains(&request.id), "the block is sealed")?;
            let existed = self.blocks.remove(&request.id);
            self.blocks.extend((!request.data.is_empty()).then_some(request.id));
            require(response.existed == existed, "the model differs in `existed`")
        } else if let Some(SealBlockRequest { id }) = call.request::<SealBlock>() {
            self.sealed.insert(id);
            require(self.blocks.contains(&id), "the block does not exist")
        } else if let (Some(request), Some(EnqueueResponse { job, length, capacity })) =
            (call.request::<Enqueue>(), call.response::<Enqueue>(response))
        {
            self.jobs.insert((Reverse(request.priority), job), request.payload);
            require(capacity == MODULES[module].1, "another module has executed the request")?;
            require(length == self.jobs.len() as u64 && length <= capacity, "the length is wrong")
        } else {
            assert_eq!(call.method, Dequeue::ID);
            let ((Reverse(priority), job), payload) =
                self.jobs.pop_first().ok_or("no job waits")?;
            let expected = DequeueResponse { job, priority, payload };
            require(call.response::<Dequeue>(response) == Some(expected), "another job is first")
        }
    }

    fn check_state(&self, _state: &Reader<'_>) -> Result<(), String> {
        self.wrong_block.clone().map_or(Ok(()), Err)
    }
}

/// Returns the content of a block. It depends on the length, so a mix of two writes is invalid.
fn block(id: u64, length: usize) -> Vec<u8> {
    (0..length).map(|position| ((id >> 44) as usize + length + position) as u8 | 1).collect()
}

fn require(condition: bool, violation: &str) -> Result<(), String> {
    if condition { Ok(()) } else { Err(violation.to_owned()) }
}
