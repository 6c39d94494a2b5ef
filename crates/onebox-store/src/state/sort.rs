//! Sorts rows by key. Each pass sorts integers that hold a few bytes of the keys, so comparisons
//! follow no pointers. The sort detects sorted parts of its input, so it is also a merge.

use super::row_buffer::{Row, are_equal, key_prefix};

/// The bytes of a key that one pass compares.
const DIGIT_BYTES: usize = 11;

/// So many items show whether the input consists of sorted parts.
const SAMPLED_ITEMS: usize = 64;

/// The bytes of the key, then 1 byte for their number, then 4 bytes for the position of the row.
/// The number is `DIGIT_BYTES + 1` if the key is longer.
type Item = u128;

/// Sorts rows by key, and keeps the last row of each key.
pub(crate) fn sorted<'a>(rows: &[Row<'a>]) -> Vec<Row<'a>> {
    let mut sorted = Vec::with_capacity(rows.len());
    sort_positions(rows, &mut |position| sorted.push(rows[position]));
    sorted
}

/// Rows in key order.
pub(crate) type SortedRows<'a> = Box<dyn Iterator<Item = Row<'a>> + 'a>;

/// Merges lists, given from the newest to the oldest. Appends the newest row of each key to `out`.
pub(crate) fn merge<'a>(lists: &mut [SortedRows<'a>], out: &mut Vec<Row<'a>>) {
    let firsts = lists.iter_mut().enumerate().filter_map(|(age, list)| Some((list.next()?, age)));
    let mut heads = Vec::from_iter(firsts);
    heads.sort_by_key(|((key, _), _)| *key);
    while let Some((row, age)) = heads.first_mut() {
        if out.last().is_none_or(|last| !are_equal(last.0, row.0)) {
            out.push(*row);
        }
        match lists[*age].next() {
            Some(next) => {
                *row = next;
                sink_first(&mut heads, |((key, _), age)| (key, *age));
            }
            None => _ = heads.remove(0),
        }
    }
}

/// Moves the first head of a merge to its place among the others, which are sorted by key and age.
/// One list often has several adjacent keys, so this needs fewer comparisons than a heap.
#[inline]
pub(crate) fn sink_first<T>(heads: &mut [T], rank: impl Fn(&T) -> (&[u8], usize)) {
    let [first, second, later @ ..] = &*heads else { return };
    let own = rank(first);
    let is_before = |other: &T| rank(other).cmp(&own).is_lt();
    if is_before(second) {
        (0..=later.partition_point(is_before)).for_each(|at| heads.swap(at, at + 1));
    }
}

/// Like [`sorted`]. Passes the positions of the rows to `out`.
pub(crate) fn sort_positions(rows: &[Row<'_>], out: &mut impl FnMut(usize)) {
    let count = u32::try_from(rows.len()).expect("the rows of a sort are bounded");
    if rows.is_sorted_by(|left, right| left.0 < right.0) {
        return (0..rows.len()).for_each(out);
    }
    sort_from(0, &mut Vec::from_iter((0..count).map(Item::from)), rows, out);
}

/// Passes the positions of `items` to `out`, in order. Their keys are equal up to `depth`.
fn sort_from(depth: usize, items: &mut [Item], rows: &[Row<'_>], out: &mut impl FnMut(usize)) {
    let row = |item: Item| rows[item as u32 as usize];
    let Some(first) = items.first() else { return };
    let mut shared = &row(*first).0[depth..];
    for item in &items[1..] {
        let rest = &row(*item).0[depth..];
        if shared.is_empty() {
            break;
        } else if !rest.get(..shared.len()).is_some_and(|start| are_equal(start, shared)) {
            shared = &shared[..shared.iter().zip(rest).take_while(|(a, b)| a == b).count()];
        }
    }
    let depth = depth + shared.len();
    for item in items.iter_mut() {
        *item = digit(row(*item).0, depth) << u32::BITS | Item::from(*item as u32);
    }
    // The positions make all items distinct. Only the stable sort merges sorted parts.
    let sample = &items[..items.len().min(SAMPLED_ITEMS)];
    match sample.windows(2).filter(|pair| pair[0] > pair[1]).count() > SAMPLED_ITEMS / 4 {
        true => items.sort_unstable(),
        false => items.sort(),
    }
    for equal in items.chunk_by_mut(|left, right| left >> u32::BITS == right >> u32::BITS) {
        let last = equal[equal.len() - 1];
        if equal.len() > 1 && usize::from((last >> u32::BITS) as u8) > DIGIT_BYTES {
            sort_from(depth + DIGIT_BYTES, equal, rows, out);
        } else {
            out(last as u32 as usize);
        }
    }
}

/// Returns the bytes of a key from `depth` on, padded with zeros, and their number.
#[inline]
fn digit(key: &[u8], depth: usize) -> Item {
    let rest = &key[depth..];
    let bytes = match key.last_chunk() {
        // One load and a shift are faster than a copy of variable length.
        Some(end) if (1..size_of::<Item>()).contains(&rest.len()) => {
            Item::from_be_bytes(*end) << (8 * (size_of::<Item>() - rest.len()))
        }
        Some(_) | None => Item::from_be_bytes(key_prefix(rest)),
    };
    let count = rest.len().min(DIGIT_BYTES + 1) as Item;
    (bytes >> (8 * (size_of::<Item>() - DIGIT_BYTES))) << 8 | count
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn the_result_equals_that_of_a_map() {
        let mut rng = fastrand::Rng::with_seed(1);
        for count in (0..300).chain([5_000]) {
            // Long runs of zeros make keys that differ only late, or only in their length.
            let mut key = || Vec::from_iter((0..rng.usize(..40)).map(|_| rng.u8(..24) / 23));
            let owned = Vec::from_iter((0..count).map(|n: u32| (key(), n.to_le_bytes())));
            let rows = Vec::from_iter(owned.iter().map(|(key, n)| (&key[..], Some(&n[..]))));
            let mut expected = BTreeMap::new();
            expected.extend(rows.iter().copied());
            assert_eq!(sorted(&rows), Vec::from_iter(expected));
            let list = |part| Box::new(sorted(part).into_iter()) as SortedRows<'_>;
            let mut merged = Vec::new();
            merge(&mut Vec::from_iter(rows.rchunks(37).map(list)), &mut merged);
            assert_eq!(merged, sorted(&rows));
        }
    }
}
