//! A replica on a memory disk. Tests decide when time passes, frames are synced and jobs run.
//!
//! [`RecordingHost`] records the replica's effects in the order in which they were performed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use onebox_replica::entry::Entry;
use onebox_replica::replica::{Opened, ReplicaConfig, TICK_MICROS};
use onebox_replica::turn::{Host, take_turn};
use onebox_replica::{
    AckPolicy, Bootstrap, Clock, Consistency, Durability, Input, Job, Limits, Notice, Origin,
    PeerMessage, PersistBatch, Query, Read, Replica, StopReason, Token,
};
use onebox_service::attempt::{
    Attempt, Command, Reply, RequestId, RequestStatus, Sequence, SessionId,
};
use onebox_service::execute::{self, Context};
use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::timer::{self, Timer, TimerId};
use onebox_service::{Code, Failure, Keyspace, MethodId, Service, TenantId, Time};
use onebox_store::log::LogWriter;
use onebox_store::memory::MemoryDisk;
use onebox_store::state::{Retired, View};
use onebox_store::{Disk, LogIndex, NodeId};
use prost::Message;

use crate::service::{Cells, GET, Replay, Request, Response, SET};

/// The wall clock at the start of every test, in microseconds.
pub(crate) const START: u64 = 1_000_000_000_000;
/// A deadline that no test reaches.
pub(crate) const NEVER: Time = Time(u64::MAX / 2);
pub(crate) const SECOND: u64 = 1_000_000;

/// An effect that the host performed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    Persist,
    Publish(LogIndex),
    Reply(Token),
    RequestStatus(Token),
    Query(Token),
    Job(&'static str),
    Stop,
}

/// Records the effects of a replica.
#[derive(Default)]
pub(crate) struct RecordingHost {
    pub(crate) effects: Vec<Effect>,
    pub(crate) frame: Option<PersistBatch>,
    pub(crate) messages: Vec<Box<PeerMessage>>,
    pub(crate) jobs: VecDeque<Job>,
    pub(crate) replies: BTreeMap<Token, (Reply, LogIndex)>,
    pub(crate) request_statuses: BTreeMap<Token, RequestStatus>,
    pub(crate) queries: BTreeMap<Token, Query>,
    pub(crate) notices: Vec<Notice>,
    pub(crate) stop: Option<StopReason>,
    pub(crate) drained: bool,
}

impl Host for RecordingHost {
    fn persist(&mut self, batch: PersistBatch) {
        assert!(self.frame.is_none(), "at most one frame is being written");
        self.effects.push(Effect::Persist);
        self.frame = Some(batch);
    }
    fn send(&mut self, message: Box<PeerMessage>) {
        self.messages.push(message);
    }
    fn publish(&mut self, view: View) {
        self.effects.push(Effect::Publish(view.position().index));
    }
    fn reply(&mut self, to: Token, reply: Reply, at: LogIndex) {
        self.effects.push(Effect::Reply(to));
        assert!(self.replies.insert(to, (reply, at)).is_none(), "{to:?} gets one reply");
    }
    fn send_request_status(&mut self, to: Token, request_status: RequestStatus) {
        self.effects.push(Effect::RequestStatus(to));
        assert!(
            self.request_statuses.insert(to, request_status).is_none(),
            "{to:?} gets one reply"
        );
    }
    fn query(&mut self, query: Query) {
        self.effects.push(Effect::Query(query.token));
        self.queries.insert(query.token, query);
    }
    fn start(&mut self, job: Job) {
        self.effects.push(Effect::Job(match job {
            Job::Flush(_) => "flush",
            Job::Merge(_) => "merge",
            Job::Survey(_) => "survey",
            Job::LoadTokens(_) => "load tokens",
            Job::PreallocateSegment { .. } => "spare",
            Job::Archive(_) => "archive",
            Job::ReadArchive(_) => "read archive",
            Job::TrimHistory(_) => "trim",
            Job::CopyToHistory(_) => "copy",
            Job::RemoveSegments(_) => "remove segments",
            Job::Prefetch(_) => "prefetch",
            Job::DestroyKeys(_) | Job::DestroyPersonKeys(_) => "destroy keys",
            Job::SetUncleanFile { .. } => "set unclean file",
            Job::Scrub { .. } => "scrub",
            Job::ScrubLog(_) => "log scrub",
            Job::ReadRows(_) => "read rows",
            Job::Import(_) => "import",
            Job::ReadHistory(_) => "read history",
            Job::WriteHistory(_) => "write history",
            Job::HistoryUpkeep(_) => "history upkeep",
            Job::ReadEntries(_) => "read entries",
        }));
        self.jobs.push_back(job);
    }
    fn discard(&mut self, _: Retired) {}
    fn notify(&mut self, notice: Notice) {
        self.notices.push(notice);
    }
    fn drained(&mut self) {
        self.drained = true;
    }
    fn stop(&mut self, stop: StopReason) {
        self.effects.push(Effect::Stop);
        assert!(self.stop.replace(stop).is_none(), "the replica stops once");
    }
}

