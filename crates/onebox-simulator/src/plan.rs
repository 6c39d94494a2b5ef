//! The plan of a run, drawn from its seed in advance: the number of machines, the settings
//! (including extreme values) and the faults.
//!
//! The folder has the two lists from which a plan is drawn: `capabilities` and `faults`.

pub mod capabilities;
pub(crate) mod conditions;
pub mod faults;
pub(crate) mod load;

use onebox_replica::capabilities::deliveries::dispatcher::DispatcherConfig;
use onebox_replica::{AckPolicy, Durability, Limits};
use onebox_service::Format;
use onebox_service::migration::layout;
use onebox_store::NodeId;
use onebox_store::log::LogOptions;

use crate::plan::capabilities::{Capability, Mix};
use crate::plan::conditions::Conditions;
use crate::plan::faults::{FAULTS, Fault, Injection, LASTING, OF_STORE, SPECIAL};
use crate::plan::load::LoadPlan;
use crate::random::Random;
use crate::workload::{Workload, migration_of, previous_build};

const KIB: usize = 1024;
const SECOND: u64 = 1_000_000;
const DAY: u64 = 86_400 * SECOND;

/// The largest number of partitions.
pub const PARTITIONS_MAX: usize = 64;

/// The options of a run.
#[derive(Debug, Clone)]
pub struct Options {
    /// The seed of all random choices.
    pub seed: u64,
    /// Virtual microseconds during which faults are injected. The recovery follows.
    pub micros: u64,
    /// The number of machines; `None` draws it from the seed.
    pub machines: Option<usize>,
    /// The number of partitions; `None` draws it from the seed.
    pub partitions: Option<usize>,
    /// The number of replicas of each partition, from 3; `None` has one on every machine. The run
    /// has at least three machines more.
    pub replicas: Option<usize>,
    /// The capabilities that the run has with any seed, if its workload offers them.
    pub with: Mix,
    /// The capabilities that the seed does not draw.
    pub without: Mix,
    /// The kinds of faults that may be injected.
    pub faults: Vec<Fault>,
    /// The numbers of the faults to inject, of all faults that are drawn from the seed. `None`
    /// injects all.
    pub keep: Option<Vec<usize>>,
    /// Requests of all clients together per virtual second.
    pub requests_per_second: u64,
    /// True to keep every event of the run, and not only the hash.
    pub trace: bool,
}

impl Options {
    /// Returns true if the run has no faults besides lasting conditions. `buggify` is then off, too.
    pub(crate) fn is_without_faults(&self) -> bool {
        self.lasting().count() == self.faults.len() || self.keep.as_ref().is_some_and(Vec::is_empty)
    }

    pub(crate) fn lasting(&self) -> impl Iterator<Item = Fault> {
        self.faults.iter().copied().filter(|fault| LASTING.contains(fault))
    }

    pub(crate) fn has_only_conditions(&self) -> bool {
        !self.faults.is_empty() && self.lasting().count() == self.faults.len()
    }

    /// Returns a capability of [`Options::with`] that the workload does not offer.
    pub fn lacking(&self, workload: &dyn Workload) -> Option<Capability> {
        let mix = mix_of(self, workload);
        self.with.iter().find(|capability| !mix.has(*capability))
    }

    /// Returns the options of [`Options::of_seed`] with exactly these capabilities.
    pub fn only(seed: u64, capabilities: &[Capability]) -> Options {
        let with = capabilities.iter().copied().collect();
        Options { with, without: Mix::ALL, ..Options::of_seed(seed) }
    }

    /// Returns the options for one minute with all faults but the [special](SPECIAL) and the lasting ones.
    pub fn of_seed(seed: u64) -> Options {
        let faults = FAULTS.iter().map(|(fault, _)| *fault);
        let faults = faults.filter(|it| !SPECIAL.contains(it) && !LASTING.contains(it)).collect();
        Options {
            seed,
            micros: 60 * SECOND,
            machines: None,
            partitions: None,
            replicas: None,
            with: Mix::default(),
            without: Mix::default(),
            faults,
            keep: None,
            requests_per_second: 60,
            trace: false,
        }
    }
}

