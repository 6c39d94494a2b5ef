//! A fake service and a fake node. The messages of the service are JSON text. The node returns the
//! answers that a test has enqueued, and records the calls.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fmt::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use onebox_gateway::{
    Access, Answer, Backend, Call, EventsQuery, Health, Page, Pending, RequestOutcome, SpecRunner,
};
use onebox_service::delivery::{CommittedEvent, EventsPage};
use onebox_service::{
    BadRequest, Caller, Code, EventId, MethodId, MethodInfo, Outcome, Reader, Refusal, RefusalInfo,
    Route, Rows, Schema, Service, Tx, Verb,
};
use prost_types::{
    FileDescriptorProto, FileDescriptorSet, MethodDescriptorProto, ServiceDescriptorProto,
};
use serde_json::{Map, Value};
use tokio::sync::{Semaphore, mpsc};

use prost::Message;

/// The fields that each request of the fake service may have.
const FIELDS: [&str; 3] = ["shelf", "item", "count"];

static METHODS: &[MethodInfo] = &[
    MethodInfo {
        name: "PutItem",
        read_only: false,
        allow: &["clerk"],
        is_public: false,
        routes: &[Route { verb: Verb::Post, path: "/v1/shelves/{shelf}:put", body: true }],
        request: "shop.v1.PutItemRequest",
        response: "shop.v1.PutItemResponse",
        limits: &onebox_service::MethodLimits::DEFAULT,
        function: None,
    },
    MethodInfo {
        name: "GetShelf",
        read_only: true,
        allow: &["auditor", "clerk"],
        is_public: false,
        routes: &[Route { verb: Verb::Get, path: "/v1/shelves/{shelf}", body: false }],
        request: "shop.v1.GetShelfRequest",
        response: "shop.v1.GetShelfResponse",
        limits: &onebox_service::MethodLimits::DEFAULT,
        function: None,
    },
];

pub(crate) struct Shop {
    schema: &'static Schema,
}

impl Shop {
    fn new(methods: &'static [MethodInfo]) -> Shop {
        let schema = Schema {
            name: "shop",
            service: "shop.v1.Shop",
            methods,
            events: &[],
            refusals: &[RefusalInfo {
                name: "shop.v1.ShelfFull",
                code: Code::FailedPrecondition,
                message: "only {free} left",
            }],
            tables: &[],
            draft: 1,
            descriptors: descriptors().leak(),
        };
        Shop { schema: Box::leak(Box::new(schema)) }
    }
}

fn descriptors() -> Vec<u8> {
    let methods = METHODS.iter().map(|method| MethodDescriptorProto {
        name: Some(method.name.to_owned()),
        ..Default::default()
    });
    let service = ServiceDescriptorProto {
        name: Some("Shop".to_owned()),
        method: methods.collect(),
        ..Default::default()
    };
    let file = FileDescriptorProto {
        name: Some("shop.proto".to_owned()),
        package: Some("shop.v1".to_owned()),
        service: vec![service],
        syntax: Some("proto3".to_owned()),
        ..Default::default()
    };
    FileDescriptorSet { file: vec![file] }.encode_to_vec()
}

impl Service for Shop {
    fn schema(&self) -> &'static Schema {
        self.schema
    }

    fn execute(&self, _: MethodId, _: &mut Tx<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!("the gateway never executes requests")
    }

    fn query(&self, _: MethodId, _: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!("the gateway never executes requests")
    }

    fn apply(&self, _: EventId, _: &[u8], _: &mut Rows<'_>) -> Result<(), String> {
        unreachable!("the gateway never applies events")
    }

    fn request_from_json(
        &self,
        _: MethodId,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        let mut members: Map<String, Value> =
            serde_json::from_slice(body).map_err(|error| BadRequest {
                problem: format!("not a JSON object: {error}"),
                field: String::new(),
                at: Some((error.line(), error.column())),
            })?;
        for (name, value) in variables {
            members.insert((*name).to_owned(), Value::String((*value).to_owned()));
        }
        for (name, value) in &members {
            if !FIELDS.contains(&name.as_str()) {
                return Err(BadRequest {
                    problem: "the field does not exist".to_owned(),
                    field: name.clone(),
                    at: Some((1, 2)),
                });
            }
            if name == "count" && !value.is_number() {
                return Err(BadRequest {
                    problem: "the value must be a number".to_owned(),
                    field: name.clone(),
                    at: Some((1, 2)),
                });
            }
        }
        Ok(Value::Object(members).to_string().into_bytes())
    }

    fn request_from_binary(&self, _: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        match std::str::from_utf8(body) {
            Ok(_) => Ok(body.to_vec()),
            Err(_) => Err(BadRequest {
                problem: "the value must be UTF-8".to_owned(),
                field: "item".to_owned(),
                at: None,
            }),
        }
    }

    fn response_to_json(&self, _: MethodId, response: &[u8]) -> Result<Vec<u8>, String> {
        match serde_json::from_slice::<Value>(response) {
            Ok(_) => Ok(response.to_vec()),
            Err(_) => Err("the bytes are not JSON".to_owned()),
        }
    }

    fn redact_response<'r>(&self, _: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(response)
    }

    fn redact_request<'r>(&self, _: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        Cow::Borrowed(request)
    }

    fn specs(&self) -> Vec<onebox_service::Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        (kind == "shop.v1.ShelfFull").then(|| detail.to_vec())
    }
}

