//! The inventory with bugs, for tests. A write that contains the word
//! `endless` never ends, and neither does a query for the location 2^64 - 1. A write with the word
//! `recursive` overflows the stack. The products `timer:SKU` and `message:SKU` add SKU later. A query
//! for 2^64 - 2 computes and reads rows forever, and one for 2^64 - 3 also pauses.
//!
//! The check of its workload fails. The variable `PLANTED_CHANGE` adds a change of behavior, for
//! `replay.rs` and `compaction.rs`.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use inventory::*;
use onebox::private::prost::Message;
use onebox::{
    BadRequest, Compact, Event, EventId, Method, MethodId, Outcome, Reader, Rows, Schema, Service,
    Spec, Tx,
};

pub(crate) fn main() -> ExitCode {
    let change = std::env::var("PLANTED_CHANGE").unwrap_or_default();
    onebox::Binary::new(WithEndlessRequests(Inventory, change))
        .simulation_workload(|| NoProducts)
        .run()
}

/// A workload that violates its own invariant.
struct NoProducts;

impl onebox::Workload for NoProducts {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Inventory)
    }

    fn next_call(&mut self, _: usize, _: &mut onebox::Random) -> onebox::Call {
        onebox::Call::write::<AddProducts>(&AddProductsRequest { skus: vec!["default".into()] })
    }

    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        state.products().all().try_for_each(|product| Err(format!("found {}", product.sku)))
    }
}

/// A service, and the name of the planted change.
struct WithEndlessRequests<S>(S, String);

fn contains(request: &[u8], bytes: &[u8]) -> bool {
    request.windows(bytes.len()).any(|part| part == bytes)
}

/// Never returns if the encoded request contains these bytes.
fn loop_if_it_contains(request: &[u8], bytes: &[u8]) {
    while contains(request, bytes) {
        std::hint::spin_loop();
    }
}

/// Computes between reads, so that the budget lasts for minutes.
fn read_forever(reader: &Reader<'_>, pause: Duration) -> ! {
    loop {
        let started = Instant::now();
        while started.elapsed() < Duration::from_millis(2) {}
        std::thread::sleep(pause);
        reader.locations().get(1);
    }
}

fn recurse_if_it_contains(request: &[u8], bytes: &[u8]) {
    if contains(request, bytes) {
        recurse_if_it_contains(request, bytes);
        std::hint::black_box([0_u8; 1_024]);
    }
}

/// Returns `Some` if the request has become a timer or a message.
fn defer(tx: &mut Tx<'_>, request: &[u8]) -> Option<()> {
    let request = AddProductsRequest::decode(request).ok()?;
    let (kind, sku) = request.skus.first()?.split_once(':')?;
    let later = AddProductsRequest { skus: vec![sku.to_owned()] };
    match kind {
        "timer" => tx.continue_with(&later),
        "message" => tx.send(onebox::To::SameTenant, &later),
        _ => return None,
    }
    Some(())
}

impl<S: Service> Service for WithEndlessRequests<S> {
    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        if method == AddProducts::ID && defer(tx, request).is_some() {
            return Ok(Vec::new());
        }
        loop_if_it_contains(request, b"endless");
        recurse_if_it_contains(request, b"recursive");
        let outcome = self.0.execute(method, tx, request);
        match &self.1[..] {
            // The last byte encodes the change 7.
            "feature" if method == UpdateStock::ID && request.ends_with(&[14]) => {
                self.0.execute(method, tx, request)
            }
            "refusal" if method == UpdateStock::ID => Ok(outcome.unwrap_or_default()),
            "random" => Err(UnknownLocation { location: tx.random() }.into()),
            _ => outcome,
        }
    }

    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        // 2^64 - 1 as a varint.
        loop_if_it_contains(request, b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01");
        match GetStockRequest::decode(request).map(|it| u64::MAX - it.location) {
            Ok(1) if method == GetStock::ID => read_forever(reader, Duration::ZERO),
            Ok(2) if method == GetStock::ID => read_forever(reader, Duration::from_millis(40)),
            _ => {}
        }
        if self.1 == "query" && method == GetStock::ID {
            return Ok(Vec::new());
        }
        self.0.query(method, reader, request)
    }

    fn schema(&self) -> &'static Schema {
        self.0.schema()
    }

    fn compaction_rule(&self, event: EventId) -> Option<onebox::CompactionRule> {
        if self.1 != "rule" || event != Fulfilled::ID {
            return self.0.compaction_rule(event);
        }
        // The rule forgets that the picks have removed stock.
        Some(|bytes, stream| {
            let fulfilled = Fulfilled::decode(bytes).map_err(|error| error.to_string())?;
            Fulfilled { items: Vec::new(), ..fulfilled }.compact(stream);
            Ok(())
        })
    }

    fn versions(&self) -> RangeInclusive<u32> {
        self.0.versions()
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        if self.1 == "apply" && event == StockUpdated::ID {
            return Ok(());
        }
        self.0.apply(event, bytes, rows)
    }

    fn request_from_json(
        &self,
        method: MethodId,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        self.0.request_from_json(method, body, variables)
    }

    fn request_from_binary(&self, method: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        self.0.request_from_binary(method, body)
    }

    fn redact_request<'r>(&self, method: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        self.0.redact_request(method, request)
    }

    fn redact_response<'r>(&self, method: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        self.0.redact_response(method, response)
    }

    fn response_to_json(&self, method: MethodId, response: &[u8]) -> Result<Vec<u8>, String> {
        self.0.response_to_json(method, response)
    }

    fn specs(&self) -> Vec<Spec> {
        self.0.specs()
    }

    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        self.0.refusal_to_json(kind, detail)
    }
}
