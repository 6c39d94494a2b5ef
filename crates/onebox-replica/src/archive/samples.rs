//! Stores [samples](crate::writer::samples) as objects, and reads them in the order of their
//! positions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_service::{Fault, TenantId};
use onebox_store::LogIndex;
use onebox_store::keys::{Context, Keys};
use onebox_store::objects::{ObjectStore, corruption};
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::{Archive, ArchiveConfig, objects};
use crate::writer::samples::{AFTER_ENTRY, Sample};

/// The content of an object.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SampleBatch {
    #[prost(message, repeated, tag = "1")]
    pub(super) samples: Vec<Sample>,
    /// Replaces the samples in a cluster with a keyring. Has one section for each sample.
    #[prost(bytes = "vec", tag = "2")]
    encrypted: Vec<u8>,
}

impl SampleBatch {
    /// Uploads and removes the samples. A repetition after a failure uses the same name.
    pub(super) fn upload(&mut self, config: &ArchiveConfig, keys: &Keys) -> Result<(), Fault> {
        let indexes = self.samples.iter().map(|sample| sample.index);
        let Some((first, last)) = indexes.clone().min().zip(indexes.max()) else { return Ok(()) };
        let content = self.encrypt(keys, Context::Samples(first)).encode_to_vec();
        let name = format!("samples/{last:020}-{first}-{:016x}", xxh3_64(&content));
        objects::create(&*config.store, &config.descriptor.path(&name), &content)?;
        self.samples.clear();
        Ok(())
    }

    fn encrypt(&self, keys: &Keys, context: Context) -> SampleBatch {
        let mut stored = self.clone();
        for sample in stored.samples.extract_if(.., |_| keys.is_enabled()) {
            keys.encrypt(
                context,
                TenantId(sample.tenant),
                &sample.encode_to_vec(),
                &mut stored.encrypted,
            );
        }
        stored
    }

    /// Omits the samples of erased tenants.
    fn decrypt(self, keys: &Keys, context: Context) -> Option<Vec<Sample>> {
        if self.encrypted.is_empty() {
            return Some(self.samples);
        }
        let sections = keys.decrypt(context, &self.encrypted)?.into_iter();
        sections
            .filter_map(|(_, sample)| sample)
            .map(|sample| Sample::decode(&sample[..]).ok())
            .collect()
    }
}

/// Reads the samples of all nodes. Downloads each object when the replay reaches its first entry.
pub struct SampleReader {
    store: Arc<dyn ObjectStore>,
    keys: Keys,
    start: LogIndex,
    /// The objects in descending order of their first entry.
    unread: Vec<Unread>,
    /// The key consists of entry, offset and hash. Equal samples thus count once.
    loaded: BTreeMap<(u64, u32, u32), Sample>,
}

struct Unread {
    name: String,
    first: u64,
    /// The first entry that the object's timeline does not share with the replayed timeline.
    end: u64,
}

impl SampleReader {
    /// Lists the samples whose requests saw at least the whole entry `start`.
    pub fn open(archive: &Archive, keys: &Keys, start: LogIndex) -> Result<SampleReader, Fault> {
        let (mut unread, mut end) = (Vec::new(), u64::MAX);
        for timeline in std::iter::successors(Some(archive), |child| child.parent.as_deref()) {
            let folder = timeline.descriptor.path("samples");
            for name in archive.store.list(&folder, &format!("{:020}", start.0), usize::MAX)? {
                let first = name.split('-').nth(1).and_then(|first| first.parse().ok());
                let name = format!("{folder}/{name}");
                let first = first.ok_or_else(|| corruption(&name, "the name is invalid"))?;
                unread.extend((first < end).then_some(Unread { name, first, end }));
            }
            end = timeline.descriptor.first;
        }
        unread.sort_by_key(|object| Reverse(object.first));
        Ok(SampleReader {
            store: Arc::clone(&archive.store),
            keys: keys.clone(),
            start,
            unread,
            loaded: BTreeMap::new(),
        })
    }

    /// Removes the next sample up to a position. Returns its hash and the sample.
    pub fn next_until(
        &mut self,
        LogIndex(index): LogIndex,
        offset: u32,
    ) -> Result<Option<(u32, Sample)>, Fault> {
        while let Some(object) = self.unread.pop_if(|object| object.first <= index) {
            let range = (self.start.0, AFTER_ENTRY)..(object.end, 0);
            // Old samples may be pruned or expire after the listing.
            let Some(batch) = objects::read::<SampleBatch>(&*self.store, &object.name)? else {
                continue;
            };
            let samples = batch
                .decrypt(&self.keys, Context::Samples(object.first))
                .ok_or_else(|| corruption(&object.name, "the keyring does not fit"))?;
            for sample in samples {
                if range.contains(&(sample.index, sample.offset)) {
                    let hash = xxh3_64(&sample.encode_to_vec()) as u32;
                    self.loaded.insert((sample.index, sample.offset, hash), sample);
                }
            }
        }
        let next =
            self.loaded.first_entry().filter(|next| *next.key() <= (index, offset, u32::MAX));
        Ok(next.map(|next| (next.key().2, next.remove())))
    }
}