/// A fake node. Returns the enqueued answers in order, then `{}`.
pub(crate) struct Node {
    specs: Option<Arc<dyn SpecRunner>>,
    service: Arc<dyn Service>,
    answers: Mutex<VecDeque<Answer>>,
    outcome: Mutex<Result<RequestOutcome, Refusal>>,
    calls: Mutex<Vec<Call>>,
    health: Mutex<Health>,
    /// Each answer takes a permit. Without permits, the answers wait.
    gate: Arc<Semaphore>,
    arrived: mpsc::UnboundedSender<()>,
    arrivals: tokio::sync::Mutex<mpsc::UnboundedReceiver<()>>,
}

impl Node {
    pub(crate) fn new(specs: Option<Arc<dyn SpecRunner>>) -> Arc<Node> {
        Node::with_methods(METHODS, specs)
    }

    /// Returns a node whose methods are all public, and that otherwise requires a token.
    pub(crate) fn with_public_methods() -> Arc<Node> {
        let public = |method: &MethodInfo| MethodInfo {
            is_public: true,
            allow: &[],
            function: None,
            ..*method
        };
        Node::with_methods(Vec::from_iter(METHODS.iter().map(public)).leak(), None)
    }

    fn with_methods(
        methods: &'static [MethodInfo],
        specs: Option<Arc<dyn SpecRunner>>,
    ) -> Arc<Node> {
        let (arrived, arrivals) = mpsc::unbounded_channel();
        Arc::new(Node {
            specs,
            service: Arc::new(Shop::new(methods)),
            answers: Mutex::default(),
            outcome: Mutex::new(Ok(RequestOutcome::Pending)),
            calls: Mutex::default(),
            health: Mutex::new(Health { ready: true, reason: "serving".to_owned() }),
            gate: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
            arrived,
            arrivals: tokio::sync::Mutex::new(arrivals),
        })
    }

    /// Enqueues the answer to a future call.
    pub(crate) fn enqueue_answer(&self, answer: Answer) {
        self.answers.lock().expect("no test panics while holding the lock").push_back(answer);
    }

    /// Sets the result of [`Backend::outcome`] for every request id.
    pub(crate) fn set_outcome(&self, outcome: Result<RequestOutcome, Refusal>) {
        *self.outcome.lock().expect("no test panics while holding the lock") = outcome;
    }

    pub(crate) fn set_health(&self, ready: bool, reason: &str) {
        *self.health.lock().expect("no test panics while holding the lock") =
            Health { ready, reason: reason.to_owned() };
    }

    /// Returns all calls so far.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.calls.lock().expect("no test panics while holding the lock").clone()
    }

    /// Describes all calls so far, one per line, without their deadlines.
    pub(crate) fn describe_calls(&self) -> String {
        let mut shown = String::new();
        for call in self.calls() {
            let (name, body) = (
                METHODS[usize::from(call.method.0)].name,
                String::from_utf8_lossy(&call.body).into_owned(),
            );
            let _ = writeln!(
                shown,
                "{name} tenant={} key={:?} consistency={:?} body={body}",
                call.tenant, call.key, call.consistency
            );
        }
        shown
    }

    pub(crate) fn deadlines(&self) -> Vec<Duration> {
        self.calls
            .lock()
            .expect("no test panics while holding the lock")
            .iter()
            .map(|call| call.deadline)
            .collect()
    }

    /// Delays the answers to all later calls. Each [`Node::release_call`] releases one answer.
    pub(crate) fn hold_calls(&self) {
        self.gate.forget_permits(Semaphore::MAX_PERMITS);
    }

    pub(crate) fn release_call(&self) {
        self.gate.add_permits(1);
    }

    /// Waits until the next call reaches the node.
    pub(crate) async fn next_call(&self) {
        self.arrivals.lock().await.recv().await.expect("the fake node exists");
    }

    fn next(&self) -> Answer {
        self.answers
            .lock()
            .expect("no test panics while holding the lock")
            .pop_front()
            .unwrap_or_else(|| success("{}"))
    }
}

impl Backend for Node {
    /// Accepts tokens like `ROLE@TENANT`, and requests without a token unless a method is public.
    fn authenticate(&self, token: Option<&str>) -> Result<Access, Refusal> {
        let Some(token) = token else {
            if self.service.schema().methods.iter().any(|method| method.is_public) {
                return Err(Refusal::platform(Code::Unauthenticated, "the request has no token"));
            }
            return Ok(Access::of_operator());
        };
        let invalid = || Refusal::platform(Code::Unauthenticated, "the token is invalid");
        let (role, tenant) = token.split_once('@').ok_or_else(invalid)?;
        let caller = Caller { roles: vec![role.to_owned()], ..Caller::default() };
        Ok(Access {
            kind: onebox_gateway::CallerKind::ApiKey,
            caller,
            tenants: vec![tenant.to_owned()],
        })
    }

