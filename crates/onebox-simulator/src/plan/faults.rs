//! The faults that a run can inject. All faults of a run are drawn from the seed before the run
//! begins. To shrink a failure, the run is repeated with a part of this list.
//!
//! Only rows of the checkpoint are corrupted, not other parts of the file.

use std::collections::BTreeMap;
use std::fmt;

use crate::random::Random;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// The process is killed. The operating system keeps everything that it wrote.
    Kill,
    /// The machine loses power. Writes that were not synced may be lost, torn, garbled or
    /// reordered.
    PowerLoss,
    /// The machine loses power in the middle of one of its next disk operations.
    PowerLossAtWork,
    /// The process is suspended for a while.
    Pause,
    /// The machine is cut off from all others, in both directions.
    Isolate,
    /// The leader is cut off from all others, but one client still reaches it. Until the fault
    /// ends, this client only sends requests that change nothing.
    StaleLeader,
    /// Two machines are cut off from each other.
    CutPair,
    /// The messages of one machine are lost, and messages to it arrive.
    CutOneWay,
    /// Some messages are lost.
    Lossy,
    /// Some messages arrive twice, and late.
    Duplicated,
    /// Messages are delayed and overtake each other.
    Slow,
    /// Messages to one machine are delayed so much that they arrive after a failover.
    Congested,
    /// Connections of a machine deliver nothing anymore, and report no error.
    HalfOpen,
    /// Connections of a machine end, and the next dials or handshakes never complete.
    HangingDial,
    /// Connections of a machine deliver seconds late. New connections are fast.
    SlowConnection,
    /// Writes and syncs are slow.
    SlowDisk,
    /// The disk hangs: no write, sync or job returns for 5 to 30 seconds. Affects at most a
    /// minority of the machines at a time.
    DiskHang,
    /// A read, write, open or rename fails.
    DiskError,
    /// A sync fails. In half of all cases the machine loses power some time later, as when a disk
    /// dies.
    SyncError,
    /// The disk is full.
    FullDisk,
    /// A bit in the log flips while the machine is off.
    CorruptLog,
    /// A bit in a row of the checkpoint flips while the machine is off.
    CorruptCheckpoint,
    /// All machines are damaged at once: the logs of a minority, and the checkpoints of the others.
    CorruptCluster,
    /// A sector of the checkpoint cannot be read anymore.
    BadSector,
    /// An operator restores an old copy of the data directory.
    OldCopy,
    /// A write to the log reports success, but changes another part of the file.
    MisdirectedWrite,
    /// The disk is replaced by an empty one.
    WipedDisk,
    /// The wall clock jumps.
    ClockJump,
    /// The node starts with a wall clock that is months or years wrong, until somebody corrects it.
    WrongYear,
    /// The wall clock runs too fast or too slow.
    ClockDrift,
    /// Each new leader sends only a few more messages. It then loses power after a short time or a
    /// few writes.
    FailingLeaders,
    /// An operator transfers leadership.
    Transfer,
    /// The node shuts down and starts again.
    Restart,
    /// The node shuts down and starts with the other build of the service. It returns to the
    /// previous build only until the newest version of apply is activated.
    Upgrade,
    /// An operator removes the node from the cluster, and adds it again later.
    Removal,
    /// The machine loses power in the middle of one of its next disk operations, and again in the
    /// middle of the recovery.
    PowerLossInRecovery,
    /// Log frames are written in the middle of jobs that use the disk.
    ConcurrentWrites,
    /// A client sends a request that never ends, and repeats it at the next leader.
    SlowRequest,
    /// After all other faults, a minority of the machines stays off, cut off, or without a working
    /// disk. The other machines must serve requests.
    BrokenMinority,
    /// All requests to the object store fail.
    StoreOutage,
    /// Some requests to the object store fail.
    StoreError,
    /// Some uploads succeed, but report a failure.
    StoreLostReply,
    /// Some uploads report a failure, and their objects appear later.
    StoreLateCreate,
    /// Jobs reach the object store seconds late, so a deposed leader competes with its successor.
    StoreSlow,
    /// Some downloads are truncated, or have a flipped bit.
    StoreGarbledRead,
    /// Listings lack the newest objects.
    StoreStaleListing,
    /// The machines and the gateways stand in three regions.
    Regions,
    /// The disk, the links or the processor of one machine become slow, and stay so.
    SickNode,
    /// The same happens to all machines.
    SickCluster,
    /// The disks fill, and then grow one after the other.
    SmallDisks,
}

