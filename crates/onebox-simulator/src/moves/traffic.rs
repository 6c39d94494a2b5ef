//! Sends the requests of callers and dispatchers through gateways, which follow redirects.

use std::collections::BTreeMap;

use onebox_client::{CallId, NetworkClient, NetworkEffect, Now, Outcome, ReadTarget};
use onebox_replica::dispatcher::{Action, Completion, TaskId};
use onebox_replica::{Consistency, Input, Read, Token};
use onebox_service::attempt::{Command, Reply};
use onebox_service::delivery::{CommittedEvent, DeliveryResponse, EventsPage, ReadEvents};
use onebox_service::timer::AnyRequest;
use onebox_service::{ANONYMOUS, Code, Refusal, Time};
use prost::Message;

use super::{GATEWAYS, MACHINES, SECOND, TENANT, Then, World};
use crate::machine::{ReplicaId, START};
use crate::workload::{Call, CallResult, Operation, Workload};

type Response = Result<Vec<u8>, Refusal>;

/// A gateway with the production client of each partition.
pub(super) struct Gateway {
    clients: Vec<NetworkClient<Read>>,
    /// The cached partition of the tenant that moves.
    placement: usize,
    pending: BTreeMap<u64, Then<Response>>,
}

impl Gateway {
    pub(super) fn new(partitions: usize) -> Gateway {
        let clients = (0..partitions).map(|_| NetworkClient::new((1..=MACHINES as u64).collect()));
        Gateway { clients: clients.collect(), placement: 0, pending: BTreeMap::new() }
    }
}

impl World {
    pub(super) fn tick_gateways(&mut self) {
        self.after(SECOND / 50, World::tick_gateways);
        for gateway in 0..GATEWAYS {
            for partition in 0..self.plan.partitions {
                self.step_client(gateway, partition, NetworkClient::tick);
            }
        }
    }

    pub(super) fn create_tenant(&mut self) {
        self.call(Command::CreateTenant { name: TENANT.to_owned() }, |world, response| {
            if response.is_err_and(|refusal| {
                ![Code::AlreadyExists, Code::FailedPrecondition].contains(&refusal.code)
            }) {
                world.create_tenant();
            }
        });
    }

    pub(super) fn send_request(&mut self) {
        if self.random.one_in(40) {
            let event = self.workload.followed_event(&mut self.random).expect("it has a source");
            let (source, name) = self.workload.service().followed_events()[0];
            let events = self.history.messages.sources.entry((1, source.to_owned())).or_default();
            events.push(AnyRequest::new(name, event.body));
        }
        let (number, call) =
            (self.history.operations.len(), self.workload.next_call(0, &mut self.random));
        let key = (!call.read_only && self.random.one_in(4)).then(|| number.to_string());
        let (has_key, Call { method, body, .. }) = (key.is_some(), call.clone());
        let (tenant, caller) = (TENANT.to_owned(), ANONYMOUS.clone());
        let command = Command::Call { tenant, method, body, key: key.clone(), caller };
        let (consistency, invoked) = (Consistency::Linearizable, self.now);
        let operation =
            Operation { client: 0, tenant: 1, call, key, consistency, invoked, result: None };
        self.history.operations.push(operation);
        self.call(command.clone(), move |world, response| {
            let result = match response {
                Ok(response) => CallResult::Done(response),
                Err(Refusal { code: Code::Unknown | Code::DeadlineExceeded, .. }) => {
                    CallResult::Unknown
                }
                // An erasure deletes the retained response to a write whose first reply was lost.
                Err(refusal)
                    if refusal.message.contains("was erased")
                        && world.history.is_committed(number) =>
                {
                    CallResult::Unknown
                }
                Err(refusal) => CallResult::Refused(refusal),
            };
            if has_key && !matches!(result, CallResult::Refused(_)) {
                let delay = world.random.below(SECOND);
                world.after(delay, |world| world.call(command, |_, _| {}));
            }
            world.history.operations[number].result = Some((world.now, result));
        });
    }

    /// Performs an action of a dispatcher.
    pub(super) fn dispatch(&mut self, id: ReplicaId, task: TaskId, action: Action) {
        let incarnation = self.machines[id.machine].incarnation;
        let complete = move |world: &mut World, completion| {
            let machine = &mut world.machines[id.machine];
            if machine.incarnation == incarnation
                && let Some(running) = machine.running_mut(id.partition)
            {
                running.dispatcher.complete(world.now, task, completion);
            }
        };
        match action {
            Action::Execute(to, command) => {
                let command =
                    Command::Delivery { tenant: to.tenant, body: command.encode_to_vec() };
                self.call(command, |world, response| {
                    let decode =
                        |it: Vec<u8>| DeliveryResponse::decode(&it[..]).expect("it is valid");
                    complete(
                        world,
                        response.map(decode).map_or_else(Into::into, Completion::Executed),
                    );
                });
            }
            Action::Read(from, read) if from.tenant == TENANT => {
                let page = self.followed_events(&read);
                complete(self, Completion::Read(page));
            }
            // The source has no events for `default`, and no tenant has a webhook.
            Action::Read(..) | Action::Post { .. } => {}
        }
    }

