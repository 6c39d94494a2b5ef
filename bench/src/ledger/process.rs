//! Starts and stops the measured programs, and reads their use of resources from `/proc`.

use std::fs;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::Result;
use crate::meter::TICK_MICROS;

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A running program. Dropping it sends the signal `stop`, and waits for the exit.
pub(super) struct Process {
    pub(super) child: Child,
    pub(super) stop: Signal,
}

impl Process {
    pub(super) fn start(command: &mut Command, stop: Signal) -> Result<Process> {
        let child = command.spawn().map_err(|error| cannot_start(command, &error))?;
        Ok(Process { child, stop })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.child), self.stop);
        let _ = self.child.wait();
    }
}

/// Runs a command to its end, and returns its output.
pub(super) fn output(command: &mut Command) -> Result<String> {
    let output = command.output().map_err(|error| cannot_start(command, &error))?;
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{} failed: {error}", command.get_program().display()).into());
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn cannot_start(command: &Command, error: &std::io::Error) -> String {
    format!("cannot start `{}`: {error}", command.get_program().display())
}

/// Repeats `attempt` while a server starts.
pub(super) fn retry<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < START_TIMEOUT => {
                std::thread::sleep(Duration::from_millis(30));
            }
            result => return result,
        }
    }
}

#[derive(Default)]
pub(super) struct Usage {
    /// The processor time of the servers and their child processes.
    pub(super) server_micros: f64,
    /// The processor time of this process.
    pub(super) client_micros: f64,
    /// The memory of the servers without their child processes.
    pub(super) resident_mib: f64,
}

impl Usage {
    pub(super) fn read(servers: &[u32]) -> Usage {
        let mut usage = Usage::default();
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            let Ok(id) = entry.file_name().to_string_lossy().parse::<u32>() else { continue };
            let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
            let Some((_, fields)) = stat.rsplit_once(") ") else { continue };
            // Field 1 is the parent. Fields 11 to 14 are the own times and those of ended children.
            let fields: Vec<u64> = fields.split(' ').map(|n| n.parse().unwrap_or(0)).collect();
            let micros = |ticks: &[u64]| (ticks.iter().sum::<u64>() * TICK_MICROS) as f64;
            if servers.contains(&id) || servers.contains(&(fields[1] as u32)) {
                usage.server_micros += micros(&fields[11..15]);
            } else if id == std::process::id() {
                usage.client_micros = micros(&fields[11..13]);
            }
        }
        usage.resident_mib = servers.iter().map(|id| mib(&format!("{id}/status"), "VmRSS")).sum();
        usage
    }
}

/// Returns the value of the line `name: value` in a file below `/proc`.
pub(super) fn property(file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/{file}")).ok()?;
    let (_, value) = text.lines().find(|line| line.starts_with(name))?.split_once(':')?;
    Some(value.trim().to_owned())
}

/// Returns a [`property`] that is a size, in MiB.
pub(super) fn mib(file: &str, name: &str) -> f64 {
    let kib = property(file, name).and_then(|value| value.strip_suffix(" kB")?.parse().ok());
    kib.unwrap_or(f64::NAN) / 1024.0
}