/// All faults with their names.
pub const FAULTS: [(Fault, &str); 50] = [
    (Fault::Kill, "kill"),
    (Fault::PowerLoss, "power-loss"),
    (Fault::PowerLossAtWork, "power-loss-at-work"),
    (Fault::Pause, "pause"),
    (Fault::Isolate, "isolate"),
    (Fault::StaleLeader, "stale-leader"),
    (Fault::CutPair, "cut-pair"),
    (Fault::CutOneWay, "cut-one-way"),
    (Fault::Lossy, "lossy"),
    (Fault::Duplicated, "duplicated"),
    (Fault::Slow, "slow"),
    (Fault::Congested, "congested"),
    (Fault::HalfOpen, "half-open"),
    (Fault::HangingDial, "hanging-dial"),
    (Fault::SlowConnection, "slow-connection"),
    (Fault::SlowDisk, "slow-disk"),
    (Fault::DiskHang, "disk-hang"),
    (Fault::DiskError, "disk-error"),
    (Fault::SyncError, "sync-error"),
    (Fault::FullDisk, "full-disk"),
    (Fault::CorruptLog, "corrupt-log"),
    (Fault::CorruptCheckpoint, "corrupt-checkpoint"),
    (Fault::CorruptCluster, "corrupt-cluster"),
    (Fault::BadSector, "bad-sector"),
    (Fault::OldCopy, "old-copy"),
    (Fault::MisdirectedWrite, "misdirected-write"),
    (Fault::WipedDisk, "wiped-disk"),
    (Fault::ClockJump, "clock-jump"),
    (Fault::WrongYear, "wrong-year"),
    (Fault::ClockDrift, "clock-drift"),
    (Fault::FailingLeaders, "failing-leaders"),
    (Fault::Transfer, "transfer"),
    (Fault::Restart, "restart"),
    (Fault::Upgrade, "upgrade"),
    (Fault::Removal, "removal"),
    (Fault::PowerLossInRecovery, "power-loss-in-recovery"),
    (Fault::ConcurrentWrites, "concurrent-writes"),
    (Fault::SlowRequest, "slow-request"),
    (Fault::BrokenMinority, "broken-minority"),
    (Fault::StoreOutage, "store-outage"),
    (Fault::StoreError, "store-error"),
    (Fault::StoreLostReply, "store-lost-reply"),
    (Fault::StoreLateCreate, "store-late-create"),
    (Fault::StoreSlow, "store-slow"),
    (Fault::StoreGarbledRead, "store-garbled-read"),
    (Fault::StoreStaleListing, "store-stale-listing"),
    (Fault::Regions, "regions"),
    (Fault::SickNode, "sick-node"),
    (Fault::SickCluster, "sick-cluster"),
    (Fault::SmallDisks, "small-disks"),
];

/// The faults that are injected only on request, because they are most useful alone.
pub const SPECIAL: [Fault; 2] = [Fault::PowerLossInRecovery, Fault::ConcurrentWrites];

/// The [lasting conditions](super::conditions). They are also injected only on request.
pub(crate) const LASTING: [Fault; 4] =
    [Fault::Regions, Fault::SickNode, Fault::SickCluster, Fault::SmallDisks];

/// The faults of connections. They are drawn in addition to the others, and so overlap with them.
const OF_CONNECTIONS: [Fault; 3] = [Fault::HalfOpen, Fault::HangingDial, Fault::SlowConnection];

/// The longest time between two faults of connections of the same kind, in microseconds.
const CONNECTION_FAULT_INTERVAL_MAX: u64 = 20_000_000;

/// The faults of the object store. They begin shortly before other faults, to overlap with them.
pub(crate) const OF_STORE: [Fault; 7] = [
    Fault::StoreOutage,
    Fault::StoreError,
    Fault::StoreLostReply,
    Fault::StoreLateCreate,
    Fault::StoreSlow,
    Fault::StoreGarbledRead,
    Fault::StoreStaleListing,
];

/// The faults whose conditions seldom hold. They are drawn more often, and wait for the conditions.
pub(crate) const CONDITIONAL: [Fault; 4] =
    [Fault::StaleLeader, Fault::CorruptCheckpoint, Fault::CorruptCluster, Fault::OldCopy];

