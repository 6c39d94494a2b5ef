//! The backend of a second site: runs queries on the followers' views, reports the lag, and rejects
//! all other requests.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use onebox_copies::second_site::{Follower, Lag};
use onebox_gateway::{
    Access, Answer, Backend, Call, Consistency, EventsQuery, Health, Page, Pending, RequestOutcome,
    erased,
};
use onebox_node::Settings;
use onebox_node::access::authentication::Authentication;
use onebox_node::access::client_ids::{ClientIds, Position, write_position};
use onebox_node::machine::clocks::Clocks;
use onebox_node::partition::handle::READ_ID_PREFIX;
use onebox_node::partition::open_queries::Interruption;
use onebox_node::partition::queries::run_query;
use onebox_node::partitions::redirects;
use onebox_replica::capabilities::api_keys::{self, ApiKey};
use onebox_replica::capabilities::timelines;
use onebox_replica::{EndedTimelines, Query, TimelineId, Token, absent_tenant};
use onebox_service::delivery::EventsPage;
use onebox_service::execute::Interrupt;
use onebox_service::function::registry;
use onebox_service::function::services::Serving;
use onebox_service::pushed::Pushed;
use onebox_service::{Budget, Caller, Code, Fault, Refusal, Service};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use tokio::sync::{Semaphore, watch};

/// A value of a partition, with its name and its description.
type Gauge = (&'static str, &'static str, fn(&Published) -> f64);

const GAUGES: [Gauge; 6] = [
    ("site_lag_entries", "Known entries that this site lacks", |copy| copy.lag_entries() as f64),
    ("site_lag_seconds", "Age of the oldest write that may be missing", Published::lag_seconds),
    ("site_live", "1 if the last read from the primary succeeded", |copy| {
        (copy.lag.primary_error.is_none() && !copy.lag.is_disk_low).into()
    }),
    ("site_archive_failed", "1 if the last read from the archive failed", |copy| {
        (copy.lag.archive_error.is_some() || copy.lag.trim_error.is_some()).into()
    }),
    ("site_damaged", "1 if a damaged file is not repaired yet", |copy| {
        copy.lag.damage.is_some().into()
    }),
    ("site_primary_fenced", "1 if the primary is fenced", |copy| copy.is_fenced.into()),
];

/// A partition as of the last step of its follower.
pub(super) struct Published {
    view: View,
    lag: Lag,
    is_fenced: bool,
    /// The version of the API keys, and the keys.
    api_keys: (u64, Arc<[ApiKey]>),
}

impl Published {
    pub(super) fn of(follower: &mut Follower, last: Option<&Published>) -> Result<Self, Fault> {
        let (view, mut lag) = (follower.publish(), follower.lag().clone());
        if last.is_none() {
            lag.primary_error = Some("not connected yet".to_owned());
        }
        let partition = follower.partition();
        match (last.and_then(|last| last.lag.damage.as_ref()), &lag.damage) {
            (before, Some(fault)) if before != Some(fault) => {
                tracing::error!(partition, %fault, "a file is damaged; check this machine's disk");
            }
            (Some(_), None) => tracing::info!(partition, "the damaged files are repaired"),
            _ => {}
        }
        let (version, is_fenced) = (api_keys::version(&view)?, timelines::fenced(&view)?.is_some());
        let api_keys = match last.filter(|last| last.api_keys.0 == version) {
            Some(last) => last.api_keys.clone(),
            None => (version, api_keys::read(&view)?.into()),
        };
        Ok(Published { view, lag, is_fenced, api_keys })
    }

    /// Lets the reported lag grow, because the site lacks the writes of an added partition.
    pub(super) fn keep_age_of(&mut self, last: &Published) {
        self.lag.complete_until = last.lag.complete_until;
    }

    fn lag_entries(&self) -> u64 {
        self.lag.newest.0 - self.view.position().index.0
    }

    fn lag_seconds(&self) -> f64 {
        Clocks::start().read().wall.0.saturating_sub(self.lag.complete_until.0) as f64 / 1e6
    }

    /// Describes the source of new entries.
    pub(super) fn source(&self) -> String {
        let mut text = match (&self.lag.primary_error, &self.lag.archive_error) {
            _ if self.is_fenced => "the primary is fenced".to_owned(),
            _ if self.lag.is_disk_low => {
                "cannot follow: the free space is below disk_free_min".to_owned()
            }
            (None, _) => "following the primary".to_owned(),
            (Some(error), None) => format!("following the archive ({error})"),
            (Some(error), Some(fault)) => format!("cannot follow: {error}; {fault}"),
        };
        text.extend(self.lag.trim_error.iter().map(|fault| format!("; old entries stay: {fault}")));
        text
    }
}

pub(super) struct SiteBackend {
    reads: Reads,
    authentication: Authentication,
    pages: Vec<Page>,
}

/// The state of each partition that the site follows.
pub(super) type Copies = Vec<watch::Receiver<Published>>;

