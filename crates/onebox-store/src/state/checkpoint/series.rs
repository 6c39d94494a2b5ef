//! A series: adjacent keys that raise the same [bounds](crate::state::key_bounds), such as the lines
//! of one account. Its first and its last key determine these bounds.

use onebox_service::keyspace::split_last_number;

use crate::state::memtable::group_of;
use crate::state::row_buffer::{Row, are_equal};

/// A layer stores the ends of its series if it has so many rows for each.
const ROWS_PER_END_MIN: usize = 8;

/// The first rows of a layer may have so many further ends.
const EARLY_ENDS_MAX: usize = 32;

/// Returns the first and the last key of each series in sorted rows.
pub(crate) fn ends<'a>(rows: &[Row<'a>]) -> Vec<Row<'a>> {
    series(rows).flat_map(ends_of).collect()
}

/// Like [`ends`]. Returns `None` if reading the rows takes not much longer.
pub(super) fn ends_to_store<'a>(rows: &[Row<'a>]) -> Option<Vec<Row<'a>>> {
    let (mut ends, mut seen) = (Vec::new(), 0);
    for series in series(rows) {
        seen += series.len();
        ends.extend(ends_of(series));
        if ends.len() > EARLY_ENDS_MAX + seen / ROWS_PER_END_MIN {
            return None;
        }
    }
    (ends.len() <= seen / ROWS_PER_END_MIN).then_some(ends)
}

fn ends_of<'a>(series: &[Row<'a>]) -> [Row<'a>; 2] {
    [(series[0].0, None), (series[series.len() - 1].0, None)]
}

fn series<'r, 'a>(mut rows: &'r [Row<'a>]) -> impl Iterator<Item = &'r [Row<'a>]> {
    std::iter::from_fn(move || rows.split_off(..1 + count_followers(rows.first()?.0, &rows[1..])))
}

/// Returns the number of rows that continue the series of a key.
fn count_followers<'a>(mut first: &'a [u8], rows: &[Row<'a>]) -> usize {
    let group = group_of(first);
    let keys = rows.iter().map(|(key, _)| *key).take_while(|key| group_of(key) == group);
    let Some((prefix, _)) = split_last_number(first) else {
        return keys.take_while(|key| split_last_number(key).is_none()).count();
    };
    let has_prefix = |key: &&'a [u8]| {
        // The byte after the prefix states the length of the number.
        let head = ..prefix.len() + 1;
        (key.len() == first.len() && are_equal(&key[head], &first[head])) || {
            first = key;
            split_last_number(key).is_some_and(|(other, _)| other == prefix)
        }
    };
    keys.take_while(has_prefix).count()
}

#[cfg(test)]
mod tests {
    use onebox_service::{TenantId, keyspace};

    use super::*;

    #[test]
    fn a_series_ends_where_its_group_or_its_prefix_changes() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut keys = Vec::from_iter((0..3_000).map(|_| {
            let (table, name) = (rng.u32(1..3), ["", "a", "a\0"][rng.usize(..3)]);
            let number = rng.u64(..) >> rng.u32(28..64);
            match rng.u8(..20) {
                0 => keyspace::key(TenantId(1), table, 0, &(name, number, rng.u32(..2))),
                1 => keyspace::key(TenantId(1), table, 0, &(name, number, name)),
                _ => keyspace::key(TenantId(1), table, 0, &(name, number)),
            }
        }));
        keys.sort();
        let rows = Vec::from_iter(keys.iter().map(|key| (&key[..], None)));
        let of = |key: &[u8]| (group_of(key), split_last_number(key).map(|it| it.0.to_vec()));
        assert!(series(&rows).eq(rows.chunk_by(|left, right| of(left.0) == of(right.0))));
    }
}
