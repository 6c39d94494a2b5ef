//! Starts the threads of one partition, and connects them with the host of its replica.
//!
//! A turn never waits for a sync of the log: the log thread writes the frame of a turn after the
//! turn. All queues are bounded, except for the few inputs and events of the node's own threads.

mod effect_host;
mod job_thread;
mod notices;
pub(crate) mod replica_host;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use onebox_replica::replica::Opened;
use onebox_replica::{Input, Job, PersistBatch, StopReason};
use onebox_store::Disk;
use onebox_store::log::LogWriter;
use onebox_store::state::Retired;

use self::effect_host::EffectHost;
use self::job_thread::{JobThread, JobThreadOptions, Runner};
use self::replica_host::ReplicaHost;
use crate::machine::clocks::Clocks;
use crate::machine::thread_times::ThreadTimes;
use crate::partition::handle::PartitionHandle;
use crate::partition::queries::{ReaderPool, Readers};
use crate::partition::slow_request_file::SlowRequestFile;
use crate::partition::turn_scheduler::TurnScheduler;
use crate::partition::watchdog::PartitionWatchdog;

/// The time without work after which the thread for a kind of job ends.
const IDLE_TIME_MAX: Duration = Duration::from_secs(5);
/// The niceness of the background thread, from 0 to 19.
#[cfg(target_os = "linux")]
const BACKGROUND_NICENESS: i32 = 10;

/// Lowers the priority of a thread whose jobs take long. If that fails, they still run. On other
/// systems than Linux, `nice` would slow down the whole process.
pub(crate) fn lower_priority() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(BACKGROUND_NICENESS);
}

/// An event of a partition, for the node.
#[derive(Debug)]
pub(crate) enum PartitionReport {
    /// The partition has drained: everything is flushed.
    Drained,
    /// The replica has stopped.
    Stopped(StopReason),
    /// A request does not end. Only a restart of the process ends its thread.
    EndlessRequest,
    /// A thread has panicked. Only the data on the disk is reliable afterwards.
    Panicked {
        /// The name of the thread, or "turn" if a turn of the replica panicked.
        thread: &'static str,
    },
}

/// Everything that the threads of a partition need.
pub(crate) struct PartitionParts {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) opened: Opened,
    pub(crate) scheduler: Arc<TurnScheduler>,
    pub(crate) handle: Arc<PartitionHandle>,
    pub(crate) readers: Readers,
    pub(crate) reader_pool: ReaderPool,
    pub(crate) slow_request_file: Arc<SlowRequestFile>,
    pub(crate) clocks: Clocks,
    pub(crate) events: Reports,
    /// The interval between two ticks of the replica.
    pub(crate) tick: Duration,
}

/// Receives the events of a partition.
pub(crate) type Reports = Arc<dyn Fn(PartitionReport) + Send + Sync>;