/// The settings and faults of a run.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) machines: usize,
    pub(crate) partitions: usize,
    /// The number of partitions at the start, and after the operator has added all.
    pub(crate) homes: usize,
    pub(crate) partitions_max: usize,
    pub(crate) gateways: usize,
    /// Microseconds between two ticks of a replica.
    pub(crate) tick: u64,
    pub(crate) election_ticks: usize,
    pub(crate) segment_bytes: u64,
    pub(crate) flush_bytes: usize,
    pub(crate) cache_bytes: usize,
    pub(crate) limits: Limits,
    pub(crate) dispatcher: DispatcherConfig,
    pub(crate) mix: Mix,
    pub(crate) load: Option<LoadPlan>,
    pub(crate) conditions: Conditions,
    /// The number of tenants with few requests.
    pub(crate) crowd: usize,
    /// The time at which the cluster is lost, until that has happened.
    pub(crate) disaster_at: Option<u64>,
    /// The time at which all clocks skip so many microseconds, until that has happened.
    pub(crate) skip: Option<(u64, u64)>,
    /// The machines have keyrings, and the operator erases short-lived tenants.
    pub(crate) is_encrypted: bool,
    /// Idempotency keys and sessions expire within seconds.
    pub(crate) has_short_retention: bool,
    /// Microseconds from an input to the next turn. The turn processes all inputs that have arrived
    /// by then.
    pub(crate) turn_delay: u64,
    /// Microseconds to write and sync a log frame: the minimum, and the upper bound of a random
    /// addition.
    pub(crate) sync_delay: (u64, u64),
    /// Microseconds until a job runs: the minimum, and the upper bound of a random addition.
    pub(crate) job_delay: (u64, u64),
    /// Microseconds until a message arrives: the minimum, and the upper bound of a random addition.
    pub(crate) link_delay: (u64, u64),
    /// True if peer messages are encoded and decoded, as on a real network. This costs time, so
    /// only some runs do it.
    pub(crate) encodes_messages: bool,
    /// True if the machines begin with the previous build of the service.
    pub(crate) upgrades: bool,
    /// The newest format of the release with which the machines begin.
    pub(crate) first_format: Format,
    pub(crate) ack_policy: AckPolicy,
    pub(crate) durability: Durability,
    /// True if faults should leave a majority that can vote, with a quorum in memory.
    pub(crate) spares_majority: bool,
    /// The timeout of a client's request, in microseconds.
    pub(crate) request_timeout: u64,
    pub(crate) injections: Vec<Injection>,
}

