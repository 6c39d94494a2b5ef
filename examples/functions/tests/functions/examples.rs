//! The specs of the example modules, and their data structures at larger sizes.

use depot::*;
use onebox::check_function;

use crate::replicas::Replicas;

pub(crate) const BLOCKS: &[u8] = include_bytes!("../../modules/blocks.wasm");
pub(crate) const QUEUE: &[u8] = include_bytes!("../../modules/queue.wasm");
pub(crate) const SMALL_QUEUE: &[u8] = include_bytes!("../../modules/queue-small.wasm");

#[test]
fn the_specs_of_the_depot_hold() {
    onebox::check_specs(Depot);
    check_function(Depot, BLOCKS, include_str!("../../guests/blocks/blocks.spec"));
    check_function(Depot, QUEUE, include_str!("../../guests/queue/queue.spec"));
    check_function(Depot, SMALL_QUEUE, include_str!("../../guests/queue/queue-small.spec"));
}

#[test]
fn the_specs_of_the_other_modules_hold() {
    let pricing = include_bytes!("../../modules/pricing.wasm");
    check_function(
        inventory::Inventory,
        pricing,
        include_str!("../../guests/pricing/pricing.spec"),
    );
    let limit = include_bytes!("../../modules/limit.wasm");
    check_function(inventory::Inventory, limit, include_str!("../../guests/limit/limit.spec"));
    check_function(ledger::Ledger, include_bytes!("../../modules/transfer.wasm"), "");
}

#[test]
#[should_panic(expected = "capacity")]
fn a_module_fails_the_specs_of_another_module() {
    check_function(Depot, SMALL_QUEUE, include_str!("../../guests/queue/queue.spec"));
}

#[test]
fn the_queue_sorts_jobs_across_pages() {
    let (mut replicas, mut random) = (Replicas::new(Depot), fastrand::Rng::with_seed(1));
    replicas.push(QUEUE).unwrap();
    let mut jobs = Vec::new();
    for payload in 0..400 {
        let priority = random.u32(..50);
        let job = replicas.call::<Enqueue>(&EnqueueRequest { priority, payload }).unwrap().job;
        jobs.push(DequeueResponse { job, priority, payload });
    }
    jobs.sort_by_key(|job| std::cmp::Reverse(job.priority));
    for job in jobs {
        assert_eq!(replicas.call::<Dequeue>(&DequeueRequest {}), Ok(job));
    }
    assert_eq!(replicas.call::<Dequeue>(&DequeueRequest {}), Err(QueueIsEmpty {}.into()));
}

#[test]
fn the_hash_map_stores_the_largest_block_under_the_largest_id() {
    let mut replicas = Replicas::new(Depot);
    replicas.push(BLOCKS).unwrap();
    let id = (1 << 48) - 1;
    for length in [65_536, 10, 65_536] {
        let data = Vec::from_iter((0..length).map(|byte: usize| (byte % 251) as u8));
        replicas.call::<PutBlock>(&PutBlockRequest { id, data: data.clone() }).unwrap();
        assert_eq!(replicas.call::<GetBlock>(&GetBlockRequest { id }).unwrap().data, data);
    }
}
