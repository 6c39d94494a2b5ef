//! The service with one deliberate error, which the specs must detect.

use std::borrow::Cow;
use std::sync::atomic::{AtomicUsize, Ordering};

use inventory::{Inventory, LocationAdded, StockUpdated, UpdateStockResponse};
use onebox::private::prost::Message;
use onebox::{
    BadRequest, Event, EventId, MethodId, Outcome, Reader, Rows, Schema, Service, Spec, Tx, refuse,
};
use onebox_service::{Code, CompactionRule, Refusal};

/// A deliberate error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// `UpdateStock` returns a stock that is one too high.
    Response,
    /// The stored response differs from the returned one.
    StoredResponse,
    /// An event writes other rows in a replay than when it is recorded.
    Replay,
    /// Events with unknown fields are rejected.
    UnknownFields,
    /// `apply` depends on a counter in memory, which all tenants share.
    SharedCounter,
    /// `UpdateStock` panics.
    Panic,
    /// The compaction keeps only the last change of the stock, and not the sum.
    RuleKeepsLast,
    /// The compaction adds the stock after the reservations.
    RuleReorders,
    /// The compaction fills one group without end.
    RuleFillsGroup,
}

pub(crate) struct Broken {
    mistake: Mistake,
    applied: AtomicUsize,
}

impl Broken {
    pub(crate) fn new(mistake: Mistake) -> Broken {
        Broken { mistake, applied: AtomicUsize::new(0) }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.mistake == mistake
    }
}

impl Service for Broken {
    fn schema(&self) -> &'static Schema {
        Inventory.schema()
    }

    fn compaction_rule(&self, event: EventId) -> Option<CompactionRule> {
        fn decode(bytes: &[u8]) -> Result<StockUpdated, String> {
            StockUpdated::decode(bytes).map_err(|error| error.to_string())
        }
        match self.mistake {
            Mistake::RuleKeepsLast if event == StockUpdated::ID => {
                Some(|bytes, stream| decode(bytes).map(|it| stream.group(1, &0).keep_only(&it)))
            }
            Mistake::RuleKeepsLast => Inventory.compaction_rule(event),
            Mistake::RuleReorders if event == StockUpdated::ID => {
                Some(|bytes, stream| decode(bytes).map(|it| stream.group(1, &0).push(&it)))
            }
            Mistake::RuleFillsGroup => Some(|_, stream| {
                let large = LocationAdded { name: "x".repeat(100_000), ..Default::default() };
                loop {
                    stream.group(1, &0).push(&large);
                }
            }),
            _ => None,
        }
    }

    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let update = self.schema().info(method).name == "UpdateStock";
        let applied = self.applied.swap(0, Ordering::Relaxed);
        if self.has(Mistake::SharedCounter) && applied > 8 {
            return refuse(Refusal::platform(Code::FailedPrecondition, "too much has happened"));
        }
        assert!(!(self.has(Mistake::Panic) && update), "a shelf has collapsed");
        let response = Inventory.execute(method, tx, request)?;
        if !(self.has(Mistake::Response) && update) {
            return Ok(response);
        }
        let UpdateStockResponse { on_hand } = UpdateStockResponse::decode(&response[..]).unwrap();
        Ok(UpdateStockResponse { on_hand: on_hand + 1 }.encode_to_vec())
    }

    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        Inventory.query(method, reader, request)
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        self.applied.fetch_add(1, Ordering::Relaxed);
        if event == LocationAdded::ID && self.has(Mistake::UnknownFields) {
            let known = LocationAdded::decode(bytes).map_err(|error| error.to_string())?;
            if known.encode_to_vec() != bytes {
                return Err("unknown fields".to_owned());
            }
        }
        if event == StockUpdated::ID
            && self.has(Mistake::SharedCounter)
            && StockUpdated::decode(bytes).is_ok_and(|update| update.change == 5)
        {
            // During a replay, no request is executed.
            self.applied.store(0, Ordering::Relaxed);
        }
        if event == StockUpdated::ID && self.has(Mistake::Replay) {
            let mut update = StockUpdated::decode(bytes).map_err(|error| error.to_string())?;
            // The given events add 7. Only the request of the spec adds 5.
            update.change += i64::from(update.change == 5);
            return Inventory.apply(event, &update.encode_to_vec(), rows);
        }
        Inventory.apply(event, bytes, rows)
    }

    fn request_from_json(
        &self,
        method: MethodId,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        Inventory.request_from_json(method, body, variables)
    }

    fn request_from_binary(&self, method: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        Inventory.request_from_binary(method, body)
    }

    fn redact_request<'r>(&self, method: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        Inventory.redact_request(method, request)
    }

    fn redact_response<'r>(&self, method: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        // Returns a different response in each call, so that the stored response is not the
        // expected one.
        match self.has(Mistake::StoredResponse) {
            true => Cow::Owned(
                UpdateStockResponse {
                    on_hand: self.applied.fetch_add(1, Ordering::Relaxed) as i64 + 100,
                }
                .encode_to_vec(),
            ),
            false => Inventory.redact_response(method, response),
        }
    }

    fn response_to_json(&self, method: MethodId, response: &[u8]) -> Result<Vec<u8>, String> {
        Inventory.response_to_json(method, response)
    }

    fn specs(&self) -> Vec<Spec> {
        Inventory.specs()
    }

    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        Inventory.refusal_to_json(kind, detail)
    }
}
