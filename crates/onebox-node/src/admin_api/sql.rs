//! The operation `sql`: runs a query over a frozen view of one tenant, on a thread of its own.
//!
//! Invariant: a query keeps its permit until its thread ends, also if its caller is gone.

mod event_log;
pub(super) mod forwarding;
pub(super) mod frozen;
mod metrics;
mod options;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use onebox_admin::{Empty, SqlTables};
use onebox_gateway::AdminRequest;
use onebox_service::personal::Opener;
use onebox_service::{Code, Outcome, Reason, Refusal, Schema, migration};
use onebox_sql::limits::{SQL_MEMORY_BYTES_MAX, SQL_QUERIES_MAX};
use onebox_sql::{Engine, Query};
use prometheus_client::registry::Registry;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::timeout;

use self::event_log::EventLog;
use self::frozen::Frozen;
use self::metrics::Metrics;
use self::options::Options;
use super::{AdminApi, unreadable};
use crate::machine::memory_limit::memory_limit;
use crate::machine::mutex::lock;
use crate::machine::per_schema::PerSchema;
use crate::partition::event_feed::stopping;
use crate::partition::threads::lower_priority;

/// The wait for the end of another query.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(1);
/// A query gets at most one of this many parts of the process's memory limit.
const MEMORY_PARTS: u64 = 8;
/// SQLite compiles nested queries recursively. In older versions, only the text bounds their depth.
const THREAD_STACK_BYTES: usize = 64 << 20;

pub(super) struct SqlQueries {
    engine: PerSchema<Arc<Engine>>,
    memory_bytes_max: usize,
    threads: Arc<Semaphore>,
    runs: Mutex<Vec<Weak<Run>>>,
    metrics: Metrics,
}

struct Run {
    options: Options,
    is_cancelled: AtomicBool,
}

/// Cancels a query when its request ends: at the timeout, or when the caller disconnects.
struct CancelOnDrop(Arc<Run>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl SqlQueries {
    pub(super) fn new() -> SqlQueries {
        let share = memory_limit().unwrap_or(u64::MAX) / MEMORY_PARTS;
        SqlQueries {
            engine: PerSchema::default(),
            memory_bytes_max: share.min(SQL_MEMORY_BYTES_MAX as u64) as usize,
            threads: Arc::new(Semaphore::new(SQL_QUERIES_MAX)),
            runs: Mutex::default(),
            metrics: Metrics::new(),
        }
    }

    fn begin(&self, options: Options) -> CancelOnDrop {
        let run = Arc::new(Run { options, is_cancelled: AtomicBool::new(false) });
        let mut runs = lock(&self.runs);
        runs.retain(|run| run.strong_count() > 0);
        runs.push(Arc::downgrade(&run));
        CancelOnDrop(run)
    }

    pub(super) fn cancel(&self, name: &str) -> Empty {
        for run in lock(&self.runs).iter().filter_map(Weak::upgrade) {
            run.is_cancelled.fetch_or(run.options.run == name, Ordering::Relaxed);
        }
        Empty {}
    }

    async fn permit(&self) -> Outcome<OwnedSemaphorePermit> {
        let permit = timeout(QUEUE_TIME_MAX, Arc::clone(&self.threads).acquire_owned()).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            let message = format!(
                "this node already runs {SQL_QUERIES_MAX} SQL queries; retry, or use another node"
            );
            Reason::Overloaded.refusal(message)
        })
    }
}

impl AdminApi {
    fn sql_engine(&self) -> Arc<Engine> {
        let new = |schema: &Schema| Arc::new(Engine::new(schema.tables, schema.descriptors));
        self.sql.engine.get(self.schema(), new)
    }

    pub(crate) fn register_sql_metrics(&self, registry: &mut Registry) {
        self.sql.metrics.register(registry);
    }

    pub(super) fn sql_tables(&self) -> Outcome<SqlTables> {
        Ok(serde_json::from_value(self.sql_engine().describe()?).expect("the tables are a list"))
    }

    pub(super) async fn query_sql(self: &Arc<Self>, request: &AdminRequest) -> Outcome<Vec<u8>> {
        let run = self.sql.begin(Options::parse(request)?);
        // The text can contain data of the tenant, which an erasure could not remove from the log.
        tracing::info!(caller = request.caller, tenant = request.tenant, "running a SQL query");
        let (measurement, time_max) = (self.sql.metrics.measure(), run.0.options.timeout);
        let result = timeout(time_max, self.run_sql(Arc::clone(&run.0))).await.unwrap_or_else(|_| {
            let message = format!(
                "the query did not end within {time_max:?}; filter by a key or an index, or set a \
                 longer timeout"
            );
            Err(Refusal::platform(Code::DeadlineExceeded, message))
        });
        measurement.finish(&result);
        result
    }

    async fn run_sql(self: &Arc<Self>, run: Arc<Run>) -> Outcome<Vec<u8>> {
        let permit = self.sql.permit().await?;
        let frozen = Frozen::of(&self.partitions, &run.options).await?;
        let (api, runtime, (sender, receiver)) =
            (Arc::clone(self), Handle::current(), oneshot::channel());
        let running = self.sql.metrics.count_running();
        let thread = std::thread::Builder::new().name("sql".into()).stack_size(THREAD_STACK_BYTES);
        let started = thread.spawn(move || {
            lower_priority();
            let result = api.execute_sql(&run, &frozen, &runtime);
            drop((frozen, running, permit));
            // The receiver is gone if the query is cancelled.
            let _ = sender.send(result);
        });
        started.map_err(|error| {
            Refusal::platform(Code::Unavailable, format!("cannot start a thread: {error}; retry"))
        })?;
        receiver.await.map_err(|_| {
            Refusal::platform(Code::Internal, "the query panicked; see the node's log")
        })?
    }

    fn execute_sql(&self, run: &Run, frozen: &Frozen, runtime: &Handle) -> Outcome<Vec<u8>> {
        let check_interrupt = &|| {
            if run.is_cancelled.load(Ordering::Relaxed) {
                return Err(Refusal::platform(Code::Aborted, "the query is cancelled"));
            }
            // The node cannot open a stopped replica again while a query holds its view.
            if frozen.handle.has_view() { Ok(()) } else { Err(stopping()) }
        };
        let (service, tenant) = (&**self.partitions.service(), frozen.tenant()?);
        let opener = &Opener::new(service, &frozen.view, tenant).map_err(unreadable)?;
        let events = &EventLog::new(self, frozen, tenant, opener, runtime, check_interrupt);
        let result = migration::with_tables(service, &frozen.view, tenant, |rows, version| {
            self.sql_engine().run(&Query {
                text: &run.options.query,
                rows: &Opener::with_fields(opener.fields(), rows, tenant),
                tenant,
                version,
                events,
                rows_max: run.options.rows_max,
                memory_bytes_max: self.sql.memory_bytes_max,
                check_interrupt,
            })
        });
        // An erasure may have begun during the query.
        frozen.handle.check_not_erased(&frozen.name)?;
        result.map_err(unreadable)?
    }
}
