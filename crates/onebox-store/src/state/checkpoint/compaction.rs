//! Adds the rows of a flush to their regions, as size-tiered compaction within each region.
//!
//! A flush adds one layer to each region that it changes. The new layer absorbs older layers that
//! are not much larger. A flush thus writes rows next to each other, wherever their keys are, and
//! rewrites each row only a logarithmic number of times.
//!
//! Appended rows replace no older rows, and the writer does not look them up. Their layers are
//! therefore merged less often, and their indexes are cached only on demand.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use onebox_service::Fault;
use onebox_service::keyspace::{split, split_last_number};
use onebox_service::mutant::mutant;

use super::CheckpointReader;
use super::block::rows_of;
use super::layer::{
    BLOCK_BYTES_MAX, Layer, LayerWriter, SCANNED_BLOCK_BYTES_MAX, has_many_tombstones, threshold,
};
use super::regions::{Region, RegionIndex};
use crate::state::row_buffer::{Row, preload, row_bytes};
use crate::state::sort::{self, SortedRows};

/// A layer is merged when the newer layers together have this many percent of its bytes.
const MERGE_AT_PERCENT: Range<u64> = 80..240;

/// The same for appended rows. Each further layer costs a scan one block.
const MERGE_APPENDED_AT_PERCENT: Range<u64> = 400..900;

/// A layer is always merged if this many layers of its size fit into a region.
const SMALL_LAYERS_PER_REGION: u64 = 512;

/// The merges of a flush rewrite about so many times its own bytes at most, and so many regions.
/// The regions with the fewest layers wait for a later flush.
const MERGED_PER_NEW_BYTE_MAX: u64 = 10;
const MERGED_REGIONS_MIN: u64 = 32;

/// A flush sweeps only as long as all its merges rewrite fewer regions than this.
const SWEPT_REGIONS_MAX: u64 = 64;

/// The change of one region.
pub(crate) struct Compaction<'a> {
    /// The position of the region in the directory.
    pub(crate) position: usize,
    /// `None` if the checkpoint has no rows.
    pub(crate) region: Option<&'a Arc<Region>>,
    rows: Cow<'a, [Row<'a>]>,
    row_bytes: u64,
    /// The number of oldest layers that stay unchanged.
    kept: usize,
    is_appended: bool,
    /// The merge removes many tombstones, or splits a region that grows quickly.
    is_urgent: bool,
}

/// A new region, with its index if that should be cached.
pub(crate) type NewRegion = (Arc<Region>, Option<RegionIndex>);

/// Assigns sorted rows to their regions. Postpones merges that would rewrite more than
/// `merge_bytes_max` in total. `is_appended` tells whether a key belongs to an appended table.
pub(crate) fn plan<'a>(
    checkpoint: &'a CheckpointReader,
    mut rest: &'a [Row<'a>],
    is_appended: &dyn Fn(&[u8]) -> bool,
    merge_bytes_max: u64,
) -> Result<Vec<Compaction<'a>>, Fault> {
    let (directory, mut plan) = (checkpoint.directory(), Vec::new());
    let region_bytes = checkpoint.region_bytes() as u64;
    while let Some((first, _)) = rest.first() {
        let position = directory.position(first);
        let (region, next) = (directory.regions.get(position), directory.regions.get(position + 1));
        let is_in_region = |(key, _): &Row<'_>| next.is_none_or(|next| **key < next.first_key[..]);
        let rows;
        (rows, rest) = rest.split_at(rest.partition_point(is_in_region));
        let (mut rows, mut tombstones) = (Cow::Borrowed(rows), 0);
        if rows.iter().any(|(_, value)| value.is_none()) {
            rows = Cow::Owned(without_needless_tombstones(checkpoint, region, &rows)?);
            tombstones = rows.iter().filter(|(_, value)| value.is_none()).count() as u64;
        }
        if !rows.is_empty() {
            let layers = region.map_or(&[][..], |region| &region.layers);
            let is_appended = are_appended(&rows, is_appended);
            let row_bytes = bytes_of(&rows) as u64;
            let older_bytes = layers.iter().map(|layer| layer.bytes).sum::<u64>();
            // Ascending keys all fall into one region. A split now spares them any later merge.
            let is_urgent = row_bytes >= 2 * older_bytes.max(region_bytes)
                || has_many_tombstones(layers, tombstones);
            let kept = match is_urgent {
                true => 0,
                false => layers_to_keep(layers, (row_bytes, is_appended), region_bytes),
            };
            plan.push(Compaction {
                position,
                region,
                rows,
                row_bytes,
                kept,
                is_appended,
                is_urgent,
            });
        }
    }
    postpone_merges(&mut plan, region_bytes, merge_bytes_max);
    Ok(plan)
}

