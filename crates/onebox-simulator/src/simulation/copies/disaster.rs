//! Loses the cluster in the middle of a run. One new node continues from the consistent cut of a
//! backup, the archive, the survivors or the second site, and the other machines join it.
//!
//! The run goes on under all invariants, as if the entries after the cut had never been committed.

mod copies;
mod rewind;

use onebox_replica::capabilities::growth::{FORMAT_MIN, Growth, GrowthCommand};
use onebox_replica::capabilities::versions::ActivateFormat;
use onebox_replica::copies::consistent_cut::{self, Cluster, ConsistentCut};
use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_replica::{
    AckPolicy, Bootstrap, Durability, EndedTimeline, Input, Membership, PartitionCommand,
    TimelineId,
};
use onebox_service::{Fault, buggify};
use onebox_store::LogIndex;

use self::copies::Copy;
use self::rewind::Kept;
use crate::invariants::partition::Partition;
use crate::invariants::tenants::NewWorkload;
use crate::plan::Plan;
use crate::plan::capabilities::Capability;
use crate::report::tally::WRONG_HASHES;
use crate::report::trace::{Location, TraceEventKind};
use crate::report::verdict::Violation;
use crate::simulation::Additions;
use crate::simulation::Simulation;
use crate::simulation::copies::cuts::IS_CONSISTENT;
use crate::simulation::copies::second_site::SecondSite;
use crate::simulation::event::Event;
use crate::world::keyring::Keyring;
use crate::world::lone_replica::LoneReplica;
use crate::world::machine::Machine;

const CONTINUES: &str = "a lost cluster continues from its copies";
const CHECK: &str = "life after a disaster";

/// The origin of the copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    Backup,
    Archive,
    /// The disks of so many machines.
    Survivors(usize),
    /// The second site.
    Promotion,
}

fn failed(fault: Fault) -> Violation {
    (CONTINUES, fault.to_string())
}

impl Simulation {
    /// Loses the cluster at the planned time, or as soon afterwards as it has a complete copy.
    pub(crate) fn operate_disaster(&mut self, new_workload: &mut NewWorkload<'_>) {
        if self.plan.disaster_at.is_none_or(|at| self.now < at || self.now >= self.options.micros) {
            return;
        }
        let mut ways = vec![Way::Survivors(1 + self.random.index(self.machines.len().div_ceil(2)))];
        ways.extend(self.last_backup.iter().flat_map(|_| [Way::Backup; 2]));
        if self.partitions.iter().all(|partition| partition.archived.last() > LogIndex(0)) {
            ways.extend([Way::Archive; 2]);
            ways.extend(self.second_site.iter().flat_map(|_| [Way::Promotion; 4]));
        }
        let way = self.random.choose(&ways);
        let is_lost = self.lose_cluster(way, new_workload);
        self.plan.disaster_at = (!is_lost).then_some(self.now + self.options.micros / 16);
    }

    /// Returns false if the run continues with the old cluster.
    pub(crate) fn lose_cluster(&mut self, way: Way, new_workload: &mut NewWorkload<'_>) -> bool {
        if buggify::happened(LEADER_MEMORY_FAILS) {
            self.tally.skip(CHECK, WRONG_HASHES);
            return false;
        }
        let result = buggify::without(|| self.continue_from(way, new_workload));
        self.require(result.clone().map(drop));
        result.unwrap_or(true)
    }

