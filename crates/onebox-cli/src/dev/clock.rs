//! `onebox dev --advance`: moves the clock of the service forward.
//!
//! The offset is a file beside the data, because log time never goes back. A running `onebox dev`
//! watches that file, and starts the service again with the new offset.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use super::{DATA, PROTECTED_DATA, isolation};

/// The file with the requested seconds.
const WANTED: &str = "clock-ahead";
/// The file with the seconds of the running service. `onebox dev` holds its lock.
const APPLIED: &str = "clock-applied";
const DAY: u64 = 86_400;
/// The largest offset.
pub(super) const AHEAD_DAYS_MAX: u64 = 36_500;
/// The wait for the start of the service.
const RESTART_TIME_MAX: Duration = Duration::from_secs(60);

/// Returns when a running service has the new time.
pub(crate) fn advance(folder: &Path, by: Duration) -> Result<String, String> {
    let data = folder.join(DATA);
    if isolation::may_be_real(&data) {
        return Err(PROTECTED_DATA.to_owned());
    }
    let applied = File::open(data.join(APPLIED))
        .map_err(|_| "this folder has no data of `onebox dev`; start that command first")?;
    let is_running = applied.try_lock().is_err();
    drop(applied);
    let seconds = wanted(&data).saturating_add(by.as_secs());
    if by.as_secs() == 0 || seconds > AHEAD_DAYS_MAX * DAY {
        return Err(format!("--advance needs at least 1s, and at most {AHEAD_DAYS_MAX}d in total"));
    }
    let temporary = data.join(".clock-ahead");
    fs::write(&temporary, seconds.to_string())
        .and_then(|()| fs::rename(&temporary, data.join(WANTED)))
        .map_err(|error| format!("cannot write into {}: {error}", data.display()))?;
    let began = Instant::now();
    while is_running && read(&data.join(APPLIED)) < seconds {
        if began.elapsed() > RESTART_TIME_MAX {
            return Err(
                "the clock advances when the service starts; see the output of `onebox dev`"
                    .to_owned(),
            );
        }
        thread::sleep(Duration::from_millis(20));
    }
    Ok(describe(seconds))
}

pub(super) fn describe(seconds: u64) -> String {
    let (days, hours, minutes) = (seconds / DAY, seconds % DAY / 3_600, seconds % 3_600 / 60);
    format!(
        "the clock is ahead by {days}d {hours}h {minutes}m {}s, until you delete ./{DATA}",
        seconds % 60
    )
}

/// Returns the seconds by which the clock should be ahead. Real timers must not fire early.
pub(super) fn wanted(data: &Path) -> u64 {
    if isolation::may_be_real(data) { 0 } else { read(&data.join(WANTED)) }
}

/// Returns the file that [`advance`] writes, if there is data.
pub(super) fn file(data: &Path) -> Option<PathBuf> {
    data.canonicalize().ok().map(|it| it.join(WANTED))
}

/// Tells [`advance`] that the service runs with this offset, until the file is dropped.
pub(super) fn confirm(data: &Path, seconds: u64) -> Option<File> {
    let file = File::create(data.join(APPLIED)).ok()?;
    file.lock()
        .and_then(|()| fs::write(data.join(APPLIED), seconds.to_string()))
        .ok()
        .map(|()| file)
}

fn read(file: &Path) -> u64 {
    fs::read_to_string(file).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}