/// Starts the threads. They end when the replica has drained or stopped.
pub(crate) fn start(parts: PartitionParts) {
    let PartitionParts {
        disk,
        opened,
        scheduler,
        handle,
        readers,
        reader_pool,
        slow_request_file,
        clocks,
        events,
        tick,
    } = parts;
    let threads = Arc::new(ThreadTimes::default());
    spawn("watchdog", &events, {
        let watchdog = PartitionWatchdog {
            handle: Arc::clone(&handle),
            scheduler: Arc::clone(&scheduler),
            running: opened.replica.running_request(),
            readers: reader_pool,
            slow_request_file: Arc::clone(&slow_request_file),
            events: Arc::clone(&events),
            threads: Arc::clone(&threads),
            clocks,
            heartbeat: tick,
        };
        move || watchdog.run()
    });
    let run = runner(Arc::clone(&disk), Arc::clone(&scheduler));
    let thread = |options| JobThread::new(options, &run, &events);
    let named = |name| JobThreadOptions {
        name,
        queued_max: 3,
        has_low_priority: false,
        idle_time_max: IDLE_TIME_MAX,
    };
    let [prefetch, log_reads, uploads, archive_reads] =
        ["prefetcher", "log reader", "archiver", "archive reader"].map(named).map(thread);
    // Reads slow down while runs wait for a merge, so merges do not wait for a flush.
    let merges = thread(JobThreadOptions { has_low_priority: true, ..named("merger") });
    // On the worker, a flushed memtable would stay in memory until the next flush has ended.
    let frees = thread(JobThreadOptions { queued_max: 64, ..named("freer") });
    // If a preallocation waited for a flush, the log thread would have to write the segment itself.
    let segments = thread(named("segments"));
    // Under load, the flushes leave the worker no time for a new replica.
    let snapshots = thread(named("snapshots"));
    // A surge starves the worker, and only a privileged process can raise a priority again.
    let exclusive = one_at_a_time(Arc::clone(&run));
    let worker = JobThreadOptions { queued_max: 64, has_low_priority: true, ..named("worker") };
    let [background, late_flushes] =
        [worker, named("flusher")].map(|options| JobThread::new(options, &exclusive, &events));
    let (recent_syncs, disk_faults) = (handle.recent_syncs.clone(), handle.disk_faults.clone());
    let span = span_of(handle.partition, handle.partitions());
    let sync_duration = handle.sync_duration.clone();
    let measurements = Arc::clone(&handle.measurements);
    let effects = EffectHost {
        background,
        late_flushes,
        prefetch,
        merges,
        frees,
        segments,
        log_reads,
        snapshots,
        uploads,
        archive_reads,
        scheduler: Arc::clone(&scheduler),
        handle,
        readers,
        slow_request_file,
        events: Arc::clone(&events),
        replies: Vec::new(),
        has_stopped: false,
    };
    let host = ReplicaHost {
        replica: opened.replica,
        batch: Vec::new(),
        effects,
        disk,
        debt: crate::directory::budget::BUDGET.debt(),
        clocks,
        threads,
        ticks: 0,
        tick_micros: crate::machine::clocks::micros(tick),
        ticks_per_batch: 1,
        has_lacked_space: false,
        serving: None,
        span,
        api_keys: (0, Arc::from([])),
    };
    scheduler.set_replica(host);
    spawn("log", &events, {
        let (scheduler, mut writer) = (Arc::clone(&scheduler), opened.writer);
        move || {
            scheduler.run_log_thread(|frame| {
                let started = Instant::now();
                let last = frame.batch.entries.last().map(|entry| entry.index);
                disk_faults.delay_sync();
                let written = write_frame(&mut writer, frame);
                recent_syncs.add(started);
                if let Some(last) = last {
                    measurements.synced.add(last, clocks.uptime());
                }
                sync_duration.observe(started.elapsed().as_secs_f64());
                written
            })
        }
    });
    spawn("ticks", &events, move || scheduler.run_tick_thread(tick));
}

/// Starts a thread. If it panics, reports [`PartitionReport::Panicked`].
pub(crate) fn spawn(thread: &'static str, events: &Reports, run: impl FnOnce() + Send + 'static) {
    let events = Arc::clone(events);
    let guarded = move || {
        if catch_unwind(AssertUnwindSafe(run)).is_err() {
            events(PartitionReport::Panicked { thread });
        }
    };
    thread::Builder::new()
        .name(thread.to_owned())
        .spawn(guarded)
        .expect("the system should start a thread");
}

/// Writes and syncs a frame. Returns the result as an input of the replica.
fn write_frame(writer: &mut LogWriter, frame: PersistBatch) -> Input {
    let PersistBatch { number, batch, has_preallocated_segment } = frame;
    if has_preallocated_segment {
        writer.on_preallocated();
    }
    match writer.append(&batch) {
        Ok(appended) => {
            Input::Persisted { number, appended, needs_preallocation: writer.needs_preallocation() }
        }
        Err(fault) => Input::StorageFailed(fault),
    }
}

enum Work {
    Run(Job),
    Free(Retired),
}

fn runner(disk: Arc<dyn Disk>, scheduler: Arc<TurnScheduler>) -> Runner<Work> {
    Arc::new(move |work| match work {
        Work::Run(job) => scheduler.submit_internal(Input::JobDone(job.run(&*disk))).is_ok(),
        Work::Free(retired) => {
            drop(retired);
            true
        }
    })
}

/// Returns a runner for several threads whose jobs use the same files.
fn one_at_a_time(run: Runner<Work>) -> Runner<Work> {
    let run = Mutex::new(run);
    // After a panic, no further work may run.
    Arc::new(move |work| run.lock().is_ok_and(|run| run(work)))
}

/// Returns the tracing span of a partition. The span is empty if the node has only one partition.
pub(crate) fn span_of(partition: u32, partitions: u32) -> tracing::Span {
    if partitions > 1 {
        tracing::error_span!("partition", number = partition)
    } else {
        tracing::Span::none()
    }
}
