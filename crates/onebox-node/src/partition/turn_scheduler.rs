//! Schedules the turns of a partition's replica, one at a time, on two threads.
//! `onebox_replica::executor` executes the requests within a turn.
//!
//! The log thread runs a turn whenever it has no frame to write. A request to an idle node
//! therefore needs one other thread: the log thread executes the request, syncs the frame, and
//! sends the response.
//!
//! The tick thread ticks the replica. While the log thread syncs a frame, the tick thread also runs
//! the turns that should not wait for the end of the sync.
//!
//! No thread waits for the lock of the replica, because a busy thread could take that lock again and
//! again. A tick or a frame thus waits for at most one turn.
//!
//! A network thread runs a turn only if all inputs are reads, because such a turn executes no
//! requests and is short. A long request therefore delays the other writes of its partition, but it
//! never blocks a network thread.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use onebox_replica::{Durability, Input, PersistBatch};
use onebox_service::attempt::{Attempt, Command};

use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::partition::threads::replica_host::ReplicaHost;

/// Inputs from clients and peers that may wait for a turn. The full streams of three nodes fit.
const INBOX_INPUTS_MAX: usize = 65_536;
/// Inputs that one turn takes. Attempts only move to the replica's queue, and must not delay the
/// acknowledgements behind them for many turns.
const TURN_INPUTS_MAX: usize = 4_096;
/// While a frame is being synced, attempts wait in the inbox until there are this many, or until
/// the sync ends. The log could not write their entry earlier anyway.
const SYNC_ATTEMPTS_MAX: usize = 16;
/// A large attempt counts as one further attempt for each so many bytes.
const BYTES_PER_ATTEMPT: usize = 128;

/// Why the scheduler rejects an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InputRejected {
    /// The inbox is full.
    Full,
    /// The replica has stopped.
    Stopped,
}

/// Schedules the turns of a partition's replica. Contains the replica while it runs.
#[derive(Default)]
pub(crate) struct TurnScheduler {
    inbox: Mutex<Inbox>,
    /// `None` before the start and after the replica has stopped.
    replica: Mutex<Option<ReplicaHost>>,
    log_thread: Mutex<Option<Thread>>,
    tick_thread: Mutex<Option<Thread>>,
}

/// The work that waits for one of the two threads.
#[derive(Default)]
struct Inbox {
    inputs: VecDeque<Input>,
    /// The number of attempts among the inputs.
    attempts: usize,
    /// The bytes of their requests.
    attempt_bytes: usize,
    /// The number of reads among the inputs.
    reads: usize,
    /// The last turn was not able to finish its work.
    needs_turn: bool,
    /// The ticks for the next turn.
    due_ticks: u64,
    /// See [`Replica::ticks_per_batch`](onebox_replica::Replica::ticks_per_batch). 0 counts as 1.
    ticks_per_batch: u64,
    /// A thread runs a turn, and wakes the next thread afterwards.
    is_in_turn: bool,
    /// The next frame for the log.
    frame: Option<PersistBatch>,
    /// A turn has produced a frame whose sync has not ended.
    is_syncing: bool,
    is_closed: bool,
    durability: Durability,
}

fn is_attempt(input: &Input) -> bool {
    matches!(input, Input::Attempt(..))
}

fn attempt_bytes(input: &Input) -> usize {
    match input {
        Input::Attempt(_, Attempt { command: Command::Call { body, .. }, .. }) => body.len(),
        _ => 0,
    }
}

fn is_read(input: &Input) -> bool {
    matches!(input, Input::Read(_))
}

/// The next work of the log thread.
enum LogWork {
    Write(PersistBatch),
    RunTurn,
    Wait,
    End,
}

impl Inbox {
    fn push(&mut self, input: Input) {
        self.attempts += usize::from(is_attempt(&input));
        self.attempt_bytes += attempt_bytes(&input);
        self.reads += usize::from(is_read(&input));
        self.inputs.push_back(input);
    }