impl Plan {
    pub(crate) fn draw(options: &Options, workload: &dyn Workload) -> Plan {
        let (mut random, mix) =
            (Random::stream(options.seed, "plan", 0), mix_of(options, workload));
        let (durability, machines) = match mix.has(Capability::MemoryQuorum) {
            false => (Durability::Disk, random.choose(&[3, 3, 3, 3, 5, 1])),
            true => (Durability::Memory, random.choose(&[4, 5, 5, 5])),
        };
        let machines_min = if options.has_only_conditions() { 3 } else { 1 };
        let machines = options.machines.unwrap_or(machines.max(machines_min));
        // One machine leaves, two share a host, and a partition can have a further replica.
        let machines = machines.max(options.replicas.map_or(0, |replicas| replicas + 3));
        let limits = Limits {
            entries_in_flight_max: random.choose(&[1, 2, 2, 2, 5]),
            entry_bytes_max: random.choose(&[256, 4 * KIB, 16 * KIB]),
            turn_requests_max: random.choose(&[1, 3, 64, 256]),
            queue_requests_max: random.choose(&[8, 64, 1024]),
            queue_bytes_max: 256 * KIB,
            reads_waiting_max: random.choose(&[8, 256]),
            held_replies_max: random.choose(&[4, 64, 1024]),
            dirty_bytes_max: random.mostly_last(&[48 * KIB, 128 * KIB, 512 * KIB, 4096 * KIB]),
            log_replay_bytes_max: random.mostly_last(&[48 * KIB, 256 * KIB, 1024 * KIB, 8192 * KIB])
                as u64,
            disk_free_min: 256 * KIB as u64,
            message_bytes_max: random.choose(&[1, 2 * KIB, 1024 * KIB, 1024 * KIB]) as u64,
            entries_unapplied_max: random.choose(&[2, 1_024]),
            messages_in_flight_max: random.choose(&[1, 3, 256, 256]),
            committed_bytes_per_turn: random.choose(&[1, 4 * KIB, 1024 * KIB, 1024 * KIB]) as u64,
            entry_cache_bytes_max: random.choose(&[0, 8 * KIB, 4096 * KIB, 4096 * KIB]),
            snapshot_chunk_bytes: random.choose(&[2 * KIB, 8 * KIB, 256 * KIB, 256 * KIB]),
            log_segments_kept_max: random.choose(&[1, 3, 8]),
            log_segments_kept_by_followers: random.choose(&[1, 2]),
            session_idle_max: random.choose(&[20 * SECOND, 3600 * SECOND]),
            ..Limits::default()
        };
        let allowed: Vec<Fault> = options
            .faults
            .iter()
            .copied()
            .filter(|fault| *fault != Fault::Upgrade || mix.has(Capability::Upgrade))
            .filter(|fault| mix.has(Capability::Archive) || !OF_STORE.contains(fault))
            .collect();
        let mut injections = faults::draw(options.seed, &allowed, machines, options.micros);
        if let Some(keep) = &options.keep {
            injections.retain(|injection| keep.contains(&injection.number));
        }
        let mut midway = || options.micros / 4 + random.below(options.micros / 2 + 1);
        let (disaster_at, skip_at) = (midway(), midway());
        let mut plan = Plan {
            machines,
            gateways: random.between(2, 5) as usize,
            tick: match random.below(8) {
                // 50 ms is the default of a node; 10 ms is too short for most networks.
                0 => 10_000,
                1..4 => 20_000,
                _ => 50_000,
            },
            election_ticks: random.choose(&[4, 5, 10]),
            // The requests of a simulation are small, so a frame with one entry always fits.
            segment_bytes: random.choose(&[64 * KIB as u64, 128 * KIB as u64, 512 * KIB as u64]),
            // Very small values slow a run down by flushes, large ones by cache misses.
            flush_bytes: match random.below(64) {
                0 => 2 * KIB,
                1..8 => 32 * KIB,
                8..16 => 1024 * KIB,
                _ => 256 * KIB,
            },
            limits,
            turn_delay: random.choose(&[0, 20, 300]),
            sync_delay: random.choose(&[(50, 50), (100, 900), (1_000, 4_000)]),
            job_delay: random.choose(&[(100, 400), (1_000, 20_000)]),
            link_delay: random.choose(&[(50, 50), (200, 300), (500, 2_000)]),
            encodes_messages: random.one_in(4),
            upgrades: mix.has(Capability::Upgrade),
            first_format: match mix.has(Capability::FormatUpgrade) {
                true => Format::OLDEST,
                false => Format::NEWEST,
            },
            ack_policy: match mix.has(Capability::Confirmation) {
                // Each machine sets the id of its own build.
                true => AckPolicy::Executed { build: 0 },
                false => {
                    random.choose(&[AckPolicy::Committed, AckPolicy::Committed, AckPolicy::Applied])
                }
            },
            request_timeout: random.choose(&[SECOND, 3 * SECOND, 10 * SECOND]),
            cache_bytes: random.choose(&[128 * KIB, 512 * KIB, 4096 * KIB]),
            injections,
            partitions: match mix.has(Capability::Moves) {
                true => random.choose(&[2, 2, 3]),
                false => random.choose(&[1, 1, 1, 1, 1, 1, 2, 3]),
            },
            homes: 0,
            partitions_max: 0,
            dispatcher: DispatcherConfig {
                batch_max: random.choose(&[3, 16]),
                service_retry_max: SECOND / 2,
                slow_retry_max: SECOND,
            },
            mix,
            load: mix.has(Capability::Load).then(|| LoadPlan::draw(options, mix)),
            conditions: Conditions::draw(options, mix),
            crowd: if mix.has(Capability::ManyTenants) {
                random.choose(&[100, 200, 400])
            } else {
                0
            },
            disaster_at: mix.has(Capability::Disaster).then_some(disaster_at),
            skip: mix.has(Capability::SkippedDays).then(|| (skip_at, random.between(DAY, 3 * DAY))),
            is_encrypted: mix.has(Capability::Erasures),
            has_short_retention: random.one_in(4),
            durability,
            spares_majority: durability == Durability::Memory && !random.one_in(4),
        };
        plan.partitions = options.partitions.unwrap_or(plan.partitions);
        (plan.homes, plan.partitions_max) = (plan.partitions, plan.partitions);
        if options.replicas.is_some() && options.partitions.is_none() {
            let mut random = Random::stream(options.seed, "added partitions", 0);
            // Only a log with such large segments begins with small ones.
            if random.one_in(4) {
                plan.segment_bytes = 1024 * KIB as u64;
            }
            plan.homes = 1 + random.index(plan.partitions.min(2));
            (plan.partitions, plan.partitions_max) =
                (plan.homes, plan.partitions.max(plan.homes + 1));
        }
        // Tables are small, so only small steps let faults interrupt the fill of an index.
        plan.limits.index_fill_rows_max = random.choose(&[1, 1, 3, 1024]);
        plan.limits.index_fill_bytes_max = random.choose(&[16, 1024]);
        plan.limits.entries_pipelined_max = random.choose(&[1, 6, 32]);
        plan.limits.pipeline_interval_min = random.choose(&[0, 10_000]);
        plan.limits.unsynced_bytes_max = random.choose(&[KIB, 1024 * KIB, 1024 * KIB]) as u64;
        if plan.has_short_retention {
            plan.limits.idempotency_retention = random.choose(&[SECOND, 3 * SECOND]);
            plan.limits.session_idle_max = 5 * SECOND;
            plan.limits.expired_per_entry_max = random.choose(&[1, 1, 4]);
        }
        if plan.load.as_ref().is_some_and(|load| load.is_alone) {
            // A short queue would refuse the surge in place of the admission.
            plan.limits.queue_requests_max = Limits::default().queue_requests_max;
            plan.limits.queue_bytes_max = Limits::default().queue_bytes_max;
        }
        if plan.crowd > 0 || mix.has(Capability::Moves) {
            // A fill visits each tenant, and no tenant moves meanwhile.
            plan.limits.index_fill_rows_max = plan.limits.index_fill_rows_max.max(16);
            plan.limits.index_fill_bytes_max = 1024;
        }
        if plan.conditions.is_alone {
            plan.use_usual_settings();
        }
        plan
    }

