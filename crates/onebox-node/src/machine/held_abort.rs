//! Delays an abort of the process, so that the watchdog can report the request that caused it.
//!
//! A stack overflow in the author's code cannot be caught, and aborts the process. Without a report,
//! the next leader would run the same timer, message or repeated request, and abort, too.
//!
//! ```text
//! request    overflows its stack ─► SIGABRT ─► the handler blocks
//! watchdog                            reports the request ─► refuses it on all nodes
//! this module                                                            ends the process
//! ```
//!
//! Safe code can make a signal handler write a byte, but nothing else. The handler therefore writes
//! to a pipe that is full. No thread can start while it waits.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use onebox_replica::limits::{QUERY_REFUSED_AFTER, QUERY_TIME_MAX};
use rustix::fs::{OFlags, fcntl_setfl};
use signal_hook::consts::SIGABRT;
use signal_hook::low_level::{emulate_default_handler, pipe};

/// The time in which the watchdog refuses a request, sends its reports and stores the refusal. It
/// refuses a query later than a write.
const HOLD_TIME: Duration = Duration::from_micros(QUERY_TIME_MAX + QUERY_REFUSED_AFTER + 1_500_000);

static IS_ABORTING: AtomicBool = AtomicBool::new(false);

/// Installs the handler, once per process.
pub(crate) fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        if let Err(error) = register() {
            tracing::warn!(%error, "a request that overflows the stack can stop all nodes");
        }
    });
}

/// Returns true if a thread waits in the handler.
pub(crate) fn is_aborting() -> bool {
    IS_ABORTING.load(Ordering::Relaxed)
}

fn register() -> io::Result<()> {
    let ((mut signals, signal), (unread, mut full)) = (UnixStream::pair()?, io::pipe()?);
    fcntl_setfl(&full, OFlags::NONBLOCK)?;
    while full.write(&[0; 4096]).is_ok() {}
    thread::Builder::new().name("abort".to_owned()).spawn(move || {
        let _unread = unread;
        if signals.read_exact(&mut [0]).is_ok() {
            IS_ABORTING.store(true, Ordering::Relaxed);
            thread::sleep(HOLD_TIME);
            // This call does not return.
            let _ = emulate_default_handler(SIGABRT);
        }
    })?;
    pipe::register(SIGABRT, signal)?;
    pipe::register(SIGABRT, full.try_clone()?)?;
    // The registration has made the pipe non-blocking, and both descriptors share this flag.
    Ok(fcntl_setfl(&full, OFlags::empty())?)
}