    fn take_into(&mut self, batch: &mut Vec<Input>) {
        let count = self.inputs.len().min(TURN_INPUTS_MAX);
        let from = batch.len();
        batch.extend(self.inputs.drain(..count));
        self.attempts -= batch[from..].iter().filter(|input| is_attempt(input)).count();
        self.attempt_bytes -= batch[from..].iter().map(attempt_bytes).sum::<usize>();
        self.reads -= batch[from..].iter().filter(|input| is_read(input)).count();
        self.needs_turn = false;
    }

    fn has_only_reads(&self) -> bool {
        self.has_work()
            && !self.needs_turn
            && self.due_ticks == 0
            && self.reads > 0
            && self.reads == self.inputs.len()
    }

    fn has_work(&self) -> bool {
        !self.is_in_turn && (self.needs_turn || self.due_ticks > 0 || !self.inputs.is_empty())
    }

    /// Returns true if a turn should not wait for the end of the current sync.
    fn needs_turn_during_sync(&self) -> bool {
        let can_wait = !self.needs_turn
            && self.due_ticks == 0
            && self.attempts == self.inputs.len()
            && self.attempts + self.attempt_bytes / BYTES_PER_ATTEMPT < SYNC_ATTEMPTS_MAX;
        self.is_syncing && self.has_work() && (!can_wait || self.durability == Durability::Memory)
    }

    fn next_log_work(&mut self) -> LogWork {
        match self.frame.take() {
            Some(frame) => LogWork::Write(frame),
            None if self.is_closed => LogWork::End,
            None if self.has_work() => LogWork::RunTurn,
            None => LogWork::Wait,
        }
    }
}

impl TurnScheduler {
    /// Returns the scheduler of a gateway node, which rejects all inputs.
    pub(crate) fn without_replica() -> TurnScheduler {
        let scheduler = TurnScheduler::default();
        scheduler.inbox().is_closed = true;
        scheduler
    }

    /// With a quorum in memory, no attempt waits for the end of a sync.
    pub(crate) fn set_durability(&self, durability: Durability) {
        self.inbox().durability = durability;
    }

    /// Accepts inputs again, for the next replica. All threads of the last one must have ended.
    pub(crate) fn reopen(&self) {
        let mut inbox = self.inbox();
        *inbox = Inbox { durability: inbox.durability, ..Inbox::default() };
    }

    /// Sets the replica. Inputs that were added earlier wait for its first turn.
    pub(crate) fn set_replica(&self, host: ReplicaHost) {
        *self.lock_replica() = Some(host);
    }

    /// Adds an input from a client or a peer. The caller must call
    /// [`schedule_turn`](Self::schedule_turn) afterwards.
    ///
    /// # Errors
    /// The inbox is full, or the replica has stopped.
    pub(crate) fn submit(&self, input: Input) -> Result<(), InputRejected> {
        let mut inbox = self.inbox();
        if inbox.is_closed {
            return Err(InputRejected::Stopped);
        }
        if inbox.inputs.len() >= INBOX_INPUTS_MAX {
            return Err(InputRejected::Full);
        }
        inbox.push(input);
        Ok(())
    }

    /// Adds an input from one of the node's own threads, and schedules a turn. Such inputs are few,
    /// so the bound of the inbox does not apply to them.
    ///
    /// # Errors
    /// The replica has stopped.
    pub(crate) fn submit_internal(&self, input: Input) -> Result<(), InputRejected> {
        let mut inbox = self.inbox();
        if inbox.is_closed {
            return Err(InputRejected::Stopped);
        }
        inbox.push(input);
        self.wake(inbox);
        Ok(())
    }

    /// Runs a turn on the calling thread if all inputs are reads. Otherwise wakes the thread that
    /// should run the next turn. The caller must not hold a lock that a reply needs.
    pub(crate) fn schedule_turn(&self) {
        let inbox = self.inbox();
        if inbox.has_only_reads() { self.run_turn(inbox) } else { self.wake(inbox) }
    }

    /// Causes a turn without an input, after which the host decides again whether the replica rests.
    pub(crate) fn request_turn(&self) {
        let mut inbox = self.inbox();
        inbox.needs_turn = true;
        self.wake(inbox);
    }

    pub(crate) fn waiting_inputs(&self) -> usize {
        self.inbox().inputs.len()
    }

