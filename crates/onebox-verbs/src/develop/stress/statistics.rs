//! Counts the results of a stress run, and formats them as rows of a table.

use std::collections::BTreeMap;
use std::time::Duration;

use onebox_harness::percentile_of_counts;
use onebox_service::Code;

use super::connection::CallResult;
use crate::terminal::grouped;

pub(super) const HEADER: &str =
    "second  requests/s    p50 ms    p99 ms    max ms    refused    errors   disk MB\n";

/// The results of the requests in a period.
#[derive(Default)]
pub(super) struct Statistics {
    /// The number of requests by latency: microseconds, with three significant digits.
    latencies: BTreeMap<u64, u64>,
    succeeded: u64,
    refused: u64,
    /// The number of errors and the first message, by the name of the code.
    errors: BTreeMap<&'static str, (u64, String)>,
}

impl Statistics {
    pub(super) fn record(&mut self, latency: Duration, result: &CallResult) {
        let micros = (latency.as_micros() as u64).max(1);
        let step = 10_u64.pow(micros.ilog10().saturating_sub(2));
        *self.latencies.entry(micros.next_multiple_of(step)).or_default() += 1;
        match result {
            Ok(Ok(_)) => self.succeeded += 1,
            Ok(Err(_)) => self.refused += 1,
            Err(error) => {
                self.errors.entry(error.code.name()).or_insert((0, error.message.clone())).0 += 1
            }
        }
    }

    pub(super) fn merge(&mut self, other: Statistics) {
        self.succeeded += other.succeeded;
        self.refused += other.refused;
        for (micros, count) in other.latencies {
            *self.latencies.entry(micros).or_default() += count;
        }
        for (code, (count, message)) in other.errors {
            self.errors.entry(code).or_insert((0, message)).0 += count;
        }
    }

    /// Formats a row below [`HEADER`]. The rate does not include errors.
    pub(super) fn row(&self, label: &str, period: Duration, disk_bytes: Option<u64>) -> String {
        let rate = (self.succeeded + self.refused) as f64 / period.as_secs_f64();
        let counts = self.latencies.iter().map(|(micros, count)| (*micros, *count));
        let percentile = |percent| percentile_of_counts(counts.clone(), percent);
        let [p50, p99, max] = [50.0, 99.0, 100.0].map(|percent| match percentile(percent) {
            Some(micros) => format!("{:.2}", micros as f64 / 1_000.0),
            None => "-".to_owned(),
        });
        let errors = self.errors.values().map(|(count, _)| count).sum();
        let [rate, refused, errors] = [rate.round() as u64, self.refused, errors].map(grouped);
        let disk = disk_bytes.map_or("-".to_owned(), |bytes| grouped(bytes / 1_000_000));
        format!(
            "{label:>6}{rate:>12}{p50:>10}{p99:>10}{max:>10}{refused:>11}{errors:>10}{disk:>10}\n"
        )
    }

    /// Returns an empty line, and a line for each code of an error.
    pub(super) fn describe_errors(&self) -> String {
        self.errors.iter().fold("\n".to_owned(), |text, (code, (count, message))| {
            format!("{text}{} times {code}, first: {message}\n", grouped(*count))
        })
    }

    /// Fails if the run has found a bug, or has tested nothing. Overload is not a failure.
    pub(super) fn check(&self) -> Result<(), String> {
        let bugs = [Code::Internal, Code::DataLoss].map(Code::name);
        match bugs.into_iter().find(|code| self.errors.contains_key(code)) {
            Some(code) => Err(format!("requests failed with {code}; see the log of the leader")),
            None if self.succeeded == 0 => Err("no request succeeded".to_owned()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_percentiles_and_counts_of_merged_periods() {
        let (mut total, mut recent) = (Statistics::default(), Statistics::default());
        assert!(total.check().is_err());
        (1..=98).for_each(|ms| total.record(Duration::from_millis(ms), &Ok(Ok(Vec::new()))));
        recent.record(Duration::from_micros(123_456), &Ok(Err(Code::NotFound.into())));
        recent.record(Duration::from_secs(2), &Err(Code::Unavailable.into()));
        total.merge(recent);
        let row = total.row("3", Duration::from_secs(3), Some(7_000_000));
        let cells: Vec<&str> = row.split_whitespace().collect();
        assert_eq!(cells, ["3", "33", "50.00", "124.00", "2000.00", "1", "1", "7"]);
        assert_eq!((row.len(), total.check()), (HEADER.len(), Ok(())));
        total.record(Duration::ZERO, &Err(Code::Internal.into()));
        assert!(total.check().is_err());
    }
}
