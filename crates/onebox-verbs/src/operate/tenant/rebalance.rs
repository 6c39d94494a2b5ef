//! `tenant rebalance`: proposes moves that give the partitions an equal load or size, and performs them.

use std::collections::BTreeMap;
use std::time::Duration;

use onebox_admin::TenantUsage;
use serde::Serialize;
use serde_json::json;

use super::{all_tenants, moves};
use crate::admin_api::AdminApi;
use crate::terminal::{Form, ProgressBar, Step, print, table};

/// The number of measurements of the load. Each covers one second.
const LOAD_SAMPLES: u64 = 10;
/// Fewer measured requests are chance.
const REQUESTS_MIN: u64 = 100;
/// Two partitions are equal if the lighter one lacks at most one part in so many.
const TOLERANCE_PARTS: u64 = 10;

/// Proposes moves of tenants that balance the partitions, and performs them with --yes
#[derive(clap::Args)]
pub(super) struct Args {
    /// The measure to balance
    #[arg(long, value_name = "MEASURE", default_value = "load")]
    by: Measure,
    /// Partitions that neither get nor lose tenants, separated by commas
    #[arg(long, value_name = "PARTITIONS", value_delimiter = ',')]
    except: Vec<u32>,
    /// Largest number of moves
    #[arg(long, value_name = "N", default_value_t = 20)]
    moves_max: usize,
    /// Performs the moves, one after the other
    #[arg(long, conflicts_with = "json")]
    yes: bool,
    #[command(flatten)]
    form: Form,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Measure {
    Load,
    Size,
}

/// The partition and the weight of each tenant, by name.
type Tenants = BTreeMap<String, (u32, u64)>;

#[derive(Serialize)]
struct Move {
    tenant: String,
    from: u32,
    to: u32,
    weight: u64,
}

pub(super) fn run(api: &AdminApi, arguments: &Args) -> Result<(), String> {
    let count = moves::status_of(api, "default")?.partitions;
    if let Some(unknown) = arguments.except.iter().find(|it| **it >= count) {
        return Err(format!("--except {unknown}: the partitions are 0 to {}", count - 1));
    }
    let (tenants, unit) = match arguments.by {
        Measure::Load => (measure(api, |it| it.requests_per_second, LOAD_SAMPLES)?, "requests"),
        Measure::Size => (measure(api, |it| it.bytes, 1)?, "bytes"),
    };
    let total: u64 = tenants.values().map(|(_, weight)| weight).sum();
    if matches!(arguments.by, Measure::Load) && total < REQUESTS_MIN {
        return Err(format!(
            "{total} requests in {LOAD_SAMPLES} seconds are too few to compare the load; use --by size"
        ));
    }
    let partitions = (0..count).filter(|it| !arguments.except.contains(it));
    let proposed = propose(tenants, partitions, arguments.moves_max);
    arguments.form.print(&json!({ "unit": unit, "moves": proposed }), || {
        let rows = proposed.iter().map(|it| {
            [it.tenant.clone(), it.from.to_string(), it.to.to_string(), it.weight.to_string()]
        });
        let advice = if arguments.yes { "" } else { "nothing has moved; add --yes\n" };
        match proposed.is_empty() {
            true => format!("no move improves the balance of {unit}\n"),
            false => table(["tenant", "from", "to", unit], rows) + advice,
        }
    })?;
    for (number, it) in (1..).zip(&proposed).filter(|_| arguments.yes) {
        print(&format!("move {number} of {}\n", proposed.len()))?;
        moves::move_to(api, &it.tenant, it.to)?;
    }
    Ok(())
}

/// Returns the sums of a field of the usage.
fn measure(
    api: &AdminApi,
    field: fn(&TenantUsage) -> u64,
    samples: u64,
) -> Result<Tenants, String> {
    let (mut tenants, mut bar) = (Tenants::new(), ProgressBar::begin());
    for sample in 0..samples {
        if sample > 0 {
            bar.show(|| Step::of(sample, samples, "measuring the load".to_owned()));
            std::thread::sleep(Duration::from_secs(1));
        }
        for usage in all_tenants(api)? {
            let (partition, sum) = tenants.entry(usage.name.clone()).or_default();
            (*partition, *sum) = (usage.partition, *sum + field(&usage));
        }
    }
    Ok(tenants)
}

/// Repeats the move to the lightest partition that lowers the variance most. No tenant moves twice.
fn propose(
    mut tenants: Tenants,
    partitions: impl Iterator<Item = u32>,
    moves_max: usize,
) -> Vec<Move> {
    let mut totals = BTreeMap::from_iter(partitions.map(|partition| (partition, 0)));
    for (partition, weight) in tenants.values() {
        totals.entry(*partition).and_modify(|total| *total += weight);
    }
    // This tenant cannot move.
    tenants.remove("default");
    let next = || {
        let (&to, &lightest) = totals.iter().min_by_key(|(_, total)| **total)?;
        let gains = tenants.iter().filter_map(|(name, &(from, weight))| {
            let total: u64 = *totals.get(&from)?;
            let gap = Some(total - lightest).filter(|gap| *gap > total / TOLERANCE_PARTS)?;
            Some((u128::from(weight) * u128::from(gap.checked_sub(weight)?), name))
        });
        let tenant = gains.max().filter(|(gain, _)| *gain > 0)?.1.clone();
        let (from, weight) = tenants.remove(&tenant)?;
        *totals.get_mut(&from)? -= weight;
        *totals.get_mut(&to)? += weight;
        Some(Move { tenant, from, to, weight })
    };
    std::iter::from_fn(next).take(moves_max).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_move_only_if_that_improves_the_balance() {
        let check = |tenants: &[(&str, u32, u64)], partitions: &[u32], expected: &[(&str, u32)]| {
            let tenants = tenants.iter().map(|it| (it.0.to_owned(), (it.1, it.2))).collect();
            let moves = propose(tenants, partitions.iter().copied(), 9);
            assert_eq!(Vec::from_iter(moves.iter().map(|it| (&it.tenant[..], it.to))), expected);
        };
        check(&[("a", 0, 50), ("b", 0, 30), ("c", 0, 20)], &[0, 1, 2], &[("a", 1), ("c", 2)]);
        check(&[("alone", 0, 90), ("idle", 0, 0)], &[0, 1], &[]);
        check(&[("default", 0, 50), ("a", 0, 50)], &[0, 2], &[("a", 2)]);
        check(&[("a", 0, 99), ("b", 0, 1), ("c", 1, 95)], &[0, 1], &[]);
        check(&[("a", 0, 50), ("b", 0, 50)], &[1, 2], &[]);
    }
}
