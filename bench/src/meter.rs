//! Reads the processor time of the server and the client, and the flushes of the disk, from `/proc`
//! and `/sys`.
//!
//! A value is `None` if the operating system does not provide it.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The unit of the times in `/proc/PID/stat`, in microseconds. It is the same on all Linux systems.
pub(crate) const TICK_MICROS: u64 = 10_000;

/// The files that contain the counters.
#[derive(Debug, Clone)]
pub(crate) struct Meter {
    server: PathBuf,
    client: PathBuf,
    disk: PathBuf,
}

/// The values of the counters at one time. They never decrease.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    server_micros: Option<u64>,
    client_micros: Option<u64>,
    flushes: Option<u64>,
}

/// The average cost of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cost {
    /// The processor time of the server, in microseconds.
    pub(crate) server_micros: Option<f64>,
    /// The processor time of the client, in microseconds.
    pub(crate) client_micros: Option<f64>,
    /// The flushes of the disk, including those of other processes.
    pub(crate) flushes: Option<f64>,
}

impl Meter {
    /// Creates a meter for the server process with id `server`, this process, and the disk that
    /// contains `folder`.
    pub(crate) fn new(server: u32, folder: &Path) -> Meter {
        let device = folder.metadata().map_or(0, |metadata| metadata.dev());
        let major = (device >> 8) & 0xfff;
        let minor = (device & 0xff) | ((device >> 12) & 0xfff00);
        Meter {
            server: format!("/proc/{server}/stat").into(),
            client: "/proc/self/stat".into(),
            disk: format!("/sys/dev/block/{major}:{minor}/stat").into(),
        }
    }

    pub(crate) fn read(&self) -> Reading {
        let processor = |path: &Path| processor_micros(&std::fs::read_to_string(path).ok()?);
        Reading {
            server_micros: processor(&self.server),
            client_micros: processor(&self.client),
            flushes: std::fs::read_to_string(&self.disk).ok().and_then(|line| flushes(&line)),
        }
    }
}

impl Reading {
    /// Returns the average cost of the `requests` between an earlier reading and this one.
    pub(crate) fn since(&self, earlier: &Reading, requests: usize) -> Cost {
        let each = |then: Option<u64>, now: Option<u64>| {
            Some(now?.checked_sub(then?)? as f64 / requests.max(1) as f64)
        };
        Cost {
            server_micros: each(earlier.server_micros, self.server_micros),
            client_micros: each(earlier.client_micros, self.client_micros),
            flushes: each(earlier.flushes, self.flushes),
        }
    }
}

/// Returns the user and system time of a process. In `/proc/PID/stat`, these fields follow the name
/// of the process. The name is in parentheses, and may contain spaces and parentheses.
fn processor_micros(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace().skip(11);
    let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) * TICK_MICROS)
}

/// Returns the number of flushes, the 16th field of a block device. Partitions and old kernels do
/// not have this field.
fn flushes(stat: &str) -> Option<u64> {
    stat.split_whitespace().nth(15)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_and_flushes_are_parsed() {
        let stat = "17 (an (odd) name) S 1 2 3 4 5 6 7 8 9 10 30 12 0 0 20 0 5";
        assert_eq!(processor_micros(stat), Some(420_000));
        assert_eq!(flushes(" 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 77 99\n"), Some(77));
        assert_eq!(flushes("1 2 3 4 5 6 7 8 9 10 11"), None);
    }
}