    fn specs(&self) -> Option<Arc<dyn SpecRunner>> {
        self.specs.clone()
    }

    fn pages(&self) -> Vec<Page> {
        let content = Arc::new(|| b"a page".to_vec());
        vec![Page { path: "/about", media_type: "text/plain", content }]
    }

    fn service(&self) -> &Arc<dyn Service> {
        &self.service
    }

    fn call(&self, call: Call) -> Pending<Answer> {
        self.calls.lock().expect("no test panics while holding the lock").push(call);
        self.arrived.send(()).expect("the fake node exists");
        let (answer, gate) = (self.next(), self.gate.clone());
        Box::pin(async move {
            gate.acquire().await.expect("the semaphore stays open").forget();
            answer
        })
    }

    fn create_tenant(
        &self,
        _: Caller,
        name: String,
        partition: Option<u32>,
        _: Duration,
    ) -> Pending<Answer> {
        // The tests request partition 3 for names that end with `-in-3`, and no partition
        // otherwise.
        assert_eq!(partition, name.ends_with("-in-3").then_some(3), "{name}");
        let answer = self.next();
        Box::pin(async move {
            assert!(name.starts_with("acme"), "{name}");
            answer
        })
    }

    fn outcome(
        &self,
        tenant: String,
        _: Caller,
        request_id: String,
        _: Duration,
    ) -> Pending<Result<RequestOutcome, Refusal>> {
        assert_eq!(tenant, if request_id == "acme-1" { "acme" } else { "default" });
        assert!(!request_id.starts_with("local-"), "{request_id}");
        let outcome = self.outcome.lock().expect("no test panics while holding the lock").clone();
        Box::pin(async move { outcome })
    }

    /// Returns the events `e1` to `e5`, then nothing.
    fn events(&self, tenant: String, query: EventsQuery) -> Pending<Result<EventsPage, Refusal>> {
        let from = match query.after.as_deref().map(|id| id.trim_start_matches('e').parse::<u32>())
        {
            None => 0,
            Some(Ok(number)) => number,
            Some(Err(_)) => {
                let refusal = Refusal::platform(Code::InvalidArgument, "not the id of an event");
                return Box::pin(std::future::ready(Err(refusal)));
            }
        };
        let types = query.types.join(" ");
        let event = |number: u32| CommittedEvent {
            id: format!("e{number}").into(),
            json: format!(
                "{{\"id\":\"e{number}\",\"subject\":\"{tenant}\",\"types\":\"{types}\"}}"
            )
            .into(),
            ..CommittedEvent::default()
        };
        let events: Vec<_> = (from + 1..=5).take(query.limit).map(event).collect();
        let next = from + events.len() as u32;
        let page = EventsPage {
            events,
            next: format!("e{next}"),
            is_at_end: next == 5,
            passed: None,
            deleted_until: String::new(),
        };
        let wait = if from == 5 { query.wait } else { Duration::ZERO };
        Box::pin(async move {
            tokio::time::sleep(wait).await;
            Ok(page)
        })
    }

    /// Each call of [`Node::enqueue_answer`] changes the data.
    fn changed(&self, _: String, _: String, wait: Duration) -> Pending<Option<bool>> {
        let has_changed =
            !self.answers.lock().expect("no test panics while holding the lock").is_empty();
        Box::pin(async move {
            if !has_changed {
                tokio::time::sleep(wait).await;
            }
            Some(has_changed)
        })
    }

    fn health(&self) -> Health {
        self.health.lock().expect("no test panics while holding the lock").clone()
    }

    fn position(&self) -> String {
        "p-now".to_owned()
    }

    fn position_of(&self, _: &str) -> String {
        self.position()
    }
}

/// Returns the answer of a successful call.
pub(crate) fn success(response: &str) -> Answer {
    Answer {
        request_id: "r-1".to_owned(),
        position: "p-7".to_owned(),
        outcome: Ok(response.as_bytes().to_vec()),
        repeated: false,
        retry_after: None,
    }
}

/// Returns an answer with an error of the platform.
pub(crate) fn error(code: Code, message: &str) -> Answer {
    Answer { outcome: Err(Refusal::platform(code, message)), ..success("") }
}

/// Returns an answer with a refusal that the schema declares.
pub(crate) fn shelf_full() -> Answer {
    let refusal = Refusal {
        code: Code::FailedPrecondition,
        kind: "shop.v1.ShelfFull",
        message: "only 5 left".to_owned(),
        detail: br#"{"free":"5"}"#.to_vec(),
    };
    Answer { outcome: Err(refusal), ..success("") }
}
