//! Starts and stops processes, and waits for them.

use std::ops::{Deref, DerefMut};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{env, fs, io, thread};

pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

/// A time limit for waits that is long enough for a busy machine.
pub const WAIT_MAX: Duration = Duration::from_secs(120);
/// The pause between two attempts.
const RETRY_EVERY: Duration = Duration::from_millis(5);

/// A child process. Dropping it sends a signal, and waits for the exit.
#[derive(Debug)]
pub struct Process {
    child: Child,
    /// The signal that ends the process when it is dropped.
    pub stop: Signal,
}

impl Process {
    /// Starts a command.
    pub fn start(command: &mut Command, stop: Signal) -> Result<Process, String> {
        let child = command.spawn().map_err(|error| cannot_start(command, &error))?;
        Ok(Process { child, stop })
    }

    /// Sends a signal. The caller must not have seen the exit, after which the id is reused.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }
}

impl Deref for Process {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.child
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.child
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if matches!(self.try_wait(), Ok(None)) {
            let _ = self.signal(self.stop).and_then(|()| self.wait());
        }
    }
}

/// Runs a command to its end. Returns its standard output without the surrounding white space, or
/// its standard error if it fails.
pub fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| cannot_start(command, &error))?;
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{} failed: {error}", command.get_program().display()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn cannot_start(command: &Command, error: &io::Error) -> String {
    format!("cannot start `{}`: {error}", command.get_program().display())
}

/// Keeps the settings in the environment of this process from a command.
pub fn remove_settings(command: &mut Command) {
    for (name, _) in env::vars_os() {
        // The generic server needs its service, as another binary needs its code.
        if name.as_encoded_bytes().starts_with(b"ONEBOX_") && name != "ONEBOX_SERVICE" {
            command.env_remove(name);
        }
    }
}

/// Repeats an attempt until it succeeds. Returns its last error after the time limit.
pub fn retry<T, E>(limit: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let started = Instant::now();
    loop {
        match attempt() {
            Err(_) if started.elapsed() < limit => thread::sleep(RETRY_EVERY),
            result => return result,
        }
    }
}

/// Returns a size from `/proc/PID/status`: `VmRSS` is the resident memory, and `VmHWM` its peak.
pub fn memory_bytes(process: u32, name: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    Some(value.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}