/// The configuration that differs between the members of a partition.
pub(crate) struct Member {
    pub(crate) node: NodeId,
    pub(crate) bootstrap: Bootstrap,
    pub(crate) origin: Origin,
    pub(crate) ack_policy: AckPolicy,
    pub(crate) durability: Durability,
    pub(crate) format_max: onebox_service::Format,
}

pub(crate) struct Harness {
    pub(crate) disk: MemoryDisk,
    pub(crate) replica: Replica,
    pub(crate) host: RecordingHost,
    writer: LogWriter,
    /// Inputs for the next turn.
    pub(crate) inputs: Vec<Input>,
    pub(crate) limits: Limits,
    pub(crate) clock: Clock,
    pub(crate) segment_bytes: u64,
    flush_bytes: usize,
    pub(crate) member: Member,
    tokens: u64,
    sequence: u64,
    /// Sizes of all entries that were written to the log.
    pub(crate) entry_bytes: Vec<usize>,
    /// The tenant, the first number and the number of the events of each record in the log.
    pub(crate) events: Vec<(TenantId, u64, u32)>,
}

impl Member {
    /// Returns the only voter of a partition.
    pub(crate) fn single(format_max: onebox_service::Format) -> Member {
        Member {
            node: NodeId(7),
            bootstrap: Bootstrap::Single,
            origin: Origin::WithCluster,
            ack_policy: AckPolicy::Committed,
            durability: Durability::Disk,
            format_max,
        }
    }
}

impl Harness {
    /// Returns a new replica that is the only voter and serves requests.
    pub(crate) fn new(limits: Limits) -> Harness {
        Harness::sized(limits, 4 << 20, usize::MAX / 4)
    }

    pub(crate) fn sized(limits: Limits, segment_bytes: u64, flush_bytes: usize) -> Harness {
        let clock = Clock { wall: Time(START), uptime: 0 };
        let member = Member::single(onebox_service::Format::NEWEST);
        let mut harness = Harness::open(
            MemoryDisk::new(),
            limits,
            Arc::new(Cells(Replay::Correct)),
            clock,
            (segment_bytes, flush_bytes),
            member,
        );
        harness.run_until_idle();
        assert!(harness.replica.status().accepts_writes, "a new replica serves requests");
        harness
    }

    /// Returns one of several replicas, before its first turn.
    pub(crate) fn member(
        limits: Limits,
        segment_bytes: u64,
        flush_bytes: usize,
        member: Member,
    ) -> Harness {
        let clock = Clock { wall: Time(START), uptime: 0 };
        Harness::open(
            MemoryDisk::new(),
            limits,
            Arc::new(Cells(Replay::Correct)),
            clock,
            (segment_bytes, flush_bytes),
            member,
        )
    }

    fn open(
        disk: MemoryDisk,
        limits: Limits,
        service: Arc<dyn Service>,
        clock: Clock,
        (segment_bytes, flush_bytes): (u64, usize),
        member: Member,
    ) -> Harness {
        let config = ReplicaConfig {
            limits,
            node: member.node,
            seed: 9,
            random_key: [9; 32],
            segment_bytes,
            cache_bytes: 1 << 20,
            flush_bytes_target: flush_bytes,
            election_ticks: 10,
            bootstrap: member.bootstrap.clone(),
            origin: member.origin,
            ack_policy: member.ack_policy,
            durability: member.durability,
            format_max: member.format_max,
        };
        let shared: Arc<dyn Disk> = Arc::new(disk.clone());
        let Opened { replica, writer, .. } =
            Replica::open(&shared, service, config).expect("the replica opens");
        let host = RecordingHost::default();
        let inputs = Vec::new();
        Harness {
            disk,
            replica,
            host,
            writer,
            inputs,
            limits,
            clock,
            segment_bytes,
            flush_bytes,
            member,
            tokens: 0,
            sequence: 10_000,
            entry_bytes: Vec::new(),
            events: Vec::new(),
        }
    }

