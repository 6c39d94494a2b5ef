//! Creates the data directory of a new cluster from an archive, and verifies archives.

use std::path::Path;
use std::sync::Arc;

use onebox_replica::copies::consistent_cut::Ties;
use onebox_replica::copies::{
    ArchivedCopy, ArchivedState, Moment, Progress, RebuildOptions, Verified,
};
use onebox_replica::{Bootstrap, EndedTimeline, Membership, PeerId};
use onebox_service::{Fault, Service, Time};
use onebox_store::NodeId;
use onebox_store::state::StatePosition;

use super::{ClusterArchive, Target};
use crate::directory::folder::Folder;
use crate::directory::identity;
use crate::directory::keyring::Keyring;
use crate::settings::Settings;
use crate::startup::opening::replica_config;
use crate::tools::backup::NewData;
use crate::tools::consistent_cut::{CutPlan, Inconsistency, RestoredService, cluster_of};

/// The choices of a restore.
#[derive(Debug, Clone, Copy)]
pub struct RestoreOptions {
    /// The moment whose state is restored.
    pub target: Target,
    /// See [`RebuildOptions::events_only`].
    pub events_only: bool,
    /// Begins no timeline. Only [`read_offline`](crate::read_offline) may use the directory.
    pub is_for_reading: bool,
    /// Ends the writes of the original cluster.
    pub fences: bool,
    /// Decides whether the partitions end at a consistent cut.
    pub inconsistency: Inconsistency,
}

/// A service whose backup is an archive.
pub type ArchiveRestore<'a> = RestoredService<'a, ClusterArchive>;