/// The parts of the backend that a waiting read needs.
#[derive(Clone)]
struct Reads {
    service: Arc<dyn Service>,
    timeline: TimelineId,
    homes: u32,
    partitions: watch::Receiver<Copies>,
    budget: Budget,
    threads: Arc<Semaphore>,
}

impl SiteBackend {
    pub(super) fn new(
        service: &Arc<dyn Service>,
        settings: &Settings,
        (timeline, homes): (TimelineId, u32),
        partitions: watch::Receiver<Copies>,
        authentication: Authentication,
        pages: Vec<Page>,
    ) -> SiteBackend {
        let reads = Reads {
            service: Arc::clone(service),
            timeline,
            homes,
            partitions,
            budget: settings.limits().query_budget,
            threads: Arc::new(Semaphore::new(settings.query_threads.max(1))),
        };
        SiteBackend { reads, authentication, pages }
    }

    /// Returns a task that publishes each module of a pushed service that partition 0 activates.
    pub(super) fn follow_pushes(&self) -> impl Future<Output = ()> + use<> {
        let service = Arc::clone(&self.reads.service);
        let mut first = self.reads.partitions.borrow()[0].clone();
        async move {
            while let Some(pushed) = service.pushed() {
                let view = first.borrow_and_update().view.clone();
                if let Err(detail) = publish_active(pushed, &view) {
                    return tracing::error!(detail, "cannot load the pushed service");
                }
                drop(view);
                if first.changed().await.is_err() {
                    return;
                }
            }
        }
    }
}

fn publish_active(pushed: &dyn Pushed, view: &View) -> Result<(), String> {
    let active = Serving::read(view).map_err(|fault| fault.to_string())?.map(|it| it.module());
    let Some((id, at)) = active.filter(|it| pushed.published().id != Some(it.0)) else {
        return Ok(());
    };
    pushed.publish(&registry::code(view, id).map_err(|fault| fault.to_string())?, at)
}

/// Ends a query when its future is dropped: at the deadline, or when the client disconnects.
#[derive(Default)]
struct AwaitedQuery(Arc<Interrupt>);

impl Drop for AwaitedQuery {
    fn drop(&mut self) {
        Interruption::CallerGone.raise(&self.0);
    }
}

impl Reads {
    async fn read(&self, call: Call) -> Result<Answer, Refusal> {
        let Call { tenant, method, caller, body, consistency, .. } = call;
        let at_least = match consistency {
            _ if !self.service.schema().info(method).read_only => return Err(read_only()),
            Consistency::Linearizable => return Err(read_only()),
            Consistency::Stale | Consistency::Rerun => None,
            Consistency::AtLeast(token) => self.await_position(&token).await?,
        };
        let permit = Arc::clone(&self.threads).acquire_owned().await;
        let reads = self.clone();
        let awaited = AwaitedQuery::default();
        let interrupt = Arc::clone(&awaited.0);
        let query = erased::spawn_blocking(move || {
            let _permit = permit;
            let partition = reads.partition_of(&tenant, at_least).map_err(unavailable)?;
            if at_least.is_some_and(|named| named != partition) {
                let message = format!("the position belongs to another partition than {tenant:?}");
                return Err(Refusal::platform(Code::InvalidArgument, message));
            }
            let view = reads.view(partition);
            let position = reads.token(partition, view.position().index);
            let query = Query {
                token: Token(0),
                caller,
                tenant,
                method,
                body,
                now: view.position().time.max(Clocks::start().read().wall),
                is_watched: false,
                view,
                deadline: u64::MAX,
                samples: None,
            };
            let log = |fault: Fault| tracing::error!(%fault, "a query cannot read a row");
            let mut outcome = run_query(
                &query,
                &query.view,
                &*reads.service,
                reads.budget,
                (&Default::default(), &interrupt),
                &log,
            )
            .0;
            redirects::make_temporary(&mut outcome);
            Ok(answer(position, outcome))
        });
        query.await.map_err(unavailable)?
    }

    /// Waits for a position. Returns its partition, unless the position is valid in all partitions.
    async fn await_position(&self, token: &str) -> Result<Option<u32>, Refusal> {
        let invalid = || {
            let message = format!(
                "{token:?} is not a position of timeline {}; use the Onebox-Position of a response",
                self.timeline
            );
            Refusal::platform(Code::InvalidArgument, message)
        };
        let Position { timeline, partition, index } = ClientIds::read(token).ok_or_else(invalid)?;
        let mut published =
            self.partitions.borrow().get(partition as usize).ok_or_else(invalid)?.clone();
        if timeline != self.timeline {
            let ended = EndedTimelines::read(&self.view(partition)).map_err(unavailable)?;
            if !ended.has_position(self.timeline, timeline, index) {
                return Err(invalid());
            }
        }
        published
            .wait_for(|copy| copy.view.position().index >= index)
            .await
            .map_err(unavailable)?;
        Ok((index.0 > 0).then_some(partition))
    }