    /// Restarts the process on the same disk. Returns the replica before its first turn.
    pub(crate) fn reopened(self, limits: Limits, replay: Replay) -> Harness {
        self.reopened_with(limits, Arc::new(Cells(replay)))
    }

    /// Restarts the process with another build. Returns the replica before its first turn.
    pub(crate) fn reopened_with(self, limits: Limits, service: Arc<dyn Service>) -> Harness {
        let Harness {
            disk,
            replica,
            writer,
            clock,
            segment_bytes,
            flush_bytes,
            member,
            tokens,
            sequence,
            events,
            ..
        } = self;
        drop((replica, writer));
        disk.restart_process();
        let clock = Clock { wall: clock.wall, uptime: 0 };
        let harness =
            Harness::open(disk, limits, service, clock, (segment_bytes, flush_bytes), member);
        Harness { tokens, sequence, events, ..harness }
    }

    /// Restarts the process on the same disk, and checks that the replica recovers its state.
    pub(crate) fn restarted(self, limits: Limits) -> Harness {
        let before = self.replica.digests();
        let mut harness = self.reopened(limits, Replay::Correct);
        harness.run_until_idle();
        assert!(
            harness.replica.status().accepts_writes,
            "the replica serves again; {:?}",
            harness.host.stop
        );
        assert_eq!(
            harness.replica.digests(),
            before,
            "hash chain and state digest after the replay"
        );
        harness
    }

    pub(crate) fn advance_clock(&mut self, micros: u64) {
        self.clock =
            Clock { wall: self.clock.wall.plus_micros(micros), uptime: self.clock.uptime + micros };
    }

    pub(crate) fn tick(&mut self) {
        self.advance_clock(TICK_MICROS);
        self.inputs.push(Input::Tick);
    }

    /// Runs one turn. Returns true if another should follow immediately.
    pub(crate) fn turn(&mut self) -> bool {
        take_turn(&mut self.replica, self.clock, self.inputs.drain(..), &mut self.host)
    }

    /// Writes and syncs the pending frame. The replica receives the result in the next turn.
    pub(crate) fn sync_frame(&mut self) {
        let Some(PersistBatch { number, batch, has_preallocated_segment }) = self.host.frame.take()
        else {
            return;
        };
        if has_preallocated_segment {
            self.writer.on_preallocated();
        }
        self.entry_bytes
            .extend(batch.entries.iter().map(|entry| entry.data.len()).filter(|bytes| *bytes > 0));
        for entry in batch.entries.iter().filter(|entry| entry.kind == 0) {
            let entry = Entry::decode(&entry.data).expect("entries decode");
            let records = entry.records().map(|record| record.expect("records decode"));
            self.events.extend(
                records.map(|record| (record.tenant, record.first_event, record.event_count)),
            );
        }
        self.inputs.push(match self.writer.append(&batch) {
            Ok(appended) => Input::Persisted {
                number,
                appended,
                needs_preallocation: self.writer.needs_preallocation(),
            },
            Err(fault) => Input::StorageFailed(fault),
        });
    }

    /// Runs all pending jobs. The replica receives the results in the next turn.
    pub(crate) fn run_jobs(&mut self) {
        for job in std::mem::take(&mut self.host.jobs) {
            self.inputs.push(Input::JobDone(job.run(&self.disk)));
        }
    }

    /// Runs turns, syncs and jobs until there is nothing left to do.
    pub(crate) fn run_until_idle(&mut self) {
        for _ in 0..10_000 {
            let again = self.turn();
            self.sync_frame();
            self.run_jobs();
            if !again && self.inputs.is_empty() {
                assert!(self.host.messages.is_empty(), "a single member sends no messages");
                return;
            }
        }
        panic!("the replica does not become idle");
    }

    pub(crate) fn token(&mut self) -> Token {
        self.tokens += 1;
        Token(self.tokens)
    }

    /// Adds an attempt to the inputs of the next turn.
    pub(crate) fn send(&mut self, attempt: Attempt) -> Token {
        let token = self.token();
        self.inputs.push(Input::Attempt(token, attempt));
        token
    }

    pub(crate) fn reply(&self, token: Token) -> Option<&Reply> {
        self.host.replies.get(&token).map(|(reply, _)| reply)
    }

    /// Sends an attempt and returns the reply.
    pub(crate) fn execute(&mut self, attempt: Attempt) -> Reply {
        let token = self.send(attempt);
        self.run_until_idle();
        self.reply(token).expect("every attempt gets a reply").clone()
    }