/// Creates the data directories of new clusters with one node each, as one moment. Continues an
/// interrupted restore with the same options. Returns the last restored entry of each partition, and
/// the report of the consistent cut. `progress` receives the position of a service, and a partition.
///
/// # Errors
/// An archive is damaged or lacks the target, a directory is not empty, or a store failed.
pub fn restore(
    services: &[ArchiveRestore<'_>],
    options: RestoreOptions,
    progress: &mut dyn FnMut(usize, u32, Progress),
) -> Result<(Vec<StatePosition>, String), String> {
    let has_several = services.iter().map(|it| it.from.partitions.len()).sum::<usize>() > 1;
    restore_with(services, options, has_several, progress)
}

/// A single partition needs a cut only if a tenant has moved to one that has uploaded nothing.
fn restore_with(
    services: &[ArchiveRestore<'_>],
    options: RestoreOptions,
    needs_cut: bool,
    progress: &mut dyn FnMut(usize, u32, Progress),
) -> Result<(Vec<StatePosition>, String), String> {
    let may_cut = options.inconsistency != Inconsistency::Allowed;
    let (mut directories, mut partitions) = (Vec::new(), Vec::new());
    for (number, RestoredService { service, settings, from, data }) in services.iter().enumerate() {
        let moments = moments(from, options.target)?;
        let (count, purpose) = (from.count(), format!("{} {options:?}", from.timeline));
        directories.push(NewData::resume(service.schema(), data, settings, count, Some(&purpose))?);
        partitions.extend((0..).zip(moments).map(|(partition, until)| (number, partition, until)));
    }
    let archive = |number: usize, partition: u32| {
        services[number].from.partitions[partition as usize].clone()
    };
    let mut copies = Vec::new();
    if may_cut && needs_cut {
        for &(number, partition, until) in &partitions {
            let keys = directories[number].disk(partition)?.keys();
            let copy =
                ArchivedCopy::open(archive(number, partition), keys, until, options.events_only);
            copies.push(copy.map_err(|fault| fault.to_string())?);
        }
    }
    let clusters = services.iter().map(|it| cluster_of(&**it.service, it.from.count()));
    let plan = CutPlan::find(clusters.collect(), options.inconsistency, &mut copies, progress)?;
    let (mut states, mut ties) = (Vec::new(), Vec::new());
    for &(number, partition, until) in &partitions {
        let until = plan.last(ties.len()).map_or(until, Moment::Entry);
        let progress = &mut |step| progress(number, partition, step);
        let restored = (&services[number], &directories[number]);
        let (state, its_ties) =
            rebuild(restored, partition, (until, options.events_only), progress)?;
        states.push(state);
        ties.push(its_ties);
    }
    if states.iter().all(|state| state.position().time == Time(0)) {
        return Err("the archive has no write up to this moment; choose a later one".to_owned());
    }
    if may_cut && !needs_cut && plan.has_misfits(&ties) {
        directories.iter().try_for_each(NewData::forbid_resuming)?;
        drop((states, directories));
        return restore_with(services, options, true, progress);
    }
    let mut report = plan.check(&ties)?;
    directories.iter().try_for_each(NewData::forbid_resuming)?;
    let mut positions = Vec::new();
    for (state, (number, partition, _)) in states.into_iter().zip(partitions) {
        if partition >= services[number].from.count().homes && state.position().time == Time(0) {
            positions.push(state.position());
            drop(state);
            directories[number].discard(partition)?;
            continue;
        }
        let id = state.archive.timeline_of(state.position().index);
        let position = state.into_snapshot().map_err(|fault| fault.to_string())?;
        if options.is_for_reading {
            directories[number].keep_list();
        } else {
            let ended = EndedTimeline { id, last: position.index };
            directories[number]
                .begin_timeline(services[number].service, partition, ended)?
                .finish()?;
        }
        positions.push(position);
    }
    for (new, restored) in directories.iter().zip(services) {
        report += &new.reconcile(restored.service)?;
    }
    let successors = Vec::from_iter(directories.iter().map(|it| it.log_options().node));
    directories.into_iter().try_for_each(NewData::finish)?;
    for (restored, successor) in services.iter().zip(successors).filter(|_| options.fences) {
        restored
            .from
            .fence(successor)
            .map_err(|error| format!("the restore is complete, but {error}"))?;
    }
    Ok((positions, report))
}

/// Builds the state of one partition.
fn rebuild(
    (restored, new): (&ArchiveRestore<'_>, &NewData<'_>),
    partition: u32,
    (until, events_only): (Moment, bool),
    progress: &mut dyn FnMut(Progress),
) -> Result<(ArchivedState, Ties), String> {
    let (RestoredService { service, settings, from, .. }, node) =
        (restored, new.log_options().node);
    let options = RebuildOptions {
        members: Some(Membership::of_voters([PeerId::of(node)])),
        events_only,
        ..rebuild_options(settings, node, from.partitions.len() as u32)?
    };
    let (archive, disk) = (from.partitions[partition as usize].clone(), new.disk(partition)?);
    let failed = |fault: Fault| format!("{fault}; the same command continues the restore");
    let state = ArchivedState::open(archive, &disk, service, options, until, progress);
    let mut state = state.map_err(failed)?;
    state.advance(until, progress).and_then(|()| state.flush()).map_err(failed)?;
    let (last, name) = (state.position().index, service.schema().name);
    if last.0 == 0 && partition < from.count().homes {
        return Err(format!(
            "partition {partition} of {name} has no archived entry up to this moment"
        ));
    }
    let ties = Ties::read(&disk.keys(), state.executor.state(), last).map_err(failed)?;
    Ok((state, ties))
}

/// Returns the moment of each partition. If the target is an entry, the other partitions have the
/// time of that entry.
fn moments(from: &ClusterArchive, target: Target) -> Result<Vec<Moment>, String> {
    let all = |moment| vec![moment; from.partitions.len()];
    let (timeline, partition, index) = match target {
        Target::End => return Ok(all(Moment::End)),
        Target::Time(time) => return Ok(all(Moment::Time(time))),
        Target::Entry(timeline, partition, index) => (timeline, partition, index),
    };
    let archive = from.partitions.get(partition as usize).filter(|_| timeline == from.timeline);
    let archive =
        archive.ok_or_else(|| format!("the position is not from timeline {}", from.timeline))?;
    if index <= archive.given_up() {
        return Err(format!(
            "the archive has given up the entries up to {} of partition {partition}; choose a \
             later moment",
            archive.given_up()
        ));
    }
    let mut archive = archive.clone();
    let is_archived = archive.hash_at(index).map_err(|fault| fault.to_string())?.is_some();
    if !is_archived {
        return Err(format!(
            "entry {index} of partition {partition} is not in the archive; if the cluster runs, \
             wait for its next upload, or run `backup --to URL`"
        ));
    }
    let mut moments = all(Moment::Time(archive.time_at(index).map_err(|it| it.to_string())?));
    moments[partition as usize] = Moment::Entry(index);
    Ok(moments)
}

/// Verifies all partitions. Their states are built in the empty directory `scratch`.
///
/// # Errors
/// The archive is damaged, this build computes other rows, or a store failed.
pub fn verify(
    service: &Arc<dyn Service>,
    settings: &Settings,
    from: ClusterArchive,
    scratch: &Path,
    since: Option<Time>,
    progress: &mut dyn FnMut(u32, Progress),
) -> Result<Vec<Verified>, String> {
    let options = rebuild_options(settings, NodeId(1), 1)?;
    let keyring = Keyring::open(service.schema(), settings)?;
    let verify = |(partition, archive): (u32, _)| {
        let disk = Folder::of_partition(&scratch.join(partition.to_string()), &keyring, partition)?;
        let progress = &mut |step| progress(partition, step);
        onebox_replica::copies::verify(archive, &disk, service, options.clone(), since, progress)
    };
    let verified: Result<_, Fault> = (0..).zip(from.partitions).map(verify).collect();
    verified.map_err(|fault| fault.to_string())
}

/// Returns the options for one of several states that are open at the same time.
pub(crate) fn rebuild_options(
    settings: &Settings,
    node: NodeId,
    partitions: u32,
) -> Result<RebuildOptions, String> {
    let seed = u64::from_le_bytes(identity::entropy()?);
    Ok((&replica_config(settings, node, Bootstrap::Single, seed, partitions)?).into())
}
