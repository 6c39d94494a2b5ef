//! Percentiles by nearest rank: the smallest value that is at least as large as a share of all
//! values. The 0th percentile is the minimum, and the 100th the maximum.

/// Sorts `values`, and returns their percentiles. They are zero if there is no value.
pub fn percentiles<T: Ord + Copy + Default, const N: usize>(
    values: &mut [T],
    percents: [f64; N],
) -> [T; N] {
    values.sort_unstable();
    let at = |percent| values.get(rank(values.len() as u64, percent) as usize - 1);
    percents.map(|percent| at(percent).copied().unwrap_or_default())
}

/// Returns a percentile of ascending values, each with the number of times that it occurred.
pub fn percentile_of_counts<T>(
    mut counts: impl Iterator<Item = (T, u64)> + Clone,
    percent: f64,
) -> Option<T> {
    let (rank, mut seen) = (rank(counts.clone().map(|(_, count)| count).sum(), percent), 0);
    counts.find_map(|(value, count)| {
        seen += count;
        (seen >= rank).then_some(value)
    })
}

/// Returns the position of a percentile, from 1. Integers keep 99.9 % of 1000 from becoming 1000.
fn rank(count: u64, percent: f64) -> u64 {
    (count * (percent * 10.0).round() as u64).div_ceil(1_000).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_values_that_occurred() {
        let mut values: Vec<u32> = (1..=1_000).rev().collect();
        assert_eq!(percentiles(&mut values, [0.0, 50.0, 99.9, 100.0]), [1, 500, 999, 1_000]);
        assert_eq!(percentiles(&mut [7], [50.0, 99.0]), [7, 7]);
        assert_eq!(percentiles::<u32, 1>(&mut [], [50.0]), [0]);
    }
}
