//! The part `sickness`: a part of the leader becomes slow, at a third of the peak.

use std::cell::Cell;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Program};
use crate::generator::{Call, Generator, Outcome, count};
use crate::ledger::{self, ACCOUNTS};
use crate::regions::{self, LONG_PATIENCE};
use crate::{Options, Result, begin_table, http, percentile};

const BEFORE: Duration = Duration::from_secs(3);
/// The load after the part has become fully slow.
const AFTER: Duration = Duration::from_secs(20);
const LINK_DELAY: Duration = Duration::from_millis(150);
/// The node runs for a twentieth of each period, as under a quota.
const PERIOD: Duration = Duration::from_millis(100);
/// A second is normal if its median is below this, or below twice the median before the sickness.
const NORMAL_MS_MIN: f64 = 50.0;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Part {
    Disk,
    Links,
    Processor,
}

pub(crate) async fn run(options: &Options) -> Result {
    let mut program = Program::ledger(&options.binaries);
    (program.has_relays, program.settings) = (true, vec![("ONEBOX_CHAOS", "true".to_owned())]);
    let rate = regions::peak(options, &program, [0; 3]).await? / 3.0;
    begin_table(
        &format!("A slow leader, at {rate:.0} requests/s"),
        "part | onset, s | normal after (goal: ≤ 15 s) | 429 | otherwise unanswered | elections | problems",
    );
    let (abrupt, gradual) = (Duration::ZERO, Duration::from_secs(options.onset));
    for (part, onset) in [
        (Part::Disk, abrupt),
        (Part::Links, abrupt),
        (Part::Processor, abrupt),
        (Part::Links, gradual),
        (Part::Processor, gradual),
    ] {
        let cluster = ledger::start(&program, ACCOUNTS).await?;
        let term = cluster.term().await?;
        // The callers of the sick node itself stay slow.
        let generator =
            Generator::new(&cluster.addresses()[1..], ledger::requests(options.transfers));
        generator.patience.set(LONG_PATIENCE);
        let before = generator.open_loop(rate, Instant::now(), BEFORE).await;
        let (start, is_sick) = (Instant::now(), Cell::new(true));
        let ((calls, overview), result) = tokio::join!(
            async {
                let calls = generator.open_loop(rate, start, onset + AFTER).await;
                let overview = cluster.nodes[1].overview().await;
                is_sick.set(false);
                (calls, overview)
            },
            sicken(&cluster, part, onset, &is_sick),
        );
        result?;
        let overview = overview?;
        let problems = overview["problems"].as_array().into_iter().flatten();
        let shed = count(&calls, Outcome::Shed);
        println!(
            "| {part:?} | {} | {} s | {shed} | {} | {} | {} |",
            onset.as_secs(),
            abnormal_seconds(&before, &calls, start + onset),
            calls.len() - shed - count(&calls, Outcome::Answered),
            cluster.term().await? - term,
            Vec::from_iter(problems.filter_map(|it| it["kind"].as_str())).join(", "),
        );
    }
    Ok(())
}

async fn sicken(cluster: &Cluster, part: Part, onset: Duration, is_sick: &Cell<bool>) -> Result {
    let (leader, start) = (cluster.first_leader(), Instant::now());
    if part == Part::Disk {
        let fault =
            http::post("/onebox/v1/admin/faults", &json!({"fault": "slowDisk", "seconds": "600"}));
        return http::call(leader.address, &fault).await.map(drop);
    }
    while is_sick.get() {
        let share = (start.elapsed() + PERIOD).div_duration_f64(onset + PERIOD).min(1.0);
        if part == Part::Links {
            (1..3).for_each(|other| cluster.set_round_trip(0, other, LINK_DELAY.mul_f64(share)));
            sleep(PERIOD).await;
        } else {
            let running = PERIOD.div_f64(1.0 + 19.0 * share);
            leader.signal(Signal::STOP)?;
            sleep(PERIOD.saturating_sub(running)).await;
            leader.signal(Signal::CONT)?;
            sleep(running).await;
        }
    }
    Ok(())
}

/// Returns the end of the last second that is not normal, counted from `sick_at`.
fn abnormal_seconds(before: &[Call], calls: &[Call], sick_at: Instant) -> u64 {
    let normal_ms = NORMAL_MS_MIN.max(2.0 * percentile(before.iter().map(Call::latency_ms), 50));
    let is_abnormal = |second: &u64| {
        let [begin, end] = [second - 1, *second].map(|it| sick_at + Duration::from_secs(it));
        let due = calls.iter().filter(|call| (begin..end).contains(&call.due));
        percentile(due.map(Call::latency_ms), 50) >= normal_ms
    };
    (1..=AFTER.as_secs()).rfind(is_abnormal).unwrap_or(0)
}
