//! Pruning, with other users of the archive between any two of its requests. The simulator covers
//! store faults and the running cluster.

use std::num::NonZeroU64;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use onebox_copies::Moment;
use onebox_copies::pruning::{PruneOptions, Pruned, Pruning};
use onebox_replica::archive::{Archive, Descriptor, EntriesUpload};
use onebox_replica::{Limits, TimelineId};
use onebox_service::{Fault, FaultKind, Format, Service, Time};
use onebox_store::log::LogEntry;
use onebox_store::memory::MemoryDisk;
use onebox_store::objects::ObjectStore;
use onebox_store::{Disk, LogIndex};

use super::archive::{
    Store, compact, config, connect, rebuild_options, status, tick_until, with_archived_writes,
};
use crate::harness::{Harness, Member};
use crate::service::{Cells, Replay};

const ALL: PruneOptions = PruneOptions {
    before: Time(u64::MAX),
    checkpoint_period_micros: NonZeroU64::MAX,
    chunk_bytes: 10_000,
    step_chunks_max: 8,
};

static ORIGINAL: LazyLock<Arc<Store>> = LazyLock::new(|| with_archived_writes(30).1);
static ENTRIES: LazyLock<Vec<LogEntry>> = LazyLock::new(|| entries(&mut open(&ORIGINAL)));

/// Calls a function with the number of each request, before the request.
struct Observed<F>(Arc<Store>, AtomicUsize, F);

impl<F> std::fmt::Debug for Observed<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Observed")
    }
}

impl<F: Fn(&Arc<Store>, usize)> Observed<F> {
    fn request(&self) -> &Store {
        self.2(&self.0, self.1.fetch_add(1, Ordering::Relaxed));
        &self.0
    }
}

