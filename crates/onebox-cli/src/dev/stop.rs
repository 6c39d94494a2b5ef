//! Defers SIGTERM and Ctrl-C until the child processes have ended.
//!
//! A running step is not killed, because its own children, such as tsc, would outlive it. The
//! terminal sends Ctrl-C to all of them.

use std::io::{self, Read};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use signal_hook::low_level::{emulate_default_handler, pipe};

use super::Event;

/// The longest wait for a step that does not end, such as an endless spec.
const STEP_TIME_MAX: Duration = Duration::from_secs(60);

/// The number of the received signal, or 0.
pub(super) struct Stop(Arc<AtomicUsize>);

impl Stop {
    /// Sends [`Event::Signal`] at the first signal. A further Ctrl-C ends the process at once.
    pub(super) fn catch_signals(events: Sender<Event>) -> io::Result<Stop> {
        let received = Arc::new(AtomicUsize::new(0));
        let is_stopping = Arc::new(AtomicBool::new(false));
        let (mut reader, writer) = UnixStream::pair()?;
        flag::register_conditional_default(SIGINT, Arc::clone(&is_stopping))?;
        for signal in [SIGINT, SIGTERM] {
            flag::register_usize(signal, Arc::clone(&received), signal as usize)?;
            flag::register(signal, Arc::clone(&is_stopping))?;
            pipe::register(signal, writer.try_clone()?)?;
        }
        let late = Stop(Arc::clone(&received));
        thread::spawn(move || {
            if reader.read_exact(&mut [0]).is_ok() {
                // The command has ended if nobody receives the event.
                let _ = events.send(Event::Signal);
                thread::sleep(STEP_TIME_MAX);
                late.deliver();
            }
        });
        Ok(Stop(received))
    }

    /// Fails after a signal, so that no further step begins.
    pub(super) fn check(&self) -> Result<(), String> {
        match self.0.load(Ordering::SeqCst) {
            0 => Ok(()),
            signal => Err(format!("stopped by signal {signal}")),
        }
    }

    /// Ends the process by the received signal, if there is one.
    pub(super) fn deliver(&self) {
        if let signal @ 1.. = self.0.load(Ordering::SeqCst) {
            // Only an unknown signal causes an error.
            let _ = emulate_default_handler(signal as i32);
        }
    }
}