    fn continue_from(
        &mut self,
        way: Way,
        new_workload: &mut NewWorkload<'_>,
    ) -> Result<bool, Violation> {
        self.store().inspect(|store| store.end_all_faults());
        (0..self.partitions.len()).try_for_each(|partition| self.check_uploads(partition))?;
        let keyring = self.erasures.keyring.newest();
        let Some(mut copies) = self.find_copies(way, &keyring).map_err(failed)? else {
            self.tally.skip(CHECK, "the survivors lack old entries");
            return Ok(false);
        };
        let logs = copies.iter_mut().zip(&self.partitions);
        let compared = logs.map(|(copy, partition)| copy.compare(&partition.checker.log));
        let compared = compared.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let is_replaced = |((last, later), partition): (&(LogIndex, Vec<_>), &Partition)| {
            !later.is_empty() && *last < partition.checker.entries.last()
        };
        if compared.iter().zip(&self.partitions).any(is_replaced)
            && (self.partitions.len() > 1 || self.second_service.is_some())
        {
            self.tally.skip(CHECK, "a survivor has entries that a later leader has replaced");
            return Ok(false);
        }
        let cut = self.find_cut(&mut copies)?;
        self.check_latest(&cut, &Vec::from_iter(compared.iter().map(|(last, _)| *last)))?;
        let note = TraceEventKind::Note(format!(
            "the cluster is lost, and continues from {way:?}: {cut:?}"
        ));
        self.trace.add(self.now, Location::Cluster, note);
        let kept = Vec::from_iter(compared.into_iter().zip(&cut.ends).map(
            |((last, mut uncommitted), end)| {
                uncommitted.retain(|entry| entry.index <= end.last);
                Kept { last: last.min(end.last), uncommitted }
            },
        ));
        self.replace_cluster(keyring);
        self.write_copies(copies, &cut).map_err(failed)?;
        self.rewind(&kept, &Membership::of_voters([self.machines[0].id()]), new_workload)?;
        self.begin_timeline(&cut)?;
        self.second_service.iter().try_for_each(|second| second.check(&self.tenants))?;
        self.tally.meet(Capability::Disaster);
        let name =
            if let Way::Survivors(_) = way { "Survivors".to_owned() } else { format!("{way:?}") };
        self.tally.reach(&format!("disasters: {}", name.to_lowercase()));
        if cut.ends.iter().any(|end| end.given_up.is_some()) {
            self.tally.reach("disasters: whose cut gives up entries");
        }
        Ok(true)
    }

    /// Adds the copy of the second service, and cuts both services.
    fn find_cut(&self, copies: &mut Vec<Copy>) -> Result<ConsistentCut, Violation> {
        let mut clusters = vec![self.cluster()];
        if let Some(second) = &self.second_service {
            let Machine { disk, node, keyring, .. } = &second.replica.machine;
            let copy = second.plan.open_survivor((disk, *node), keyring, 0).map_err(failed)?;
            copies.push(Copy::OnDisk(Box::new(copy)));
            let (service, oldest_version) =
                (second.service.schema().name, *second.service.versions().start());
            clusters.push(Cluster {
                service,
                partitions: 1,
                homes: 1,
                oldest_version,
                ..self.cluster()
            });
        }
        let cut = consistent_cut::find(&clusters, copies, &mut |_, _, _| {}).map_err(failed)?;
        match cut.misfits.is_empty() {
            true => Ok(cut),
            false => Err((IS_CONSISTENT, format!("{cut:?}"))),
        }
    }

    /// Replaces all machines by empty ones with the newest build, and ends all work in progress.
    fn replace_cluster(&mut self, keyring: Keyring) {
        for machine in &mut self.machines {
            machine.keyring = keyring.original();
            machine.replace();
        }
        self.machines[0].bootstrap = Bootstrap::Single;
        self.gateways.iter_mut().for_each(|gateway| gateway.restart());
        self.mirrors.iter_mut().for_each(|mirrors| mirrors.end_timeline());
        let has_site = self.plan.has(Capability::SecondSite);
        self.second_site = has_site.then(|| SecondSite::new(self.now, keyring.original()));
        (self.backup, self.last_backup, self.erasures.keyring) = (None, None, keyring);
        (self.activating, self.release_upgrade.is_final, self.restored_at) = (true, true, self.now);
        (self.broken, self.lagging, self.listed) = Default::default();
        self.retain_events(|event| match event {
            Event::BeginOperation(_)
            | Event::GatewayTick(_)
            | Event::Repeat(_)
            | Event::Surge(_)
            | Event::Socket(..)
            | Event::Operator
            | Event::InjectFault(_)
            | Event::EndFault(_) => true,
            Event::Tick(..)
            | Event::Watchdog(..)
            | Event::Turn(..)
            | Event::Persist(..)
            | Event::RunJob(..)
            | Event::Start(_)
            | Event::PowerLoss(..)
            | Event::Deliver { .. }
            | Event::GiveUp(_)
            | Event::QueryRequestStatus(..)
            | Event::Migrate(..)
            | Event::Function(..)
            | Event::Action(_)
            | Event::ActionCompleted(_)
            | Event::Search(_)
            | Event::Opening
            | Event::Backup => false,
        });
    }

