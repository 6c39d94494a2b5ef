//! Reads the use of resources of the measured programs from `/proc`.

use std::fs;

/// The unit of the times in `/proc/PID/stat`, in microseconds. It is the same on all Linux systems.
const TICK_MICROS: u64 = 10_000;

#[derive(Default)]
pub(super) struct Usage {
    /// The processor time of the servers and their child processes.
    pub(super) server_micros: f64,
    /// The processor time of this process.
    pub(super) client_micros: f64,
    /// The memory of the servers without their child processes.
    pub(super) resident_mib: f64,
    /// The bytes that the servers and their child processes have written to disks.
    pub(super) written_bytes: f64,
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
                let written = property(&format!("{id}/io"), "write_bytes");
                usage.written_bytes += written.and_then(|it| it.parse().ok()).unwrap_or(0.0);
            } else if id == std::process::id() {
                usage.client_micros = micros(&fields[11..13]);
            }
        }
        usage.resident_mib = servers.iter().map(|id| mib(&format!("{id}/status"), "VmRSS")).sum();
        usage
    }
}

/// Returns the value of the line `name: value` in a file below `/proc`.
pub(crate) fn property(file: &str, name: &str) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/{file}")).ok()?;
    let (_, value) = text.lines().find(|line| line.starts_with(name))?.split_once(':')?;
    Some(value.trim().to_owned())
}

/// Returns a [`property`] that is a size, in MiB.
pub(crate) fn mib(file: &str, name: &str) -> f64 {
    let kib = property(file, name).and_then(|value| value.strip_suffix(" kB")?.parse().ok());
    kib.unwrap_or(f64::NAN) / 1024.0
}