impl<F: Fn(&Arc<Store>, usize) + Send + Sync> ObjectStore for Observed<F> {
    fn get(&self, name: &str) -> Result<Option<Vec<u8>>, Fault> {
        self.request().get(name)
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, Fault> {
        self.request().create(name, bytes)
    }

    fn list(&self, folder: &str, after: &str, count: usize) -> Result<Vec<String>, Fault> {
        self.request().list(folder, after, count)
    }

    fn delete(&self, name: &str) -> Result<(), Fault> {
        self.request().delete(name)
    }
}

fn observed(
    store: &Arc<Store>,
    observe: impl Fn(&Arc<Store>, usize) + Send + Sync + 'static,
) -> Archive {
    let store: Arc<dyn ObjectStore> = Arc::new(Observed(Arc::clone(store), 0.into(), observe));
    Archive::open(&store, TimelineId(1), 0).unwrap().unwrap()
}

/// Runs `work` once for each of its requests, with a whole pruning before that request.
fn with_pruning_at_each_request(work: impl Fn(Archive, &Arc<Store>)) {
    for at in 0..usize::MAX {
        let (store, last) = (copy(&ORIGINAL), Arc::new(AtomicUsize::new(0)));
        let seen = Arc::clone(&last);
        let archive = observed(&store, move |store, request| {
            seen.store(request, Ordering::Relaxed);
            if request == at {
                prune(open(store), PruneOptions { step_chunks_max: 11, ..ALL }).unwrap();
            }
        });
        work(archive, &store);
        if last.load(Ordering::Relaxed) < at {
            return;
        }
    }
}

fn copy(store: &Arc<Store>) -> Arc<Store> {
    let copy = Arc::new(Store::default());
    copy.content().objects = store.content().objects.clone();
    copy
}

fn open(store: &Arc<Store>) -> Archive {
    config(store, 1).open().unwrap().unwrap()
}

fn prune(archive: Archive, options: PruneOptions) -> Result<Pruned, Fault> {
    Pruning::plan(archive, options)?.run(&mut |_| {})
}

fn names(store: &Arc<Store>, text: &str) -> Vec<String> {
    store.content().objects.keys().filter(|name| name.contains(text)).cloned().collect()
}

fn entries(archive: &mut Archive) -> Vec<LogEntry> {
    let indexes = archive.start().0.next().0..u64::MAX;
    indexes.map_while(|index| archive.entries(LogIndex(index), 0).unwrap().pop()).collect()
}

fn verify(archive: Archive) -> Result<usize, Fault> {
    let scratch: Arc<dyn Disk> = Arc::new(MemoryDisk::new());
    let service: Arc<dyn Service> = Arc::new(Cells(Replay::Correct));
    let verified =
        onebox_copies::verify(archive, &scratch, &service, rebuild_options(), None, &mut |_| {});
    Ok(verified?.checkpoints)
}

#[test]
fn a_kill_before_any_request_loses_nothing_and_the_next_command_completes_the_work() {
    let complete = copy(&ORIGINAL);
    let done = prune(open(&complete), ALL).unwrap();
    assert!(2 * done.joined_chunks < done.read_chunks, "{done:?}");
    assert_eq!(["/entries/", "/rows/"].map(|it| names(&complete, it).len()), [1, 3]);
    assert_eq!(verify(open(&complete)), Ok(3));
    assert_eq!(prune(open(&complete), ALL), Ok(Pruned::default()));
    let archive = observed(&copy(&ORIGINAL), move |store, request| {
        let killed = copy(store);
        assert!(entries(&mut open(&killed)) == *ENTRIES, "request {request}");
        for checkpoint in open(&killed).checkpoints().unwrap() {
            assert_eq!(names(&killed, &format!("/rows/{}/", checkpoint.index)).len(), 1);
        }
        prune(open(&killed), ALL).unwrap();
        assert_eq!(names(&killed, ""), names(&complete, ""), "request {request}");
    });
    prune(archive, ALL).unwrap();
}

#[test]
fn a_reader_never_mistakes_pruned_chunks_for_the_end() {
    with_pruning_at_each_request(|mut reader, _| {
        assert!(entries(&mut reader) == *ENTRIES);
        assert_eq!(reader.end().unwrap().index.0, ENTRIES.len() as u64);
    });
}

#[test]
fn competing_commands_lose_nothing_and_report_no_damage() {
    with_pruning_at_each_request(|archive, store| {
        let result = prune(archive, ALL);
        assert!(result.as_ref().err().is_none_or(|it| it.kind == FaultKind::Archive), "{result:?}");
        assert!(entries(&mut open(store)) == *ENTRIES);
        assert_eq!(
            (open(store).checkpoints().unwrap().len(), names(store, "/rows/").len()),
            (3, 3)
        );
    });
}

#[test]
fn a_reader_of_a_pruned_checkpoint_learns_the_reason() {
    let store = copy(&ORIGINAL);
    let (archive, is_pruned) = (open(&store), |store: &_| !names(store, "/pruned/").is_empty());
    // The verification lists the checkpoints with its first requests.
    let reader = observed(&store, move |store, request| {
        if request > 6 && !is_pruned(store) {
            prune(archive.clone(), ALL).unwrap();
        }
    });
    let error = verify(reader).unwrap_err().to_string();
    assert!(error.contains("`archive prune` has deleted the checkpoint"), "{error}");
}

#[test]
fn a_stalled_uploader_does_not_continue_among_joined_chunks() {
    let store = Arc::new(Store::default());
    let config = config(&store, 1);
    let mut stalled = EntriesUpload::begin(&config.store, config.descriptor, LogIndex(0)).unwrap();
    store.content().objects = ORIGINAL.content().objects.clone();
    let mut reader = open(&store);
    prune(open(&store), ALL).unwrap();
    stalled.append(ENTRIES[..7].to_vec()).unwrap();
    assert_eq!(stalled.end().index.0, ENTRIES.len() as u64);
    assert!(entries(&mut reader) == *ENTRIES);
    assert_eq!(prune(open(&store), ALL).unwrap().deleted_objects, 1);
}

#[test]
fn the_newest_part_and_one_checkpoint_of_each_period_stay() {
    let store = copy(&ORIGINAL);
    let (all, descriptor) = (open(&store).checkpoints().unwrap(), config(&store, 1).descriptor);
    let each = PruneOptions { checkpoint_period_micros: NonZeroU64::MIN, ..ALL };
    let mut firsts = Vec::from_iter(all.iter().rev().copied());
    firsts.dedup_by_key(|name| name.time);
    assert_eq!(Pruning::plan(open(&store), each).unwrap().kept_checkpoints(), firsts);
    let add = |name: &str| {
        store.create(&descriptor.path(name), Vec::new()).unwrap();
        descriptor.path(name)
    };
    // Without its manifest, a checkpoint is an interrupted upload.
    store.delete(&names(&store, "/checkpoints/")[5]).unwrap();
    let [old, new] = [all[5].index.0, all[0].index.0 + 1].map(|at| {
        let names = [
            format!("rows/{at}/0-0"),
            format!("samples/{at:020}-1-0"),
            format!("joined/{at:020}-0"),
        ];
        names.map(|name| add(&name))
    });
    prune(open(&store), PruneOptions { before: all[1].time, ..ALL }).unwrap();
    assert_eq!(open(&store).checkpoints().unwrap(), [all[0], all[1], all[2], all[all.len() - 1]]);
    assert_eq!(open(&store).joined(), all[1].index);
    let exists = |name: String| store.get(&name).unwrap().is_some();
    assert_eq!((old.map(exists), new.map(exists)), ([false; 3], [true; 3]));
}

#[test]
fn no_checkpoint_is_deleted_if_an_object_that_replaces_it_is_damaged() {
    let all = open(&ORIGINAL).checkpoints().unwrap();
    let rows = [all[1], all[all.len() - 1]].map(|name| format!("/rows/{}/", name.index));
    for folder in [&rows[0][..], &rows[1][..], "/entries/", "/joined/"] {
        let store = copy(&ORIGINAL);
        if folder == "/joined/" {
            let each = PruneOptions { checkpoint_period_micros: NonZeroU64::MIN, ..ALL };
            prune(open(&store), each).unwrap();
        }
        let (objects, before) = (names(&store, folder), open(&store).checkpoints());
        store.delete(&objects[objects.len() / 2]).unwrap();
        assert_eq!(prune(open(&store), ALL).unwrap_err().kind, FaultKind::Corruption, "{folder}");
        assert_eq!(open(&store).checkpoints(), before);
    }
}

#[test]
fn a_stream_keeps_its_checkpoint_and_its_cut_deletes_joined_chunks() {
    let store = copy(&ORIGINAL);
    let hidden = &names(&store, "/checkpoints/")[..3];
    hidden.iter().for_each(|name| store.delete(name).unwrap());
    let cut = compact(&config(&store, 1), |it| it.plan_cut(Moment::End).unwrap().unwrap());
    store.content().objects.extend(ORIGINAL.content().objects.clone());
    let parts = names(&store, "/compacted/");
    store.create(&config(&store, 1).descriptor.path("compacted/1/ffff-0"), Vec::new()).unwrap();

    // Here, the stream is published only after the pruning.
    let late = copy(&ORIGINAL);
    prune(open(&late), ALL).unwrap();
    let error = open(&late).give_up(&cut, &mut |_| {}).unwrap_err().to_string();
    assert!(error.contains("has deleted the checkpoint of stream 1"), "{error}");

    prune(open(&store), ALL).unwrap();
    assert_eq!((verify(open(&store)), names(&store, "/compacted/")), (Ok(4), parts));
    open(&store).give_up(&cut, &mut |_| {}).unwrap();
    assert!(names(&store, "/joined/")[0].ends_with(&format!("-{}", cut.last().next())));
    assert!(entries(&mut open(&store)) == ENTRIES[cut.last().0 as usize..]);
    assert_eq!(verify(open(&store)), Ok(3));
}

#[test]
fn an_archive_that_an_older_release_may_read_is_refused() {
    // Any other new partition would write a first entry to activate its format.
    let member = Member { origin: onebox_replica::Origin::Added, ..Member::single(Format::V3) };
    let mut harness = Harness::member(Limits::default(), 64 << 10, 1 << 20, member);
    harness.run_until_idle();
    let store = connect(&mut harness, 1);
    harness.session();
    tick_until(&mut harness, |it| status(it).checkpoint > LogIndex(0));
    assert_eq!(prune(open(&store), ALL).unwrap_err().kind, FaultKind::Version);

    // The format of this child is not known yet.
    let (store, last) = (copy(&ORIGINAL), LogIndex(9));
    let hash = open(&store).hash_at(last).unwrap().unwrap();
    let child = Descriptor::new("cells", TimelineId(2), 0, 1).starting_after(last, hash);
    EntriesUpload::begin(&config(&store, 1).store, child, last).unwrap();
    assert_eq!(prune(open(&store), ALL).unwrap_err().kind, FaultKind::Version);
}