    fn write_copies(&mut self, copies: Vec<Copy>, cut: &ConsistentCut) -> Result<(), Fault> {
        let mut copies = copies.into_iter().zip(cut.ends.iter().map(|end| end.last));
        let mut machine = self.machines.remove(0);
        let written =
            (0..self.plan.partitions).zip(&mut copies).try_for_each(|(partition, copy)| {
                self.write_copy(copy, (&mut machine, &self.plan), partition)
            });
        self.machines.insert(0, machine);
        if let Some((mut second, copy)) = self.second_service.take().zip(copies.next()) {
            second.give_up_after(copy.1);
            second.replica.machine.replace();
            second.replica.machine.bootstrap = Bootstrap::Single;
            self.write_copy(copy, (&mut second.replica.machine, &second.plan), 0)?;
            self.second_service = Some(second);
        }
        written
    }

    /// Begins the timeline on the restored node, as the commands do before the first start.
    fn begin_timeline(&mut self, cut: &ConsistentCut) -> Result<(), Violation> {
        let (durability, ack_policy) = (Durability::Disk, AckPolicy::Committed);
        let plan = Plan { durability, ack_policy, ..self.plan.clone() };
        let mut node = LoneReplica::new(self.machines.remove(0), 0, self.now);
        let started =
            node.machine.start(self.now, &self.service, &plan).map_err(|(_, it)| failed(it));
        let mut listed = 0;
        let begun = started.and_then(|()| {
            (0..plan.partitions).try_for_each(|partition| {
                let ended = EndedTimeline { id: self.timeline, last: cut.ends[partition].last };
                node.partition = partition;
                node.take_turns().map_err(|what| (CONTINUES, what))?;
                node.send(|token| Input::command(token, PartitionCommand::BeginTimeline(ended)))
                    .map_err(|what| (CONTINUES, what))?;
                if partition == 0 {
                    listed = reconcile(&mut node, &plan).map_err(|what| (CONTINUES, what))?;
                }
                let checker = &mut self.partitions[partition].checker;
                checker.entries_logged(&std::mem::take(&mut node.logged))?;
                let mut applied = node.applied.drain(..);
                applied.try_for_each(|entry| {
                    checker.entry_applied((0, self.now), entry, &mut self.tenants)
                })
            })
        });
        node.machine.kill();
        self.machines.insert(0, node.machine);
        self.additions = Additions::new(self.now, plan.homes);
        (plan.partitions..listed).for_each(|_| self.add_partition(&[self.machines[0].id().0]));
        self.timeline = TimelineId(self.timeline.0 + 1);
        self.archive.iter_mut().for_each(|archive| archive.timeline = self.timeline);
        for machine in 0..self.machines.len() {
            self.machines[machine].archive = self.archive.clone();
            self.at(self.now + 1_000 * (1 + machine as u64), Event::Start(machine));
        }
        begun
    }
}

/// Adds the copied partitions to the list of the first one. Returns the length that the list had.
fn reconcile(first: &mut LoneReplica, plan: &Plan) -> Result<usize, String> {
    let view = first.machine.running(0).expect("the node runs").replica.view();
    let listed = Growth::read(view).map_err(|fault| fault.to_string())?.partitions() as usize;
    if plan.partitions > listed.max(plan.homes) {
        for command in [
            PartitionCommand::ActivateFormat(ActivateFormat(FORMAT_MIN)),
            PartitionCommand::Growth(GrowthCommand::add(plan.homes as u32, plan.partitions as u32)),
        ] {
            first.send(|token| Input::command(token, command))?;
        }
    }
    Ok(listed)
}