    /// Checks that the events of each tenant in the log are numbered without gaps. Returns the number
    /// of events of each tenant.
    #[track_caller]
    pub(crate) fn event_counts(&self) -> BTreeMap<TenantId, u64> {
        let mut counts = BTreeMap::new();
        for (tenant, first, count) in self.events.iter().filter(|(_, _, count)| *count > 0) {
            let last = counts.entry(*tenant).or_insert(0);
            assert_eq!(*first, *last + 1, "the next event of {tenant}");
            *last += u64::from(*count);
        }
        counts
    }

    pub(crate) fn open_session(&mut self) -> Reply {
        self.execute(Attempt {
            id: id(0, 0),
            acknowledged_below: Sequence(0),
            command: Command::OpenSession,
        })
    }

    pub(crate) fn session(&mut self) -> u64 {
        match self.open_session() {
            Reply::Opened(SessionId(session)) => session,
            other => panic!("expected an opened session, got {other:?}"),
        }
    }

    /// Returns an unused sequence number. Tests choose numbers below 10,000 themselves.
    pub(crate) fn next(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Writes a cell and checks that the request takes effect.
    pub(crate) fn set(&mut self, session: u64, key: &str, value: &[u8]) {
        let sequence = self.next();
        let reply = self.execute(set(session, sequence, key, value));
        assert!(matches!(reply, Reply::Done { repeated: false, .. }), "{reply:?}");
    }

    pub(crate) fn request_status(&mut self, id: RequestId) -> RequestStatus {
        let token = self.token();
        self.inputs.push(Input::RequestStatus(token, id, "default".to_owned()));
        self.run_until_idle();
        self.host.request_statuses.get(&token).expect("every status query gets a response").clone()
    }

    pub(crate) fn read(&mut self, key: &str) -> Token {
        self.read_as(key, Consistency::Linearizable)
    }

    pub(crate) fn read_at_least(&mut self, key: &str, position: LogIndex) -> Token {
        self.read_as(key, Consistency::AtLeast(position))
    }

    fn read_as(&mut self, key: &str, consistency: Consistency) -> Token {
        let token = self.token();
        let body = Request { key: key.to_owned(), ..Request::default() }.encode_to_vec();
        let deadline = self.clock.uptime + SECOND;
        self.inputs.push(Input::Read(Read {
            caller: onebox_service::ANONYMOUS.clone(),
            token,
            tenant: "default".to_owned(),
            method: GET,
            body,
            consistency,
            deadline,
        }));
        token
    }

    /// Runs a query on the published state.
    pub(crate) fn query(&self, method: MethodId, request: &Request) -> Result<Response, Failure> {
        query(self.replica.view(), self.limits, method, request)
    }

    /// Returns the number of published rows under an index of the request table.
    pub(crate) fn rows(&self, (tenant, index): (TenantId, u32)) -> usize {
        rows(self.replica.view(), tenant, index)
    }

    /// Returns the published timers of the default tenant.
    pub(crate) fn timers(&self) -> Vec<Timer> {
        let mut timers = Vec::new();
        let listed =
            timer::list(self.replica.view(), TenantId::DEFAULT, TimerId(0), &mut |timer| {
                timers.push(timer);
                std::ops::ControlFlow::Continue(())
            });
        listed.expect("the view can be read");
        timers
    }

    /// Returns the number of published idempotency keys of the default tenant.
    pub(crate) fn keys(&self) -> usize {
        self.rows(index::KEY)
    }
}

/// Indexes of the request table with their tenants; see FORMAT.md.
pub(crate) mod index {
    use onebox_service::TenantId;