    /// Sets the times of a node, and its sizes at a thousandth. Extreme values would cause the delays and
    /// refusals that the run looks for.
    fn use_usual_settings(&mut self) {
        (self.tick, self.election_ticks, self.request_timeout) = (50_000, 5, 10 * SECOND);
        (self.segment_bytes, self.flush_bytes) = (64 * KIB as u64, 64 * KIB);
        self.has_short_retention = false;
        self.limits = Limits {
            entry_bytes_max: 16 * KIB,
            dirty_bytes_max: 256 * KIB,
            log_replay_bytes_max: 512 * KIB as u64,
            disk_free_min: (640 * KIB * self.partitions) as u64,
            ..Limits::default()
        };
    }

    pub(crate) fn has(&self, capability: Capability) -> bool {
        self.mix.has(capability)
    }

    pub(crate) fn log_options(&self, node: NodeId) -> LogOptions {
        LogOptions { segment_bytes: self.segment_bytes, node }
    }

    /// Returns the prefix of the paths of a partition's files.
    pub(crate) fn folder(&self, partition: usize) -> String {
        if self.partitions_max == 1 { String::new() } else { format!("partition-{partition}/") }
    }

    /// Returns the longest election timeout in microseconds.
    pub(crate) fn election_timeout(&self) -> u64 {
        2 * self.election_ticks as u64 * self.tick
    }
}

/// Returns the capabilities of a run. A workload with a migration or with modules always uses them,
/// unless the options exclude that. The same holds for persons.
fn mix_of(options: &Options, workload: &dyn Workload) -> Mix {
    let mut mix = Mix::draw(options);
    let is_allowed = |capability| options.with.has(capability) || !options.without.has(capability);
    let has_migration = migration_of(&*workload.service()).is_some();
    let may_migrate = options.with.has(Capability::Migration)
        || (is_allowed(Capability::Migration) && is_allowed(Capability::Upgrade));
    let upgrades = if has_migration { may_migrate } else { mix.has(Capability::Upgrade) };
    mix.set(Capability::Upgrade, upgrades && previous_build(workload).is_some());
    mix.set(Capability::Migration, upgrades && has_migration);
    mix.set(
        Capability::Functions,
        !workload.modules().is_empty() && is_allowed(Capability::Functions),
    );
    let service = workload.service();
    if mix.has(Capability::Upgrade)
        && let Some((old, new)) = previous_build(workload)
            .and_then(|it| layout::id_of(&*it))
            .zip(layout::id_of(&*service))
        && old != new
    {
        // A deployment needs the newest format, and the other parts read the whole log with one build.
        use Capability::*;
        for other in [
            Archive,
            Backups,
            Disaster,
            FormatUpgrade,
            Functions,
            Load,
            MemoryQuorum,
            Migration,
            Mirror,
            SecondService,
            SecondSite,
        ] {
            mix.set(other, false);
        }
    }
    let erases_by_default = is_allowed(Capability::Persons) && options.without != Mix::ALL;
    let erases = options.with.has(Capability::Persons) || erases_by_default;
    mix.set(Capability::Persons, erases && service.personal_fields().is_some());
    mix
}
