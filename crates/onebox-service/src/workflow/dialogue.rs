//! The dialogue of a spec: the calls that a service makes, their results, and the ends of runs.
//!
//! A spec lists each [`SpecStep`] among its events. A step is no event of the log, and has no
//! `apply`. The runner of the spec performs the inputs, and compares the expectations.

use prost::{Enumeration, Message};

use crate::author::spec::{SpecGiven, with_roles};
use crate::timer::AnyRequest;
use crate::values::identifiers::PLATFORM_EVENT_ID_MIN;
use crate::workflow::{Callable, FlowError, WorkflowMethod};
use crate::{Code, Duration, EncodedEvent, Event, EventId, Refusal, Request, Sendable, Spec};

/// The kind of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum StepKind {
    /// Expectation: the service calls `request`, in the tenant `party` if that is set.
    Call = 0,
    /// Expectation: a run returns `data`. `request` has only the type of the workflow's request.
    Completion = 1,
    /// Expectation: a run ends with `refusal`.
    Failure = 2,
    /// Expectation: a run is parked.
    Parking = 3,
    /// Input: the call of `request` returns `data`.
    Response = 4,
    /// Input: the call of `request` ends with `refusal` and `reason`.
    Refusal = 5,
    /// Input: the caller `party` sends `request`.
    Request = 6,
    /// Input: the duration in `data` passes.
    Wait = 7,
}

/// A step of a dialogue. [`StepKind`] explains the fields.
#[derive(Clone, PartialEq, Message)]
#[expect(missing_docs, reason = "the meaning of a field depends on the kind")]
pub struct SpecStep {
    #[prost(enumeration = "StepKind", tag = "1")]
    pub kind: i32,
    #[prost(message, optional, tag = "2")]
    pub request: Option<AnyRequest>,
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
    #[prost(string, tag = "4")]
    pub refusal: String,
    /// Never compared.
    #[prost(string, tag = "5")]
    pub reason: String,
    #[prost(string, tag = "6")]
    pub party: String,
}

/// A refusal in a dialogue: one of the schema, a [`Code`], or a name with an optional text, such as
/// `"http.402: no funds"`.
pub trait NamedRefusal {
    /// Returns the name and the text.
    fn into_parts(self) -> (String, String);
}

impl<R: Into<Refusal>> NamedRefusal for R {
    fn into_parts(self) -> (String, String) {
        let refusal: Refusal = self.into();
        let error = FlowError::from(refusal);
        (error.refusal, error.reason)
    }
}

impl NamedRefusal for &str {
    fn into_parts(self) -> (String, String) {
        let (name, text) = self.split_once(": ").unwrap_or((self, ""));
        (name.to_owned(), text.to_owned())
    }
}

impl Event for SpecStep {
    const ID: EventId = EventId(PLATFORM_EVENT_ID_MIN + 1_000);
    const NAME: &'static str = "onebox.SpecStep";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl SpecStep {
    /// Creates a step about a request.
    #[must_use]
    pub fn new(kind: StepKind, request: AnyRequest) -> SpecStep {
        SpecStep { kind: kind.into(), request: Some(request), ..SpecStep::default() }
    }

    /// Decodes an event of a spec if it is a step.
    #[must_use]
    pub fn of(event: &EncodedEvent) -> Option<SpecStep> {
        (event.event == SpecStep::ID).then(|| SpecStep::decode(&event.bytes[..]).ok())?
    }

    /// Returns true for an input, and false for an expectation.
    #[must_use]
    pub fn is_input(&self) -> bool {
        match self.kind() {
            StepKind::Call | StepKind::Completion | StepKind::Failure | StepKind::Parking => false,
            StepKind::Response | StepKind::Refusal | StepKind::Request | StepKind::Wait => true,
        }
    }

    fn of_call<R: Callable<V>, V>(kind: StepKind, request: &R) -> SpecStep {
        SpecStep::new(kind, AnyRequest::new(R::CALL_NAME, request.encode_to_vec()))
    }

    fn of_run<W: WorkflowMethod>(kind: StepKind) -> SpecStep {
        SpecStep::new(kind, AnyRequest::new(W::Request::NAME, Vec::new()))
    }

    fn with_data(self, data: &impl Message) -> SpecStep {
        SpecStep { data: data.encode_to_vec(), ..self }
    }

