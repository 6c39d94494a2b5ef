//! The parties that wait for the reply of a replica, and the reply as it travels through the
//! network.

use onebox_replica::capabilities::deliveries::dispatcher::TaskId;
use onebox_service::Time;
use onebox_service::attempt::{Reply, RequestId};
use onebox_service::ordering::Mark;
use onebox_store::LogIndex;

use crate::world::machine::ReplicaId;

/// The recipient of the reply to an input.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PendingCaller {
    /// A gateway that sent an attempt.
    Attempt {
        gateway: usize,
        id: RequestId,
    },
    /// A gateway that sent the read with this number.
    Read {
        gateway: usize,
        number: u64,
    },
    /// The simulation, which queries the status of a request.
    RequestStatus(RequestId),
    /// The operator, who queries the status of the erasure of this tenant.
    ErasureStatus(usize),
    Mover(Mover),
    /// The opening of an added partition, which has sent a command at this time.
    Opening(u64),
    /// The process of a machine that has closed its replica.
    Absence {
        machine: usize,
        incarnation: u64,
    },
    /// The confirmation of a backup that began at this time.
    Backup(u64),
    /// The operator, who queries the progress of a migration.
    MigrationProgress,
    /// The operator, who changes functions. With `acts`, the response leads to the next command.
    /// `revision` was committed when the command was sent.
    Functions {
        acts: bool,
        revision: u64,
    },
    /// The operator.
    Operator,
}

/// A mover that waits for a response. It has stopped waiting if its replica has another deadline.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mover {
    pub(crate) replica: ReplicaId,
    pub(crate) deadline: u64,
}

/// The dispatcher and the task of an action.
#[derive(Debug, Clone)]
pub(crate) struct Origin {
    pub(crate) replica: ReplicaId,
    pub(crate) incarnation: u64,
    pub(crate) task: TaskId,
    /// The task has received a timeout, and gets no further result.
    pub(crate) has_timed_out: bool,
    /// Present if a worker that pulls has begun the action, instead of the dispatcher.
    pub(crate) worker: Option<Box<Worker>>,
}

/// The state of a worker between two actions.
#[derive(Debug, Clone, Default)]
pub(crate) struct Worker {
    pub(crate) tenant: usize,
    /// The epoch and the mark with which the last read began.
    pub(crate) read: (u64, Mark),
}

#[derive(Clone)]
pub(crate) struct ReplicaReply {
    pub(crate) partition: usize,
    pub(crate) reply: Reply,
    /// The log index of the state from which the reply was computed.
    pub(crate) position: LogIndex,
    /// The replica's log time.
    pub(crate) time: Time,
}
