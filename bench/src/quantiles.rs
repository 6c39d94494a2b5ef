//! Computes the 50th, 99th and 99.9th percentile of latencies.

/// Quantiles of latencies, in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Quantiles {
    pub(crate) p50: u32,
    pub(crate) p99: u32,
    pub(crate) p999: u32,
}

impl Quantiles {
    /// Returns the exact quantiles of `micros`. They are 0 if `micros` is empty.
    pub(crate) fn of(micros: &mut [u32]) -> Quantiles {
        let [p50, p99, p999] = onebox_harness::percentiles(micros, [50.0, 99.0, 99.9]);
        Quantiles { p50, p99, p999 }
    }
}
