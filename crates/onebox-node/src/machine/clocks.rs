//! The machine's clocks.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use onebox_replica::{Clock, Stopwatch, Work};
use onebox_service::Time;
use rustix::time::{ClockId, clock_gettime};

/// A clock that never goes back, and continues while the machine sleeps. That of `Instant` stops,
/// so log time would stay behind by the duration of the sleep.
#[cfg(target_os = "linux")]
const SINCE_BOOT: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const SINCE_BOOT: ClockId = ClockId::Monotonic;

/// The microseconds by which the wall clock of this process is ahead of the machine's.
static AHEAD: AtomicU64 = AtomicU64::new(0);

/// Reads the wall clock and the uptime of this process.
#[derive(Debug, Clone, Copy)]
pub struct Clocks {
    started: Duration,
}

impl Clocks {
    pub fn start() -> Clocks {
        Clocks { started: since_boot() }
    }

    pub fn set_ahead(seconds: u64) {
        AHEAD.store(micros(Duration::from_secs(seconds)), Ordering::Relaxed);
    }

    pub fn read(self) -> Clock {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, micros);
        Clock { wall: Time(wall + AHEAD.load(Ordering::Relaxed)), uptime: self.uptime() }
    }

    /// Microseconds since the process started.
    pub(crate) fn uptime(self) -> u64 {
        micros(since_boot().saturating_sub(self.started))
    }
}

/// Measures the turns of a replica. A wait for the disk counts, because it delays other requests.
pub(crate) struct TurnStopwatch {
    clocks: Clocks,
    last_lap: u64,
}

impl TurnStopwatch {
    pub(crate) fn start(clocks: Clocks) -> TurnStopwatch {
        TurnStopwatch { clocks, last_lap: clocks.uptime() }
    }
}

impl Stopwatch for TurnStopwatch {
    fn lap(&mut self, _: Work) -> u64 {
        let now = self.clocks.uptime();
        now - std::mem::replace(&mut self.last_lap, now)
    }
}

fn since_boot() -> Duration {
    clock_gettime(SINCE_BOOT).try_into().expect("the time since the boot is not negative")
}

pub fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    /// Runs itself again in a time namespace, in which the machine has slept for ten years.
    #[test]
    #[ignore = "needs unshare and time namespaces; run tests/all"]
    fn uptime_includes_sleep() {
        const SLEPT: u64 = 10 * 365 * 86_400;
        if std::env::var_os("HAS_SLEPT").is_some() {
            return assert!(since_boot().as_secs() >= SLEPT);
        }
        let mut test = Command::new("unshare");
        test.args(["--map-root-user", "--fork", "--time", "--boottime", &SLEPT.to_string()]);
        test.arg(std::env::current_exe().unwrap()).args(["--ignored", "uptime_includes_sleep"]);
        let ran = test.env("HAS_SLEPT", "1").output().expect("unshare is installed");
        let has_passed = String::from_utf8_lossy(&ran.stdout).contains("ok. 1 passed");
        assert!(has_passed, "the run in a time namespace has failed: {ran:?}");
    }
}
