//! Lets the watchdogs of idle partitions sleep. One thread of the process polls for all of them.

use std::sync::{Arc, Mutex};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::machine::mutex::lock;

pub(crate) type Condition = Arc<dyn Fn() -> bool + Send + Sync>;

static LOOKOUT: Mutex<Lookout> = Mutex::new(Lookout { sleepers: Vec::new(), is_running: false });

struct Lookout {
    sleepers: Vec<Sleeper>,
    is_running: bool,
}

struct Sleeper {
    thread: Thread,
    condition: Condition,
    interval: Duration,
}

/// Returns at most `interval` after the condition has begun to hold, and after `time_max` at the
/// latest. It may also return earlier. The condition must not wait.
pub(crate) fn sleep_until(condition: &Condition, interval: Duration, time_max: Duration) {
    let mut lookout = lock(&LOOKOUT);
    if !lookout.is_running {
        lookout.is_running = thread::Builder::new().name("lookout".to_owned()).spawn(run).is_ok();
    }
    let time = if lookout.is_running { time_max } else { interval };
    let (thread, condition) = (thread::current(), Arc::clone(condition));
    lookout.sleepers.push(Sleeper { thread: thread.clone(), condition, interval });
    drop(lookout);
    thread::park_timeout(time);
    lock(&LOOKOUT).sleepers.retain(|it| it.thread.id() != thread.id());
}

/// Ends when no thread sleeps.
fn run() {
    loop {
        let mut lookout = lock(&LOOKOUT);
        lookout.sleepers.iter().filter(|it| (it.condition)()).for_each(|it| it.thread.unpark());
        let Some(interval) = lookout.sleepers.iter().map(|it| it.interval).min() else {
            lookout.is_running = false;
            return;
        };
        drop(lookout);
        thread::sleep(interval);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[test]
    fn a_sleeper_wakes_once_its_condition_holds() {
        for _ in 0..3 {
            let polls = Arc::new(AtomicU32::new(0));
            let counted = Arc::clone(&polls);
            let condition: Condition = Arc::new(move || counted.fetch_add(1, Ordering::SeqCst) > 4);
            while polls.load(Ordering::SeqCst) <= 5 {
                sleep_until(&condition, Duration::from_millis(1), Duration::from_secs(86_400));
            }
        }
    }
}
