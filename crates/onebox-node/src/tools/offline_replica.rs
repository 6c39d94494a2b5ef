//! Runs a replica on the calling thread, without clients and peers, to add entries to the log of a
//! node that does not serve.

use std::collections::VecDeque;
use std::sync::Arc;

use onebox_replica::copies::consistent_cut::Ties;
use onebox_replica::replica::Opened;
use onebox_replica::turn::{Host, take_turn};
use onebox_replica::{
    Input, Job, Notice, PeerMessage, PersistBatch, Query, Replica, StopReason, Token,
};
use onebox_service::attempt::{Reply, RequestStatus};
use onebox_store::log::LogWriter;
use onebox_store::state::{Retired, View};
use onebox_store::{Disk, LogIndex};

use crate::machine::clocks::Clocks;

/// Ticks after which a replica that does nothing counts as stuck.
const IDLE_TICKS_MAX: u32 = 10_000;

/// The effects of a turn that must be performed before the next one.
#[derive(Default)]
struct Effects {
    frame: Option<PersistBatch>,
    jobs: VecDeque<Job>,
    reply: Option<Reply>,
    has_drained: bool,
    stop: Option<StopReason>,
}

impl Host for Effects {
    fn persist(&mut self, batch: PersistBatch) {
        self.frame = Some(batch);
    }
    fn send(&mut self, _message: Box<PeerMessage>) {}
    fn publish(&mut self, _view: View) {}
    fn reply(&mut self, _to: Token, reply: Reply, _at: LogIndex) {
        self.reply = Some(reply);
    }
    fn send_request_status(&mut self, _to: Token, _status: RequestStatus) {}
    fn query(&mut self, _query: Query) {}
    fn start(&mut self, job: Job) {
        self.jobs.push_back(job);
    }
    fn discard(&mut self, _retired: Retired) {}
    fn notify(&mut self, _notice: Notice) {}
    fn drained(&mut self) {
        self.has_drained = true;
    }
    fn stop(&mut self, stop: StopReason) {
        self.stop = Some(stop);
    }
}

/// A replica that is the only member of its partition.
pub(crate) struct OfflineReplica {
    replica: Replica,
    writer: LogWriter,
    disk: Arc<dyn Disk>,
    clocks: Clocks,
    effects: Effects,
}

impl OfflineReplica {
    /// Applies the whole log. Fires no timers.
    pub(crate) fn start(opened: Opened, disk: Arc<dyn Disk>) -> Result<OfflineReplica, String> {
        let Opened { mut replica, writer, .. } = opened;
        replica.start_paused();
        let (clocks, effects) = (Clocks::start(), Effects::default());
        let mut offline = OfflineReplica { replica, writer, disk, clocks, effects };
        offline.run_until(Vec::new(), |offline| offline.replica.status().accepts_writes)?;
        Ok(offline)
    }

    /// Executes a command. Fails if the replica rejects the command.
    pub(crate) fn execute(
        &mut self,
        command: impl FnOnce(Token) -> Input,
    ) -> Result<Reply, String> {
        self.run_until(vec![command(Token(1))], |offline| offline.effects.reply.is_some())?;
        match self.effects.reply.take() {
            Some(done @ Reply::Done { .. }) => Ok(done),
            other => Err(format!("the replica replied {other:?}")),
        }
    }

    pub(crate) fn view(&self) -> &View {
        self.replica.view()
    }

    /// Reads the rows that refer to other partitions.
    pub(crate) fn ties(&self) -> Result<Ties, String> {
        let view = self.replica.view();
        Ties::read(&self.disk.keys(), view, view.position().index)
            .map_err(|fault| fault.to_string())
    }

    /// Flushes everything to the checkpoint.
    pub(crate) fn finish(mut self) -> Result<(), String> {
        self.run_until(vec![Input::Drain], |offline| offline.effects.has_drained)
    }

    fn run_until(
        &mut self,
        mut inputs: Vec<Input>,
        is_done: impl Fn(&OfflineReplica) -> bool,
    ) -> Result<(), String> {
        let mut idle_ticks = 0;
        loop {
            let clock = self.clocks.read();
            let needs_turn = take_turn(&mut self.replica, clock, inputs, &mut self.effects);
            if let Some(stop) = self.effects.stop.take() {
                return Err(format!("the replica stopped: {stop}"));
            }
            inputs = self.perform();
            if is_done(self) && inputs.is_empty() {
                return Ok(());
            }
            if !needs_turn && inputs.is_empty() {
                idle_ticks += 1;
                if idle_ticks > IDLE_TICKS_MAX {
                    return Err("the replica does not accept the command".to_owned());
                }
                inputs.push(Input::Tick);
            }
        }
    }

    /// Writes the log frame, runs the jobs, and returns their results.
    fn perform(&mut self) -> Vec<Input> {
        let mut results = Vec::new();
        if let Some(PersistBatch { number, batch, has_preallocated_segment }) =
            self.effects.frame.take()
        {
            if has_preallocated_segment {
                self.writer.on_preallocated();
            }
            results.push(match self.writer.append(&batch) {
                Ok(appended) => Input::Persisted {
                    number,
                    appended,
                    needs_preallocation: self.writer.needs_preallocation(),
                },
                Err(fault) => Input::StorageFailed(fault),
            });
        }
        let jobs = self.effects.jobs.drain(..);
        results.extend(jobs.map(|job| Input::JobDone(job.run(&*self.disk))));
        results
    }
}
