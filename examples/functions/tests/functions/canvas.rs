//! Compares a canvas with a model, through features in Rust.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};

use depot::*;
use onebox::prelude::*;
use onebox_copies::event_replay::{EventReplay, TableDigest, compare_tables};
use onebox_service::canvas::{PAGE_BYTES, REGIONS_MAX};
use onebox_service::compaction::StreamEvent;
use onebox_service::{Event, MethodId, Service, TenantId};
use prost::Message;

use crate::replicas::{NOW, Replicas, empty_state};

type Body = Box<dyn FnOnce(&mut Tx<'_>) -> Outcome<()> + Send>;

/// A depot whose features run a closure.
struct Scripted {
    service: Depot,
    next: Arc<Mutex<Option<Body>>>,
}

impl Service for Scripted {
    fn versions(&self) -> RangeInclusive<u32> {
        self.service.versions()
    }
    fn execute(&self, _: MethodId, tx: &mut Tx<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        let body = self.next.lock().unwrap().take().unwrap();
        body(tx).map(|()| Vec::new())
    }
    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.query(method, reader, request)
    }
    onebox_service::forward_to_service!();
}

struct Features(Replicas, Arc<Mutex<Option<Body>>>);

impl Features {
    fn new() -> Features {
        let next = Arc::default();
        Features(Replicas::new(Scripted { service: Depot, next: Arc::clone(&next) }), next)
    }

    /// Runs a feature with the limits of SealBlock: 128 pages.
    fn run(
        &mut self,
        body: impl FnOnce(&mut Tx<'_>) -> Outcome<()> + Send + 'static,
    ) -> Result<(), Code> {
        *self.1.lock().unwrap() = Some(Box::new(body));
        self.0.call::<SealBlock>(&SealBlockRequest::default()).map(drop).map_err(|it| it.code)
    }
}

/// The model has this many bytes, at the beginning or at the end of the address space.
const WINDOW: usize = 4 * PAGE_BYTES;

#[test]
fn random_changes_have_the_results_of_a_model() {
    for (seed, base) in [(1, 0), (2, u64::MAX - (WINDOW as u64 - 1))] {
        let (mut features, mut random) = (Features::new(), fastrand::Rng::with_seed(seed));
        let (mut bytes, mut protections) = (vec![0; WINDOW], vec![Protection::Writable; WINDOW]);
        let mut results = BTreeMap::new();
        for step in 0..400 {
            // Most ranges begin and end next to the border of a page.
            let mut end = || (random.usize(..=8) * 2048 + random.usize(..3)).clamp(1, WINDOW) - 1;
            let (one, other) = (end(), end());
            let part = one.min(other)..=one.max(other);
            let range = base + *part.start() as u64..=base + *part.end() as u64;
            let has = |wanted| protections[part.clone()].contains(&wanted);
            let (is_sealed, is_read_only) = (has(Protection::Sealed), has(Protection::ReadOnly));
            let (kind, is_refused, result);
            if random.u8(..3) == 0 {
                let protection = match random.u8(..8) {
                    0 if step > 300 => Protection::Sealed,
                    0..3 => Protection::ReadOnly,
                    _ => Protection::Writable,
                };
                (kind, is_refused) = ("protect", is_sealed && protection != Protection::Sealed);
                result =
                    features.run(move |tx| tx.canvas_mut::<Blocks>().protect(range, protection));
                result.iter().for_each(|()| protections[part.clone()].fill(protection));
            } else if random.bool() {
                (kind, is_refused) = ("wipe", is_sealed || is_read_only);
                result = features.run(move |tx| tx.canvas_mut::<Blocks>().wipe(range));
                result.iter().for_each(|()| bytes[part.clone()].fill(0));
            } else {
                let data = Vec::from_iter(part.clone().map(|_| random.u8(..3)));
                let (address, copy) = (*range.start(), data.clone());
                (kind, is_refused) = ("write", is_sealed || is_read_only);
                result = features.run(move |tx| tx.canvas_mut::<Blocks>().write(address, &copy));
                result.iter().for_each(|()| bytes[part.clone()].copy_from_slice(&data));
            }
            let expected = if is_refused { Err(Code::FailedPrecondition) } else { Ok(()) };
            assert_eq!(result, expected, "seed {seed}, step {step}: {kind} {part:?}");
            *results.entry((kind, is_refused)).or_insert(0) += 1;
            let bytes = bytes.clone();
            let compared = features.run(move |tx| compare(tx, base, &bytes));
            assert_eq!(compared, Ok(()), "seed {seed}, step {step}: {kind} {part:?}");
        }
        assert_eq!(results.len(), 6, "{results:?}");
    }
}

fn compare(tx: &Tx<'_>, base: u64, expected: &[u8]) -> Outcome<()> {
    let (canvas, mut bytes) = (tx.canvas::<Blocks>(), vec![9; WINDOW]);
    canvas.read(base, &mut bytes)?;
    assert!(bytes == expected, "the bytes differ");
    let pages = (base / PAGE_BYTES as u64..).zip(expected.chunks(PAGE_BYTES));
    let used = pages.filter(|(_, bytes)| bytes.iter().any(|byte| *byte != 0));
    let stored = std::iter::successors(canvas.next_page(0), |page| canvas.next_page(page + 1));
    assert!(stored.eq(used.map(|(page, _)| page)), "only pages with content have rows");
    Ok(())
}

#[test]
fn the_replay_of_a_compacted_stream_writes_canvases() {
    let written = CanvasWritten::new::<Queue>(0, [7]);
    let event = StreamEvent::new(NOW, 1, CanvasWritten::ID, written.encode_to_vec());
    let (mut original, mut replayed) = (Features::new(), empty_state(1));
    original.run(|tx| tx.canvas_mut::<Queue>().write(0, &[7])).unwrap();
    let mut replay = EventReplay::begin(&Depot, &mut replayed, 1).unwrap();
    replay.apply(&mut replayed, TenantId::DEFAULT, &[event]).unwrap();
    let mut digest = TableDigest::default();
    let states = [original.0.state() as _, &replayed as _];
    assert!(compare_tables(&SCHEMA, TenantId::DEFAULT, states, &mut digest).unwrap().is_none());
    assert_eq!(digest.rows, 1);
}

#[test]
fn a_canvas_has_limits() {
    let mut features = Features::new();
    let mut write = |address, length| {
        features.run(move |tx| tx.canvas_mut::<Blocks>().write(address, &vec![1; length]))
    };
    assert_eq!(write(u64::MAX, 1), Ok(()));
    assert_eq!(write(u64::MAX, 2), Err(Code::OutOfRange));
    assert_eq!(write(0, 128 * PAGE_BYTES), Ok(()));
    assert_eq!(write(1, 128 * PAGE_BYTES), Err(Code::ResourceExhausted));
    let mut wipe = |range| features.run(move |tx| tx.canvas_mut::<Blocks>().wipe(range));
    assert_eq!(wipe(0..=u64::MAX), Err(Code::ResourceExhausted), "129 pages are stored");
    assert_eq!(wipe(0..=u64::MAX / 2), Ok(()));
    let mut seal = |address| {
        features
            .run(move |tx| tx.canvas_mut::<Blocks>().protect(address..=address, Protection::Sealed))
    };
    assert!((0..REGIONS_MAX as u64).all(|region| seal(2 * region).is_ok()));
    assert_eq!(seal(1_000), Err(Code::ResourceExhausted));
    assert_eq!([seal(1), seal(1_000)], [Ok(()); 2], "adjacent regions are joined");
}
