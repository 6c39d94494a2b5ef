//! The machine's clocks.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use onebox_replica::Clock;
use onebox_service::Time;

/// Reads the wall clock and the uptime of this process.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Clocks {
    started: Instant,
}

impl Clocks {
    pub(crate) fn start() -> Clocks {
        Clocks { started: Instant::now() }
    }

    pub(crate) fn read(self) -> Clock {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, micros);
        Clock { wall: Time(wall), uptime: self.uptime() }
    }

    /// Microseconds since the process started.
    pub(crate) fn uptime(self) -> u64 {
        micros(self.started.elapsed())
    }
}

pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
