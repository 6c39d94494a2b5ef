//! The code in Rust that shares the canvas `queue` with the functions Enqueue and Dequeue.

use onebox::prelude::*;

use crate::{
    CountJobs, CountJobsRequest, CountJobsResponse, JobCount, JobQueued, PauseQueue,
    PauseQueueRequest, PauseQueueResponse, Queue, Tables,
};

impl Feature for PauseQueue {
    fn run(tx: &mut Tx<'_>, request: PauseQueueRequest) -> Outcome<PauseQueueResponse> {
        let protection = if request.paused { Protection::ReadOnly } else { Protection::Writable };
        tx.canvas_mut::<Queue>().protect(0..=u64::MAX, protection)?;
        Ok(PauseQueueResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a paused queue is read-only")
                .when(PauseQueueRequest { paused: true })
                .returns(PauseQueueResponse {})
                .records([CanvasProtected::new::<Queue>(0..=u64::MAX, Protection::ReadOnly)]),
            spec("a sealed queue cannot resume")
                .given([CanvasProtected::new::<Queue>(0..=7, Protection::Sealed)])
                .when(PauseQueueRequest { paused: false })
                .refused(Code::FailedPrecondition),
        ]
    }
}

impl Query for CountJobs {
    fn run(reader: &Reader<'_>, _: CountJobsRequest) -> Outcome<CountJobsResponse> {
        let mut length = [0; 8];
        reader.canvas::<Queue>().read(0, &mut length)?;
        let total = reader.job_counts().all().map(|count| count.jobs).sum();
        Ok(CountJobsResponse { waiting: u64::from_le_bytes(length), total })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("the first bytes of the queue are its length")
                .given([JobQueued { job: 1, priority: 5 }, JobQueued { job: 2, priority: 7 }])
                .given([CanvasWritten::new::<Queue>(0, 1u64.to_le_bytes())])
                .when(CountJobsRequest {})
                .returns(CountJobsResponse { waiting: 1, total: 2 }),
        ]
    }
}

impl Apply for JobQueued {
    fn apply(self, rows: &mut Rows<'_>) {
        let jobs = rows.job_counts().get(self.priority).unwrap_or_default().jobs + 1;
        rows.put(&JobCount { priority: self.priority, jobs });
    }
}
