//! A tenant with one run, whose replies and timers a test delivers in the order that it chooses.

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::Run;
use onebox_service::message::{MessageSent, Receipt};
use onebox_service::timer::{self, Timer, TimerId};
use onebox_service::workflow::{self, Wake, WakeAction, Workflow, WorkflowMethod};
use onebox_service::{
    Context, Event, Failure, Format, Method, MethodId, Outcome, Request, Sealed, Sendable,
    TenantId, Time, Tx, format,
};
use prost::Message;

use crate::fixture::{TestKeyspace, UNLIMITED, context, replay, run};

pub(super) const TENANT: TenantId = TenantId(3);

/// The request of the workflows and of their calls.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Text(#[prost(string, tag = "1")] pub(super) String);

pub(super) fn text(text: &str) -> Text {
    Text(text.to_owned())
}

impl Sendable for Text {
    const SERVICE: &'static str = "other";
    const FULL_NAME: &'static str = "other.v1.Text";
    type Response = String;
}

impl Request for Text {
    type Method = Build<0>;
    const NAME: &'static str = "fixture.v1.Text";
}

/// The same method in different builds.
pub(super) struct Build<const NUMBER: u32>;

impl<const NUMBER: u32> Method for Build<NUMBER> {
    type Request = Text;
    type Response = u64;
    const ID: MethodId = MethodId(0);
    const NAME: &'static str = "Run";
}

impl<const NUMBER: u32> WorkflowMethod for Build<NUMBER> {
    type Output = String;
    const FIELDS: [u32; 5] = [1, 2, 3, 4, 5];
}

#[derive(Clone)]
pub(super) struct World {
    pub(super) rows: TestKeyspace,
    pub(super) resume: fn(&mut Tx<'_>, Wake),
    pub(super) sent: Vec<MessageSent>,
    seed: u64,
}

impl World {
    pub(super) fn start<W: Workflow<Request = Text>>(request: &str) -> Result<World, Failure> {
        let (mut rows, request) = (TestKeyspace::default(), text(request));
        format::set_active(&mut rows, Format::NEWEST).unwrap();
        let mut world = World { rows, resume: workflow::resume::<W>, sent: Vec::new(), seed: 0 };
        world.request(move |tx| drop(workflow::start::<W>(tx, &request).unwrap()))?;
        Ok(world)
    }

    /// Runs a feature, and checks that a follower computes the same rows from its events.
    pub(super) fn request(
        &mut self,
        feature: impl Fn(&mut Tx<'_>) + Send + Sync + 'static,
    ) -> Result<(), Failure> {
        let mut leader = self.rows.clone();
        self.seed += 1;
        let ran = run(&mut leader, &Context { seed: self.seed, ..context(UNLIMITED) }, move |tx| {
            feature(tx);
            Ok(Vec::new())
        });
        ran.outcome?;
        replay(&ran.recorded, &mut self.rows).unwrap();
        assert_eq!(self.rows.rows, leader.rows);
        let sent = ran.recorded.iter().filter(|(id, _)| *id == MessageSent::ID);
        self.sent.extend(sent.map(|(_, event)| MessageSent::decode(event).unwrap()));
        Ok(())
    }

    pub(super) fn calls(&self) -> Vec<String> {
        self.sent.iter().map(|sent| String::decode(&sent.request.value[..]).unwrap()).collect()
    }

    /// Delivers the result of the newest call with this text.
    pub(super) fn reply(&mut self, call: &str, outcome: Outcome<&str>) {
        let sent = self.sent[self.calls().iter().rposition(|it| it == call).unwrap()].clone();
        let receipt = Receipt::of(1, outcome.map(|response| text(response).encode_to_vec()));
        let wake = Wake::of(&sent.into_reply("fixture", &receipt).unwrap().request.value).unwrap();
        self.wake(wake).unwrap();
    }

    pub(super) fn operate(&mut self, action: WakeAction) -> Result<(), Failure> {
        self.wake(Wake { run: 1, action: action.into(), ..Wake::default() })
    }

    pub(super) fn fire_next_timer(&mut self) {
        let timer = self.timers().into_iter().min_by_key(|timer| timer.due).unwrap();
        let wake = Wake::in_request(timer.request.as_ref().unwrap()).unwrap();
        self.request(move |tx| tx.record(timer.fired(Time(0)).unwrap())).unwrap();
        self.wake(wake).unwrap();
    }

    pub(super) fn timers(&self) -> Vec<Timer> {
        let mut timers = Vec::new();
        let mut add = |timer| {
            timers.push(timer);
            std::ops::ControlFlow::Continue(())
        };
        timer::list(&self.rows, TENANT, TimerId(0), &mut add).unwrap();
        timers
    }

    /// Returns the state of the run, with its result or refusal.
    pub(super) fn state(&self) -> String {
        let run = self.run().unwrap();
        let response = String::decode(&run.response[..]).unwrap();
        format!("{:?} {response}{}", run.state(), run.refusal).trim().to_owned()
    }

    pub(super) fn run(&self) -> Option<Run> {
        Some(Run::get(&self.rows, TENANT, &1).unwrap()?.map(Sealed::into_stored))
    }

    pub(super) fn wake(&mut self, wake: Wake) -> Result<(), Failure> {
        let resume = self.resume;
        self.request(move |tx| resume(tx, wake.clone()))
    }
}