/// One in so many runs has an additional injection of each [`CONDITIONAL`] fault.
const CONDITIONAL_ONE_IN: u64 = 4;

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(FAULTS.iter().find(|(fault, _)| fault == self).map_or("?", |(_, name)| name))
    }
}

impl Fault {
    /// Returns the fault with this name.
    pub fn named(name: &str) -> Option<Fault> {
        FAULTS.iter().find(|(_, known)| *known == name).map(|(fault, _)| *fault)
    }
}

/// One fault of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Injection {
    /// The number of the fault in the run's list. The option `--keep` uses this number.
    pub number: usize,
    /// The beginning of the fault, in virtual microseconds.
    pub at: u64,
    /// The kind of the fault.
    pub fault: Fault,
    /// The affected machine.
    pub machine: usize,
    /// If there is a leader when the fault occurs, the fault affects the leader instead.
    pub at_leader: bool,
    /// The second machine, for a fault that affects two machines.
    pub other: usize,
    /// The duration of the fault, in virtual microseconds.
    pub lasts: u64,
    /// A random number for all further choices, such as the corrupted file.
    pub random: u64,
}

/// How often each fault was injected, and how often it was not applicable.
pub type Counts = BTreeMap<Fault, (u64, u64)>;

/// Draws the faults of a run. Some seeds have many kinds of faults, others have few kinds that
/// repeat.
pub(crate) fn draw(seed: u64, allowed: &[Fault], machines: usize, until: u64) -> Vec<Injection> {
    let mut random = Random::stream(seed, "faults", 0);
    let allowed = || {
        allowed.iter().copied().filter(|it| *it != Fault::BrokenMinority && !LASTING.contains(it))
    };
    let mut kinds: Vec<Fault> = allowed()
        .filter(|fault| {
            !OF_CONNECTIONS.contains(fault) && !OF_STORE.contains(fault) && !random.one_in(3)
        })
        .collect();
    if kinds.is_empty() {
        kinds = allowed().collect();
    }
    let pause = random.choose(&[1_000_000, 3_000_000, 8_000_000]);
    let mut list = Vec::new();
    let mut at = 1_000_000;
    while !kinds.is_empty() {
        at += random.between(pause / 10, pause * 2);
        if at >= until {
            break;
        }
        list.push(draw_injection(&mut random, list.len(), at, &kinds, machines));
    }
    for fault in allowed().filter(|fault| OF_CONNECTIONS.contains(fault)) {
        let mut random = Random::stream(seed, &fault.to_string(), 0);
        let mut at = 1_000_000;
        while random.one_in(2) {
            at += random.below(CONNECTION_FAULT_INTERVAL_MAX);
            if at < until {
                list.push(draw_injection(&mut random, list.len(), at, &[fault], machines));
            }
        }
    }
    for fault in allowed().filter(|fault| CONDITIONAL.contains(fault)) {
        if random.one_in(CONDITIONAL_ONE_IN) {
            let at = until / 4 + random.below(until / 2 + 1);
            list.push(draw_injection(&mut random, list.len(), at, &[fault], machines));
        }
    }
    let of_store: Vec<Fault> = allowed().filter(|fault| OF_STORE.contains(fault)).collect();
    for other in 0..list.len() {
        if !of_store.is_empty() && random.one_in(2) {
            let at = list[other].at.saturating_sub(random.below(1_000_000));
            let injection = draw_injection(&mut random, list.len(), at, &of_store, machines);
            list.push(Injection { lasts: injection.lasts + 2_000_000, ..injection });
        }
    }
    list
}

fn draw_injection(
    random: &mut Random,
    number: usize,
    at: u64,
    kinds: &[Fault],
    machines: usize,
) -> Injection {
    let machine = random.index(machines);
    let other = (machine + 1 + random.index(machines.max(2) - 1)) % machines;
    // Most faults last about as long as an election, some much longer.
    let lasts = if random.one_in(4) {
        random.between(1_000_000, 8_000_000)
    } else {
        random.between(10_000, 1_500_000)
    };
    let (fault, at_leader) = (random.choose(kinds), random.one_in(3));
    Injection { number, at, fault, machine, at_leader, other, lasts, random: random.next_u64() }
}
