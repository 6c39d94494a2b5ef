//! Adds the rows of a flush to their regions, as size-tiered compaction within each region.
//!
//! A flush adds one layer to each region that it changes. The new layer absorbs older layers that
//! are not much larger. A flush thus writes rows next to each other, wherever their keys are, and
//! rewrites each row only a logarithmic number of times.
//!
//! Appended rows replace no older rows, and the writer does not look them up. Their layers are
//! therefore merged less often, and their indexes are cached only on demand.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use onebox_service::Fault;
use onebox_service::keyspace::{split, split_last_number};
use onebox_service::mutant::mutant;
use xxhash_rust::xxh3::xxh3_64;

use super::CheckpointReader;
use super::layer::{BLOCK_BYTES_MAX, Layer, LayerWriter, SCANNED_BLOCK_BYTES_MAX};
use super::regions::{Region, RegionIndex};
use crate::keys::owner_of;

use crate::state::row_buffer::{Row, decode_rows, preload, row_bytes};
use crate::state::sort;

/// A layer is merged when the newer layers together have this many percent of its bytes.
const MERGE_AT_PERCENT: Range<u64> = 80..240;

/// The same for appended rows. Each further layer costs a scan one block.
const MERGE_APPENDED_AT_PERCENT: Range<u64> = 400..900;

/// A layer is always merged if this many layers of its size fit into a region.
const SMALL_LAYERS_PER_REGION: u64 = 512;

/// All layers of a region are merged if it has fewer rows per tombstone. Scans must skip tombstones.
const ROWS_PER_TOMBSTONE_MIN: Range<u64> = 16..64;

/// The change of one region.
pub(crate) struct Compaction<'a> {
    /// The position of the region in the directory.
    pub(crate) position: usize,
    /// `None` if the checkpoint has no rows.
    pub(crate) region: Option<&'a Arc<Region>>,
    rows: Cow<'a, [Row<'a>]>,
    /// The number of oldest layers that stay unchanged.
    kept: usize,
    is_appended: bool,
}

/// A new region, with its index if that should be cached.
pub(crate) type NewRegion = (Arc<Region>, Option<RegionIndex>);

/// Assigns sorted rows to their regions. Postpones merges that would rewrite more than
/// `merge_bytes_max` in total. `is_appended` tells whether a key belongs to an appended table.
pub(crate) fn plan<'a>(
    checkpoint: &'a CheckpointReader,
    mut rest: &'a [Row<'a>],
    is_appended: &dyn Fn(&[u8]) -> bool,
    mut merge_bytes_max: u64,
) -> Result<Vec<Compaction<'a>>, Fault> {
    let (directory, mut plan) = (checkpoint.directory(), Vec::new());
    while let Some((first, _)) = rest.first() {
        let position = directory.position(first);
        let (region, next) = (directory.regions.get(position), directory.regions.get(position + 1));
        let is_in_region = |(key, _): &Row<'_>| next.is_none_or(|next| **key < next.first_key[..]);
        let rows;
        (rows, rest) = rest.split_at(rest.partition_point(is_in_region));
        let mut rows = Cow::Borrowed(rows);
        if rows.iter().any(|(_, value)| value.is_none()) {
            rows = Cow::Owned(without_needless_tombstones(checkpoint, region, &rows)?);
        }
        if !rows.is_empty() {
            let layers = region.map_or(&[][..], |region| &region.layers);
            let is_appended = are_appended(&rows, is_appended);
            let mut kept =
                layers_to_keep(layers, (&rows, is_appended), checkpoint.region_bytes() as u64);
            let merge_bytes = layers[kept..].iter().map(|layer| layer.bytes).sum();
            match merge_bytes_max.checked_sub(merge_bytes) {
                Some(left) => merge_bytes_max = left,
                None => kept = layers.len(),
            }
            plan.push(Compaction { position, region, rows, kept, is_appended });
        }
    }
    Ok(plan)
}

/// A row that was created and removed between two flushes needs no tombstone.
fn without_needless_tombstones<'a>(
    checkpoint: &CheckpointReader,
    region: Option<&Arc<Region>>,
    rows: &[Row<'a>],
) -> Result<Vec<Row<'a>>, Fault> {
    let mut kept = Vec::with_capacity(rows.len());
    for &(key, value) in rows {
        if value.is_some() || region.map_or(Ok(false), |it| checkpoint.may_contain(it, key))? {
            kept.push((key, value));
        }
    }
    Ok(kept)
}