    fn followed_events(&self, read: &ReadEvents) -> EventsPage {
        let all = (1u64..).zip(self.history.messages.sources.values().flatten());
        let new = all.skip(read.after.parse().unwrap_or(0)).take(read.limit as usize);
        let events = Vec::from_iter(new.map(|(sequence, event)| {
            let (id, name) = (sequence.to_string().into(), event.name().to_owned().into());
            CommittedEvent { id, sequence, name, data: event.value.clone().into(), json: "".into() }
        }));
        let next = events.last().map_or_else(|| read.after.clone(), CommittedEvent::position);
        EventsPage { events, next, is_at_end: false, passed: None }
    }

    fn call(&mut self, command: Command, then: impl FnOnce(&mut World, Response) + 'static) {
        let gateway = self.random.index(GATEWAYS);
        self.send(gateway, command, self.now, Box::new(then));
    }

    fn send(&mut self, gateway: usize, command: Command, began: u64, then: Then<Response>) {
        let is_default = matches!(&command, Command::Delivery { tenant, .. } if tenant != TENANT);
        let partition = if is_default { 0 } else { self.gateways[gateway].placement };
        let (number, again) = (self.next_number(), command.clone());
        let deadline = began + self.plan.request_timeout;
        let follow = move |world: &mut World, response: Response| match response
            .as_ref()
            .err()
            .and_then(Refusal::tenant_partition)
        {
            None => then(world, response),
            Some(_) if world.now >= deadline => then(world, Err(Code::Unavailable.into())),
            Some(partition) => {
                world.count("redirects");
                world.gateways[gateway].placement = partition as usize;
                let delay = (world.now - began) / 4;
                world.after(delay, move |world| world.send(gateway, again, began, then));
            }
        };
        self.gateways[gateway].pending.insert(number, Box::new(follow));
        let schema = self.workload.service().schema();
        self.step_client(gateway, partition, |client, now| match command {
            Command::Call { tenant, method, body, .. } if schema.info(method).read_only => {
                let (token, consistency) = (Token(0), Consistency::Linearizable);
                let read = Read { token, tenant, method, body, consistency, deadline };
                client.read(now, number, read, ReadTarget::Leader, deadline)
            }
            command => client.call(now, CallId(number), command, deadline),
        });
    }

    /// Passes an input to a client, and performs the effects.
    fn step_client(
        &mut self,
        gateway: usize,
        partition: usize,
        step: impl FnOnce(&mut NetworkClient<Read>, Now) -> Vec<NetworkEffect<Read>>,
    ) {
        let now = Now { uptime: self.now, log: Time(START + self.now) };
        for effect in step(&mut self.gateways[gateway].clients[partition], now) {
            self.perform(gateway, partition, effect);
        }
    }

    fn perform(&mut self, gateway: usize, partition: usize, effect: NetworkEffect<Read>) {
        let replica = |node: u64| ReplicaId { machine: node as usize - 1, partition };
        let (number, response) = match effect {
            NetworkEffect::SendAttempt { to, attempt } => {
                let (id, input) = (attempt.id, |token| Input::Attempt(token, attempt));
                return self.request(
                    MACHINES + gateway,
                    replica(to),
                    input,
                    move |world, reply| {
                        world.step_client(gateway, partition, |it, now| {
                            it.reply(now, to, id, reply)
                        });
                    },
                );
            }
            NetworkEffect::SendRead { to, number, read } => {
                let input = |token| Input::Read(Read { token, ..read });
                return self.request(
                    MACHINES + gateway,
                    replica(to),
                    input,
                    move |world, reply| {
                        world.step_client(gateway, partition, |it, now| {
                            it.read_reply(now, to, number, reply)
                        });
                    },
                );
            }
            NetworkEffect::Complete(CallId(number), result) => match result.outcome {
                Outcome::Done { response, .. } => (number, Ok(response)),
                Outcome::Refused(refusal) => (number, Err(refusal)),
                Outcome::Overloaded => (number, Err(Code::ResourceExhausted.into())),
            },
            NetworkEffect::CompleteRead(number, reply) => match reply {
                Some(Reply::Done { response, .. }) => (number, Ok(response)),
                Some(Reply::Refused(refusal)) => (number, Err(refusal)),
                Some(_) | None => (number, Err(Code::Unavailable.into())),
            },
        };
        self.gateways[gateway].pending.remove(&number).expect("a call ends once")(self, response);
    }
}