    fn with_refusal(self, refusal: impl NamedRefusal) -> SpecStep {
        let (refusal, reason) = refusal.into_parts();
        SpecStep { refusal, reason, ..self }
    }
}

impl SpecGiven {
    /// Like [`Spec::then_response`], before the request under test.
    pub fn given_response<R: Callable<V>, V>(self, request: R, response: R::Response) -> SpecGiven {
        self.given([SpecStep::of_call(StepKind::Response, &request).with_data(&response)])
    }

    /// Like [`Spec::then_refusal`], before the request under test.
    pub fn given_refusal<V>(
        self,
        request: impl Callable<V>,
        refusal: impl NamedRefusal,
    ) -> SpecGiven {
        self.given([SpecStep::of_call(StepKind::Refusal, &request).with_refusal(refusal)])
    }
}

/// Each step follows the events and steps so far. Like [`Spec::records`], these methods panic if the
/// spec expects a refusal.
impl Spec {
    /// Expects an outside call, or any call of a workflow.
    #[must_use]
    pub fn calls<V>(self, request: impl Callable<V>) -> Spec {
        self.records([SpecStep::of_call(StepKind::Call, &request)])
    }

    /// Expects that a workflow calls the tenant with this name.
    #[must_use]
    pub fn calls_tenant<R: Sendable>(self, tenant: &str, request: R) -> Spec {
        let request = AnyRequest::new(R::FULL_NAME, request.encode_to_vec());
        self.records([SpecStep {
            party: tenant.to_owned(),
            ..SpecStep::new(StepKind::Call, request)
        }])
    }

    /// Combines [`Spec::calls`] and [`Spec::then_response`].
    #[must_use]
    pub fn calls_and_gets<R: Callable<V>, V>(self, request: R, response: R::Response) -> Spec {
        self.records([SpecStep::of_call(StepKind::Call, &request)]).then_response(request, response)
    }

    /// Delivers the response to an open call, or to a message with a reply.
    #[must_use]
    pub fn then_response<R: Callable<V>, V>(self, request: R, response: R::Response) -> Spec {
        self.records([SpecStep::of_call(StepKind::Response, &request).with_data(&response)])
    }

    /// Delivers a refusal instead of a response.
    #[must_use]
    pub fn then_refusal<V>(self, request: impl Callable<V>, refusal: impl NamedRefusal) -> Spec {
        self.records([SpecStep::of_call(StepKind::Refusal, &request).with_refusal(refusal)])
    }

    /// Ends an outside call with DEADLINE_EXCEEDED. No time passes.
    #[must_use]
    pub fn then_deadline<V>(self, request: impl Callable<V>) -> Spec {
        self.then_refusal(request, Code::DeadlineExceeded)
    }

    /// Lets time pass. Sleeps end, and timers fire.
    #[must_use]
    pub fn then_wait(self, duration: Duration) -> Spec {
        let step = SpecStep { kind: StepKind::Wait.into(), ..SpecStep::default() };
        self.records([step.with_data(&duration)])
    }

    /// Sends another request with all roles, such as a webhook that signals a run. It must succeed.
    #[must_use]
    pub fn then_request(self, request: impl Request) -> Spec {
        self.records([SpecStep::new(StepKind::Request, AnyRequest::of(&request))])
    }

    /// Like [`Spec::then_request`], sent by a user as in [`SpecGiven::as_user`].
    #[must_use]
    pub fn then_request_by(self, user: &str, request: impl Request) -> Spec {
        let step = SpecStep::new(StepKind::Request, AnyRequest::of(&request));
        self.records([SpecStep { party: with_roles(user), ..step }])
    }

    /// Expects that a run of the workflow `W` ends with this result.
    #[must_use]
    pub fn completes<W: WorkflowMethod>(self, output: W::Output) -> Spec {
        self.records([SpecStep::of_run::<W>(StepKind::Completion).with_data(&output)])
    }

    /// Expects that a run ends with a refusal of this name, after its compensations.
    #[must_use]
    pub fn fails<W: WorkflowMethod>(self, refusal: impl NamedRefusal) -> Spec {
        let (refusal, _) = refusal.into_parts();
        self.records([SpecStep { refusal, ..SpecStep::of_run::<W>(StepKind::Failure) }])
    }

    /// Expects that a run is parked.
    #[must_use]
    pub fn parks<W: WorkflowMethod>(self) -> Spec {
        self.records([SpecStep::of_run::<W>(StepKind::Parking)])
    }
}