    pub(crate) const RESPONSES: (TenantId, u32) = (TenantId::DEFAULT, 2);
    pub(crate) const KEY: (TenantId, u32) = (TenantId::DEFAULT, 3);
    pub(crate) const KEY_EXPIRY: (TenantId, u32) = (TenantId::DEFAULT, 4);
    pub(crate) const SESSION: (TenantId, u32) = (TenantId::PLATFORM, 17);
    pub(crate) const OTHER_RESPONSES: (TenantId, u32) = (TenantId::PLATFORM, 18);
    pub(crate) const SESSION_EXPIRY: (TenantId, u32) = (TenantId::PLATFORM, 19);
    pub(crate) const NEXT_KEY_EXPIRY: (TenantId, u32) = (TenantId::PLATFORM, 20);
}

fn rows(view: &View, tenant: TenantId, index: u32) -> usize {
    let from = keyspace::key(tenant, PLATFORM_TABLE, index, &());
    let mut rows = 0;
    let counted = view.scan(&from, &keyspace::end_of_prefix(from.clone()), &mut |_, _| {
        rows += 1;
        std::ops::ControlFlow::Continue(())
    });
    counted.expect("the view can be read");
    rows
}

pub(crate) fn query(
    view: &View,
    limits: Limits,
    method: MethodId,
    request: &Request,
) -> Result<Response, Failure> {
    let context = Context {
        tenant: TenantId::DEFAULT,
        now: view.position().time,
        seed: 0,
        caller: &onebox_service::ANONYMOUS,
        budget: limits.query_budget,
        trigger: onebox_service::Trigger::None,
    };
    let response =
        execute::query(&Cells(Replay::Correct), method, &request.encode_to_vec(), view, &context)?;
    Ok(Response::decode(&response[..]).expect("responses decode"))
}

pub(crate) fn id(session: u64, sequence: u64) -> RequestId {
    RequestId { session: SessionId(session), sequence: Sequence(sequence), not_after: NEVER }
}

pub(crate) fn call(session: u64, sequence: u64, method: MethodId, request: &Request) -> Attempt {
    let command = Command::Call {
        tenant: "default".to_owned(),
        method,
        body: request.encode_to_vec().into(),
        key: None,
        caller: onebox_service::ANONYMOUS.clone(),
    };
    Attempt { id: id(session, sequence), acknowledged_below: Sequence(1), command }
}

pub(crate) fn set(session: u64, sequence: u64, key: &str, value: &[u8]) -> Attempt {
    call(
        session,
        sequence,
        SET,
        &Request { key: key.to_owned(), value: value.to_vec(), ..Request::default() },
    )
}

/// Adds an idempotency key to an attempt.
pub(crate) fn with_key(name: &str, mut attempt: Attempt) -> Attempt {
    if let Command::Call { key, .. } = &mut attempt.command {
        *key = Some(name.to_owned());
    }
    attempt
}

/// Addresses an attempt to another tenant than the default one.
pub(crate) fn of_tenant(name: &str, mut attempt: Attempt) -> Attempt {
    if let Command::Call { tenant, .. } = &mut attempt.command {
        *tenant = name.to_owned();
    }
    attempt
}

pub(crate) fn with_acknowledgement(below: u64, attempt: Attempt) -> Attempt {
    Attempt { acknowledged_below: Sequence(below), ..attempt }
}

pub(crate) fn with_deadline(not_after: Time, attempt: Attempt) -> Attempt {
    Attempt { id: RequestId { not_after, ..attempt.id }, ..attempt }
}

pub(crate) fn touch(session: u64, sequence: u64) -> Attempt {
    Attempt {
        id: id(session, sequence),
        acknowledged_below: Sequence(1),
        command: Command::TouchSession,
    }
}

pub(crate) fn create_tenant(session: u64, sequence: u64, name: &str) -> Attempt {
    Attempt { command: Command::CreateTenant { name: name.to_owned() }, ..touch(session, sequence) }
}

pub(crate) fn place_tenant(session: u64, sequence: u64, name: &str, partition: u32) -> Attempt {
    Attempt {
        command: Command::PlaceTenant { name: name.to_owned(), partition },
        ..touch(session, sequence)
    }
}

/// Returns whether the request had taken effect before, or the code of its refusal.
pub(crate) fn was_repeated(reply: &Reply) -> Result<bool, Code> {
    match reply {
        Reply::Done { repeated, .. } => Ok(*repeated),
        Reply::Refused(refusal) | Reply::RefusedEarlier(refusal) => Err(refusal.code),
        other => panic!("expected a response or a refusal, got {other:?}"),
    }
}

#[track_caller]
pub(crate) fn assert_refused(reply: &Reply, code: Code, message: &str) {
    match reply {
        Reply::Refused(refusal) | Reply::RefusedEarlier(refusal) => {
            assert_eq!(refusal.code, code, "{}", refusal.message);
            assert!(
                refusal.message.contains(message),
                "{:?} contains {message:?}",
                refusal.message
            );
        }
        other => panic!("expected a refusal, got {other:?}"),
    }
}

#[track_caller]
pub(crate) fn response_of(reply: &Reply) -> Response {
    match reply {
        Reply::Done { response, .. } => Response::decode(&response[..]).expect("responses decode"),
        other => panic!("expected a response, got {other:?}"),
    }
}
