//! Three replicas without a network: one executes requests, and the others apply its entries.

use std::sync::Arc;

use onebox_replica::{ExecutionOutcome, Executor, Limits};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::function::registry::{FunctionCommand, Registry, Verb};
use onebox_service::function::{self, ModuleId};
use onebox_service::{
    ANONYMOUS, Caller, Code, Context, Failure, Method, Outcome, Refusal, Service, Time, execute,
};
use onebox_store::memory::MemoryDisk;
use onebox_store::names::NodeId;
use onebox_store::state::{State, StateOptions};
use onebox_store::{LogIndex, Term};
use prost::Message;

pub(crate) const NOW: Time = Time(1_000_000);

pub(crate) fn empty_state(hash_seed: u64) -> State {
    let (node, flush_bytes_target) = (NodeId(1), usize::MAX / 4);
    let options = StateOptions { cache_bytes: 1 << 20, hash_seed, flush_bytes_target, node };
    State::open(Arc::new(MemoryDisk::new()), options).unwrap().0
}

pub(crate) struct Replicas {
    service: Arc<dyn Service>,
    executors: [Executor; 3],
    session: SessionId,
    sequence: u64,
    /// The tenant of the next requests: `default` or `other`.
    pub(crate) tenant: &'static str,
    /// The idempotency key of the next requests.
    pub(crate) key: Option<String>,
    /// The sender of the next requests.
    pub(crate) caller: Caller,
}

impl Replicas {
    pub(crate) fn new(service: impl Service) -> Replicas {
        let service: Arc<dyn Service> = Arc::new(service);
        let executors = [1, 2, 3].map(|hash_seed| {
            Executor::new(Arc::clone(&service), Limits::default(), empty_state(hash_seed))
        });
        let (session, tenant, caller) = (SessionId(0), "default", ANONYMOUS.clone());
        let mut replicas =
            Replicas { service, executors, session, sequence: 0, tenant, key: None, caller };
        let Reply::Opened(session) = replicas.execute(Command::OpenSession) else { panic!() };
        (replicas.session, replicas.sequence) = (session, 0);
        replicas.execute(Command::CreateTenant { name: "other".into() });
        replicas
    }

    pub(crate) fn state(&self) -> &State {
        self.executors[0].state()
    }

    /// Verifies, stores and activates a module.
    pub(crate) fn push(&mut self, code: &[u8]) -> Result<ModuleId, String> {
        let schema = self.service.schema();
        let program = function::runtime(schema)?.compile(code)?;
        let methods = function::methods_of(schema, &*program)?.into_iter();
        let methods = methods.map(|method| schema.info(method).name.to_owned()).collect();
        self.command(&FunctionCommand::store("test", methods, code.to_vec())).unwrap();
        self.change(Verb::Activate, program.id());
        Ok(program.id())
    }

    pub(crate) fn change(&mut self, verb: Verb, id: ModuleId) {
        self.command(&FunctionCommand::change(verb, id, self.registry().revision)).unwrap();
    }

    pub(crate) fn command(&mut self, command: &FunctionCommand) -> Outcome<()> {
        if self.registry().after(command, NOW)?.is_some() {
            self.entry(|leader| leader.change_functions(command).unwrap());
        }
        Ok(())
    }

    pub(crate) fn registry(&self) -> Registry {
        Registry::read(self.state()).unwrap()
    }

    /// Sends a request. A request that fails must leave the state unchanged.
    pub(crate) fn call<M: Method>(&mut self, request: &M::Request) -> Outcome<M::Response> {
        let (body, before) = (request.encode_to_vec(), self.state().digest());
        let response = if self.service.schema().info(M::ID).read_only {
            let tenant = onebox_replica::tenant(self.state(), self.tenant).unwrap().unwrap();
            let budget = Limits::default().query_budget;
            let context = Context {
                tenant,
                now: NOW,
                seed: 0,
                budget,
                caller: &self.caller,
                trigger: onebox_service::Trigger::None,
            };
            match execute::query(&*self.service, M::ID, &body, self.state(), &context) {
                Ok(response) => Ok(response),
                Err(Failure::Refused(refusal)) => Err(refusal),
                Err(Failure::Bug(bug)) => Err(Refusal::platform(Code::Internal, bug)),
                Err(Failure::Fault(fault)) => panic!("{fault}"),
            }
        } else {
            let (tenant, key, caller) =
                (self.tenant.to_owned(), self.key.clone(), self.caller.clone());
            match self.execute(Command::Call {
                tenant,
                method: M::ID,
                body: body.into(),
                key,
                caller,
            }) {
                Reply::Done { response, .. } | Reply::NoChange(response) => Ok(response),
                Reply::Refused(refusal) => Err(refusal),
                reply => panic!("{reply:?}"),
            }
        };
        assert!(response.is_ok() || self.state().digest() == before, "{response:?}");
        Ok(M::Response::decode(&response?[..]).unwrap())
    }

    fn execute(&mut self, command: Command) -> Reply {
        self.sequence += 1;
        let (session, sequence) = (self.session, Sequence(self.sequence));
        let id = RequestId { session, sequence, not_after: Time(u64::MAX) };
        let attempt = Attempt { id, acknowledged_below: sequence, command };
        let (ExecutionOutcome::TookEffect(reply)
        | ExecutionOutcome::NoEffect(reply)
        | ExecutionOutcome::Bug { reply, .. }) =
            self.entry(|leader| leader.execute(&attempt, onebox_replica::Room::Enough).unwrap());
        reply
    }

    /// Commits one entry on all replicas, and compares their states.
    fn entry<T>(&mut self, execute: impl FnOnce(&mut Executor) -> T) -> T {
        let [leader, followers @ ..] = &mut self.executors;
        leader.begin_entry(NOW, self.sequence).unwrap();
        let result = execute(leader);
        if leader.is_empty() {
            return result;
        }
        let (entry, index) = (leader.seal_entry().unwrap(), leader.state().applied().index.0 + 1);
        for follower in followers {
            follower.apply_entry(LogIndex(index), &entry).unwrap();
            assert_eq!(follower.state().digest(), leader.state().digest());
        }
        for executor in &mut self.executors {
            executor.state_mut().commit_entry(LogIndex(index), Term(1), NOW);
        }
        result
    }
}