/// Adds merges of regions without new rows, because no later write may ever reach them. These are the
/// regions with many tombstones, and with `sweeps_all` each one with several layers.
pub(crate) fn sweep<'a>(
    checkpoint: &'a CheckpointReader,
    plan: &mut Vec<Compaction<'a>>,
    sweeps_all: bool,
    merge_bytes_max: u64,
) {
    let directory = checkpoint.directory();
    if !(sweeps_all || directory.has_postponed) {
        return;
    }
    let merged = plan.iter().map(|it| it.bytes() - it.row_bytes).sum();
    let bytes_max = merge_bytes_max.min(SWEPT_REGIONS_MAX * checkpoint.region_bytes() as u64);
    let mut room = bytes_max.saturating_sub(merged);
    let mut due =
        Vec::from_iter(directory.regions.iter().enumerate().filter(|(position, region)| {
            (region.is_postponed() || (sweeps_all && region.layers.len() > 1))
                && plan.binary_search_by_key(position, |it| it.position).is_err()
        }));
    due.sort_by_key(|(_, region)| !region.is_postponed());
    for (position, region) in due {
        let compaction = Compaction {
            position,
            region: Some(region),
            rows: Cow::Borrowed(&[]),
            row_bytes: 0,
            kept: 0,
            is_appended: region.cached_index().is_none(),
            is_urgent: false,
        };
        if let Some(rest) = room.checked_sub(compaction.bytes()) {
            room = rest;
            plan.push(compaction);
        }
    }
    plan.sort_by_key(|it| it.position);
}

/// Bounds the duration and the space of a flush.
fn postpone_merges(plan: &mut [Compaction<'_>], region_bytes: u64, bytes_max: u64) {
    let new_bytes = plan.iter().map(|compaction| compaction.row_bytes).sum::<u64>();
    let paced_bytes = MERGED_PER_NEW_BYTE_MAX * new_bytes + MERGED_REGIONS_MIN * region_bytes;
    let mut by_need = Vec::from_iter(plan);
    by_need.sort_by_key(|compaction| (!compaction.is_urgent, Reverse(compaction.layers().len())));
    let mut total = 0;
    for compaction in by_need {
        let bytes = compaction.bytes() - compaction.row_bytes;
        let is_small = bytes * SMALL_LAYERS_PER_REGION < region_bytes;
        if total + bytes <= bytes_max && (compaction.is_urgent || is_small || total < paced_bytes) {
            total += bytes;
        } else {
            compaction.kept = compaction.layers().len();
        }
    }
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
    (mut newer_bytes, is_appended): (u64, bool),
    region_bytes: u64,
) -> usize {
    let Some(oldest) = layers.first() else { return 0 };
    let mut kept = layers.len();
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

impl Compaction<'_> {
    fn layers(&self) -> &[Layer] {
        self.region.map_or(&[], |region| &region.layers)
    }

    /// Returns the first new key. A sweep has none, and returns that of its region.
    fn first_key(&self) -> &[u8] {
        let of_region = self.region.map_or(&[][..], |region| &region.first_key);
        self.rows.first().map_or(of_region, |(key, _)| key)
    }

    /// Returns the layers that this compaction replaces.
    fn merged_layers(&self) -> &[Layer] {
        &self.layers()[self.kept..]
    }

    /// Returns the most bytes of rows that this compaction writes.
    pub(crate) fn bytes(&self) -> u64 {
        let merged = self.merged_layers().iter().map(|layer| layer.bytes);
        self.row_bytes + merged.sum::<u64>()
    }

    /// Encodes the new blocks. Returns the regions that replace the old one: none if no row is
    /// left, and several if the region has become large.
    pub(crate) fn run(
        &self,
        checkpoint: &CheckpointReader,
        out: &mut LayerWriter<'_>,
    ) -> Result<Vec<NewRegion>, Fault> {
        let merged = self.merged_layers();
        let blocks = merged.iter().map(|layer| checkpoint.all_blocks(layer, self.first_key()));
        let blocks = blocks.collect::<Result<Vec<_>, _>>()?;

        let mut rows = Cow::Borrowed(&self.rows[..]);
        if !merged.is_empty() {
            preload(&self.rows);
            let mut lists: Vec<SortedRows<'_>> = vec![Box::new(self.rows.iter().copied())];
            for blocks in blocks.iter().rev() {
                lists.push(Box::new(rows_of(blocks)));
            }
            let older_rows = merged.iter().map(|layer| layer.rows as usize).sum::<usize>();
            let mut all = Vec::with_capacity(self.rows.len() + older_rows);
            // This also joins the equal tombstones that a tenant's unreadable sections have become.
            sort::merge(&mut lists, &mut all);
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
        Ok(vec![(Region::new(rows[0].0.min(&region.first_key), layers), index)])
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
            Ok((Region::new(rows[0].0, vec![layer]), index))
        };
        rows.split_inclusive(ends_region).map(build).collect()
    }

    /// Rows that are numbered within a parent are usually scanned. Other rows are looked up, for
    /// which small blocks are faster.
    fn block_bytes(&self) -> usize {
        let parent = split_last_number(self.first_key()).and_then(|(prefix, _)| split(prefix));
        let is_scanned = self.is_appended && parent.is_some_and(|it| !it.fields.is_empty());
        if is_scanned { SCANNED_BLOCK_BYTES_MAX } else { BLOCK_BYTES_MAX }
    }
}

fn bytes_of(rows: &[Row<'_>]) -> usize {
    rows.iter().copied().map(row_bytes).sum()
}