/// Tests the first, the middle and the last row. A region can hold several tables.
fn are_appended(rows: &[Row<'_>], is_appended: &dyn Fn(&[u8]) -> bool) -> bool {
    [0, rows.len() / 2, rows.len() - 1].iter().all(|position| is_appended(rows[*position].0))
}

fn layers_to_keep(
    layers: &[Layer],
    (rows, is_appended): (&[Row<'_>], bool),
    region_bytes: u64,
) -> usize {
    let Some(oldest) = layers.first() else { return 0 };
    let tombstones = rows.iter().filter(|(_, value)| value.is_none()).count() as u64
        + layers.iter().map(|layer| layer.tombstones).sum::<u64>();
    if tombstones * threshold(oldest, ROWS_PER_TOMBSTONE_MIN)
        > layers.iter().map(|layer| layer.rows).sum()
    {
        return 0;
    }
    let (mut kept, mut newer_bytes) = (layers.len(), bytes_of(rows) as u64);
    let older_bytes = layers.iter().map(|layer| layer.bytes).sum::<u64>();
    if newer_bytes >= 2 * older_bytes.max(region_bytes) {
        // Ascending keys all fall into one region. A split now spares them any later merge.
        return 0;
    }
    for (position, layer) in layers.iter().enumerate().rev() {
        let percent = match is_appended {
            true => threshold(oldest, MERGE_APPENDED_AT_PERCENT),
            false => threshold(layer, MERGE_AT_PERCENT),
        };
        if newer_bytes * 100 >= layer.bytes * percent
            || layer.bytes * SMALL_LAYERS_PER_REGION < region_bytes
        {
            kept = position;
        }
        newer_bytes += layer.bytes;
    }
    kept
}

/// Selects a value for a layer. With equal thresholds, one flush would rewrite all regions of a
/// table that changes evenly.
fn threshold(layer: &Layer, range: Range<u64>) -> u64 {
    range.start + xxh3_64(&layer.blocks.start.to_le_bytes()) % (range.end - range.start)
}

impl Compaction<'_> {
    /// Returns the layers that this compaction replaces.
    fn merged_layers(&self) -> &[Layer] {
        self.region.map_or(&[], |region| &region.layers[self.kept..])
    }

    /// Returns the most bytes of rows that this compaction writes.
    pub(crate) fn bytes(&self) -> u64 {
        let merged = self.merged_layers().iter().map(|layer| layer.bytes);
        bytes_of(&self.rows) as u64 + merged.sum::<u64>()
    }

    /// Encodes the new blocks. Returns the regions that replace the old one: none if no row is
    /// left, and several if the region has become large.
    pub(crate) fn run(
        &self,
        checkpoint: &CheckpointReader,
        out: &mut LayerWriter<'_>,
    ) -> Result<Vec<NewRegion>, Fault> {
        let merged = self.merged_layers();
        let blocks = merged.iter().map(|layer| checkpoint.all_blocks(layer, self.rows[0].0));
        let blocks = blocks.collect::<Result<Vec<_>, _>>()?;

        let mut rows = Cow::Borrowed(&self.rows[..]);
        if !merged.is_empty() {
            let mut lists = Vec::from_iter(merged.iter().zip(&blocks).map(|(layer, blocks)| {
                let mut rows = Vec::with_capacity(layer.rows as usize);
                blocks.iter().for_each(|block| rows.extend(decode_rows(block)));
                if checkpoint.keys().is_enabled() {
                    // Each unreadable section of a tenant has become the same tombstone.
                    rows.dedup_by(|next, row| next.1.is_none() && next.0 == row.0);
                }
                rows
            }));
            preload(&self.rows);
            lists.push(self.rows.to_vec());
            let mut all = sort::merged(&mut lists);
            if mutant("compaction loses a row") && all.len() > 1 {
                all.pop();
            }
            if self.kept == 0 {
                all.retain(|(_, value)| value.is_some());
            }
            rows = Cow::Owned(all);
        }
        let Some(region) = self.region.filter(|_| self.kept > 0) else {
            return self.split(&rows, checkpoint.region_bytes(), out);
        };
        let (layer, layer_index) = out.write(&rows, self.block_bytes())?;
        let layers = region.layers[..self.kept].iter().cloned().chain([layer]).collect();
        let index = match self.is_appended {
            true => region.cached_index(),
            false => checkpoint.index_if_wanted(region)?,
        };
        let index =
            index.map(|index| index[..self.kept].iter().cloned().chain([layer_index]).collect());
        let last_tenant = last_tenant(&rows).max(region.last_tenant);
        Ok(vec![(Region::new(rows[0].0.min(&region.first_key), last_tenant, layers), index)])
    }

    /// Divides rows into regions of equal size, between `region_bytes` and twice as much.
    fn split(
        &self,
        rows: &[Row<'_>],
        region_bytes: usize,
        out: &mut LayerWriter<'_>,
    ) -> Result<Vec<NewRegion>, Fault> {
        let total = bytes_of(rows);
        let (target, mut bytes) = (total.div_ceil((total / region_bytes).max(1)), 0);
        let ends_region = |row: &Row<'_>| {
            bytes += row_bytes(*row);
            let is_full = bytes >= target;
            if is_full {
                bytes = 0;
            }
            is_full
        };
        let build = |rows: &[Row<'_>]| {
            let (layer, index) = out.write(rows, self.block_bytes())?;
            let index = (!self.is_appended).then(|| RegionIndex::from([index]));
            Ok((Region::new(rows[0].0, last_tenant(rows), vec![layer]), index))
        };
        rows.split_inclusive(ends_region).map(build).collect()
    }

    /// Rows that are numbered within a parent are usually scanned. Other rows are looked up, for
    /// which small blocks are faster.
    fn block_bytes(&self) -> usize {
        let parent = split_last_number(self.rows[0].0).and_then(|(prefix, _)| split(prefix));
        let is_scanned = self.is_appended && parent.is_some_and(|it| !it.fields.is_empty());
        if is_scanned { SCANNED_BLOCK_BYTES_MAX } else { BLOCK_BYTES_MAX }
    }
}

fn last_tenant(rows: &[Row<'_>]) -> u64 {
    owner_of(rows[rows.len() - 1].0).0
}

fn bytes_of(rows: &[Row<'_>]) -> usize {
    rows.iter().copied().map(row_bytes).sum()
}