    /// Tries the partition of a position first, because the home partition may lag behind it.
    fn partition_of(&self, tenant: &str, named: Option<u32>) -> Result<u32, Fault> {
        let count = self.partitions.borrow().len() as u32;
        let home = onebox_client::home_partition(tenant, self.homes);
        // Every partition has a default tenant, but only its home partition is used.
        let first = named.filter(|_| tenant != "default").unwrap_or(home);
        if onebox_replica::tenant(&self.view(first), tenant)?.is_some() {
            return Ok(first);
        }
        let mut partition = home;
        for _ in 0..count {
            match absent_tenant(&self.view(partition), tenant)?.tenant_partition() {
                Some(placed) if placed < count => partition = placed,
                Some(_) | None => break,
            }
        }
        Ok(partition)
    }

    fn view(&self, partition: u32) -> View {
        self.partitions.borrow()[partition as usize].borrow().view.clone()
    }

    fn token(&self, partition: u32, index: LogIndex) -> String {
        write_position(Position { timeline: self.timeline, partition, index })
    }
}

impl Backend for SiteBackend {
    fn service(&self) -> &Arc<dyn Service> {
        &self.reads.service
    }

    fn pages(&self) -> Vec<Page> {
        [&self.pages[..], self.authentication.login_pages()].concat()
    }

    fn authenticate(&self, token: Option<&str>) -> Result<Access, Refusal> {
        let keys = Arc::clone(&self.reads.partitions.borrow()[0].borrow().api_keys.1);
        self.authentication.authenticate(token, &keys)
    }

    fn call(&self, call: Call) -> Pending<Answer> {
        let (reads, position) = (self.reads.clone(), self.position());
        let deadline = tokio::time::Instant::now() + call.deadline;
        Box::pin(async move {
            let message = "this second site did not reach the position or finish the query in time";
            let read = tokio::time::timeout_at(deadline, reads.read(call)).await;
            read.unwrap_or_else(|_| Err(Refusal::platform(Code::DeadlineExceeded, message)))
                .unwrap_or_else(|refusal| answer(position, Err(refusal)))
        })
    }

    fn create_tenant(&self, _: Caller, _: String, _: Option<u32>, _: Duration) -> Pending<Answer> {
        Box::pin(std::future::ready(answer(self.position(), Err(read_only()))))
    }

    fn outcome(
        &self,
        _: String,
        _: Caller,
        _: String,
        _: Duration,
    ) -> Pending<Result<RequestOutcome, Refusal>> {
        Box::pin(std::future::ready(Err(read_only())))
    }

    fn events(&self, _: String, _: EventsQuery) -> Pending<Result<EventsPage, Refusal>> {
        Box::pin(std::future::ready(Err(read_only())))
    }

    fn changed(&self, _: String, _: String, _: Duration) -> Pending<Option<bool>> {
        Box::pin(std::future::ready(None))
    }

    fn health(&self) -> Health {
        let copies = self.reads.partitions.borrow().clone();
        for (partition, copy) in copies.iter().enumerate() {
            if let Some(fault) = &copy.borrow().lag.damage {
                let reason =
                    format!("partition {partition} of this second site is damaged: {fault}");
                return Health { ready: false, reason };
            }
        }
        let partitions = copies.iter();
        let entries: u64 = partitions.clone().map(|copy| copy.borrow().lag_entries()).sum();
        let oldest = partitions.min_by_key(|copy| copy.borrow().lag.complete_until);
        let oldest = oldest.expect("there is a partition").borrow();
        let (seconds, source) = (oldest.lag_seconds(), oldest.source());
        let reason =
            format!("read-only second site, {entries} entries and {seconds:.1} s behind; {source}");
        Health { ready: true, reason }
    }

    fn register_metrics(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.reads.clone()));
    }

    fn position(&self) -> String {
        self.reads.token(0, LogIndex(0))
    }

    fn position_of(&self, _: &str) -> String {
        self.position()
    }
}

impl fmt::Debug for Reads {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reads").field("timeline", &self.timeline).finish_non_exhaustive()
    }
}

impl Collector for Reads {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        for (name, about, value) in GAUGES {
            let mut metric = encoder.encode_descriptor(name, about, None, MetricType::Gauge)?;
            for (partition, published) in self.partitions.borrow().iter().enumerate() {
                let labels = [("partition", partition.to_string())];
                metric.encode_family(&labels)?.encode_gauge(&value(&published.borrow()))?;
            }
        }
        Ok(())
    }
}

fn answer(position: String, outcome: Result<Vec<u8>, Refusal>) -> Answer {
    let request_id = format!("{READ_ID_PREFIX}0");
    Answer { request_id, position, outcome, repeated: false, retry_after: None }
}

fn read_only() -> Refusal {
    let message = "this node is a read-only second site, and serves only queries with the header \
                   `Onebox-Read: stale` or Onebox-At-Least; send other requests to the primary";
    Refusal::platform(Code::FailedPrecondition, message)
}

fn unavailable(error: impl ToString) -> Refusal {
    Refusal::platform(Code::Unavailable, error.to_string())
}