    /// Returns true after the replica has drained, stopped or panicked.
    pub(crate) fn has_stopped(&self) -> bool {
        self.inbox().is_closed
    }

    /// Passes a frame to the log thread.
    pub(crate) fn queue_frame(&self, frame: PersistBatch) {
        let mut inbox = self.inbox();
        assert!(!inbox.is_syncing, "the replica produces one frame at a time");
        inbox.frame = Some(frame);
        inbox.is_syncing = true;
        drop(inbox);
        unpark(&self.log_thread);
    }

    /// Writes frames with `write` and runs turns until the replica has stopped. The calling thread
    /// becomes the log thread.
    pub(crate) fn run_log_thread(&self, mut write: impl FnMut(PersistBatch) -> Input) {
        *lock(&self.log_thread) = Some(thread::current());
        loop {
            let mut inbox = self.inbox();
            match inbox.next_log_work() {
                LogWork::Write(frame) => {
                    drop(inbox);
                    let result = write(frame);
                    let mut inbox = self.inbox();
                    inbox.is_syncing = false;
                    inbox.push(result);
                }
                LogWork::RunTurn => self.run_turn(inbox),
                LogWork::Wait => {
                    drop(inbox);
                    thread::park();
                }
                LogWork::End => return,
            }
        }
    }

    /// Ticks the replica until it has stopped. The calling thread becomes the tick thread.
    pub(crate) fn run_tick_thread(&self, interval: Duration) {
        *lock(&self.tick_thread) = Some(thread::current());
        let (mut next_tick, mut awaited) = (Instant::now() + interval, 1);
        loop {
            let now = Instant::now();
            let mut inbox = self.inbox();
            if inbox.is_closed {
                return;
            }
            let batch = inbox.ticks_per_batch.max(1);
            if now >= next_tick {
                inbox.due_ticks = awaited.min(batch);
            }
            if now >= next_tick || batch != awaited {
                (next_tick, awaited) = (now + beat::about(interval * batch as u32), batch);
            }
            if (inbox.due_ticks > 0 && inbox.has_work()) || inbox.needs_turn_during_sync() {
                self.run_turn(inbox);
            } else {
                drop(inbox);
                thread::park_timeout(next_tick - now);
            }
        }
    }

    /// Runs one turn on the calling thread. No other thread may be in a turn.
    fn run_turn(&self, mut inbox: MutexGuard<'_, Inbox>) {
        let mut replica = self.lock_replica();
        let Some(host) = replica.as_mut() else { return };
        inbox.is_in_turn = true;
        inbox.take_into(host.batch());
        let due_ticks = std::mem::take(&mut inbox.due_ticks);
        drop(inbox);
        if due_ticks > 0 {
            let inputs = host.tick(due_ticks);
            host.batch().extend(inputs);
        }
        let Ok(needs_turn) = catch_unwind(AssertUnwindSafe(|| host.take_turn())) else {
            host.report_panic();
            self.close();
            #[expect(
                clippy::disallowed_methods,
                reason = "the state may be half changed, so not even its destructor may run"
            )]
            return std::mem::forget(replica.take());
        };
        if host.has_stopped() {
            let host = replica.take();
            drop(replica);
            self.close();
            return host.into_iter().for_each(ReplicaHost::close);
        }
        let ticks_per_batch = host.ticks_per_batch;
        drop(replica);
        let mut inbox = self.inbox();
        if std::mem::replace(&mut inbox.ticks_per_batch, ticks_per_batch) > ticks_per_batch {
            inbox.due_ticks = inbox.due_ticks.min(1);
            unpark(&self.tick_thread);
        }
        inbox.is_in_turn = false;
        inbox.needs_turn |= needs_turn;
        self.wake(inbox);
    }

    /// Rejects all further inputs, drops those that wait, and ends both threads.
    pub(crate) fn close(&self) {
        let mut inbox = self.inbox();
        inbox.is_closed = true;
        let inputs = std::mem::take(&mut inbox.inputs);
        (inbox.attempts, inbox.attempt_bytes, inbox.reads) = (0, 0, 0);
        drop(inbox);
        drop(inputs);
        unpark(&self.log_thread);
        unpark(&self.tick_thread);
    }

    /// Wakes the thread that should run the next turn, if there is work for one.
    fn wake(&self, inbox: MutexGuard<'_, Inbox>) {
        let needs_log_thread = !inbox.is_syncing && inbox.has_work();
        let needs_tick_thread = inbox.needs_turn_during_sync();
        drop(inbox);
        if needs_log_thread {
            unpark(&self.log_thread);
        } else if needs_tick_thread {
            unpark(&self.tick_thread);
        }
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_replica(&self) -> MutexGuard<'_, Option<ReplicaHost>> {
        self.replica.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes a thread. A thread that has not started yet looks for work when it starts.
fn unpark(thread: &Mutex<Option<Thread>>) {
    let thread = lock(thread).clone();
    if let Some(thread) = thread {
        thread.unpark();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use onebox_replica::Token;
    use onebox_service::attempt::{RequestId, Sequence, SessionId};
    use onebox_service::{Caller, MethodId, Time};

    use super::*;

    fn attempt() -> Input {
        let id = RequestId { session: SessionId(1), sequence: Sequence(1), not_after: Time(0) };
        let attempt =
            Attempt { id, acknowledged_below: Sequence(1), command: Command::TouchSession };
        Input::Attempt(Token(1), attempt)
    }

    #[test]
    fn during_a_sync_few_attempts_wait_and_other_inputs_do_not() {
        let mut inbox = Inbox::default();
        inbox.push(attempt());
        assert!(!inbox.needs_turn_during_sync(), "no sync is running");
        assert!(matches!(inbox.next_log_work(), LogWork::RunTurn));
        inbox.is_syncing = true;
        assert!(!inbox.needs_turn_during_sync());
        (1..SYNC_ATTEMPTS_MAX).for_each(|_| inbox.push(attempt()));
        assert!(inbox.needs_turn_during_sync(), "there are many attempts");
        inbox.take_into(&mut Vec::new());
        inbox.push(attempt());
        assert!(!inbox.needs_turn_during_sync());
        inbox.push(Input::Drain);
        assert!(inbox.needs_turn_during_sync(), "the input is not an attempt");
    }

    #[test]
    fn during_a_sync_a_large_attempt_does_not_wait() {
        let Input::Attempt(token, small) = attempt() else { unreachable!("it is an attempt") };
        let (tenant, method, caller) = (String::new(), MethodId(0), Caller::default());
        let body = vec![0; SYNC_ATTEMPTS_MAX * BYTES_PER_ATTEMPT].into();
        let command = Command::Call { tenant, method, body, key: None, caller };
        let mut inbox = Inbox { is_syncing: true, ..Inbox::default() };
        inbox.push(Input::Attempt(token, Attempt { command, ..small }));
        assert!(inbox.needs_turn_during_sync());
        inbox.take_into(&mut Vec::new());
        inbox.push(attempt());
        assert!(!inbox.needs_turn_during_sync());
    }

    #[test]
    fn a_full_inbox_rejects_clients_and_accepts_the_nodes_own_threads() {
        let scheduler = TurnScheduler::default();
        (0..INBOX_INPUTS_MAX).for_each(|_| assert_eq!(scheduler.submit(attempt()), Ok(())));
        assert_eq!(scheduler.submit(attempt()), Err(InputRejected::Full));
        assert_eq!(scheduler.submit_internal(Input::Drain), Ok(()));
        scheduler.close();
        assert_eq!(scheduler.submit(attempt()), Err(InputRejected::Stopped));
        assert_eq!(scheduler.submit_internal(Input::Drain), Err(InputRejected::Stopped));
    }

    #[test]
    fn both_threads_end_when_the_scheduler_is_closed() {
        let scheduler = Arc::new(TurnScheduler::default());
        let threads = [
            thread::spawn({
                let scheduler = Arc::clone(&scheduler);
                move || scheduler.run_log_thread(|_| unreachable!("there is no frame"))
            }),
            thread::spawn({
                let scheduler = Arc::clone(&scheduler);
                move || scheduler.run_tick_thread(Duration::from_secs(3600))
            }),
        ];
        scheduler.close();
        threads.into_iter().for_each(|thread| thread.join().expect("the thread should not panic"));
    }
}
