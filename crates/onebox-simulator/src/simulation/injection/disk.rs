//! Injects the faults of disks: delays, errors, corruption, and the loss of data.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use onebox_replica::Bootstrap;
use onebox_service::{Bytes, Keyspace};
use onebox_store::memory::MemoryDisk;

use crate::plan::faults::{Fault, Injection};
use crate::random::Random;
use crate::report::trace::{Location, TraceEventKind};
use crate::simulation::Simulation;
use crate::simulation::event::Event;

/// A row is corrupted only if its value has at least 20 bytes, 8 of them different. No other row in
/// the checkpoint file then has the same value.
const CORRUPTIBLE_VALUE_BYTES: (usize, usize) = (20, 8);

/// A flipped bit in so many bytes at the end of the log can look like an interrupted write. The
/// replica then cuts the last frame off.
const LAST_FRAME_BYTES: u64 = 64 * 1024;

/// Microseconds that a process must have run before its machine starts from a copy of the data that
/// was taken before.
const MIN_AGE_OF_COPY: u64 = 5_000_000;

impl Simulation {
    pub(crate) fn disturb_disk(&mut self, injection: &Injection, runs: bool) -> bool {
        let Injection { fault, machine, lasts, random, .. } = *injection;
        let until = self.now + lasts;
        match fault {
            Fault::SlowDisk => {
                let ends = &mut self.machines[machine].disk_slow_until;
                *ends = until.max(*ends);
                true
            }
            Fault::DiskHang if runs && self.may_hang(machine) => {
                let ends = &mut self.machines[machine].disk_hangs_until;
                *ends = until.max(*ends);
                true
            }
            Fault::DiskError if runs => {
                let operation = ["read", "write", "open", "rename"][(random % 4) as usize];
                self.machines[machine].disk.fail_next(operation, "");
                true
            }
            Fault::SyncError if runs => {
                self.machines[machine]
                    .disk
                    .fail_next("sync", ["", "log/", "checkpoint"][(random % 3) as usize]);
                true
            }
            Fault::FullDisk if runs => {
                self.machines[machine].fill_disk(random % 300_000);
                true
            }
            Fault::CorruptLog => self.corrupt_log(machine, random, until),
            Fault::CorruptCheckpoint if runs && self.may_damage_checkpoint(machine) => {
                let is_corrupted = self.corrupt_checkpoint(machine, random, until);
                if !is_corrupted
                    && self.machines[machine].uptime(self.now) > self.now - injection.at
                {
                    // A shutdown writes the rows to the checkpoint, for the next attempt.
                    self.drain(machine);
                }
                is_corrupted
            }
            Fault::CorruptCluster => self.corrupt_cluster(machine, random, until),
            Fault::BadSector if runs && self.may_damage_checkpoint(machine) => {
                self.break_checkpoint(machine, random)
            }
            Fault::OldCopy
                if runs && self.may_lose_disk(machine) && self.others_have_all(machine) =>
            {
                self.restore_copy(machine, until)
            }
            Fault::MisdirectedWrite if runs && self.may_lose_disk(machine) => {
                self.machines[machine].disk.misdirect_next("log/0", 1 + random % 64);
                self.machines[machine].has_lost_writes = true;
                self.machines[machine].corrupted = true;
                true
            }
            Fault::WipedDisk if self.may_lose_disk(machine) => {
                self.machines[machine].wipe();
                let location = Location::Machine(machine);
                self.trace.add(self.now, location, TraceEventKind::DiskReplaced);
                self.at(until, Event::Start(machine));
                true
            }
            _ => false,
        }
    }

    /// Makes a sector of a checkpoint unreadable.
    fn break_checkpoint(&mut self, machine: usize, random: u64) -> bool {
        let partition = (random >> 48) as usize % self.partitions.len();
        let file = format!("{}checkpoint.redb", self.plan.folder(partition));
        let machine = &mut self.machines[machine];
        let Some(bytes) = machine.disk.read_file(&file) else { return false };
        machine.disk.break_sector(&file, random % (bytes.len() as u64).max(1));
        machine.checkpoint_corrupted = true;
        true
    }

    /// Replaces the data of a machine by the copy from its last start.
    fn restore_copy(&mut self, machine: usize, until: u64) -> bool {
        let now = self.now;
        let machine_state = &mut self.machines[machine];
        // The other machines know how far the log was.
        let is_old = |started: u64| now - started > MIN_AGE_OF_COPY;
        let started = machine_state.process.as_ref().map(|process| process.started);
        let Some(copy) = machine_state.copy.take_if(|_| started.is_some_and(is_old)) else {
            return false;
        };
        machine_state.kill();
        machine_state.disk = copy;
        machine_state.corrupted = true;
        machine_state.promises.clear();
        machine_state.committed.clear();
        machine_state.events.clear();
        self.at(until, Event::Start(machine));
        true
    }

    /// Flips a bit in the log while the machine is off.
    fn corrupt_log(&mut self, machine: usize, random: u64, until: u64) -> bool {
        if !self.may_lose_disk(machine) || self.machines[machine].bootstrap == Bootstrap::Join {
            return false;
        }
        self.machines[machine].kill();
        let disk: &MemoryDisk = &self.machines[machine].disk;
        let files: Vec<String> = disk
            .files()
            .into_iter()
            .filter(|file| file.contains("log/") && !file.contains("preallocated"))
            .collect();
        let mut may_look_torn = false;
        let corrupted = files.get(random as usize % files.len().max(1)).and_then(|file| {
            let bytes = disk.read_file(file)?;
            // The zeros at the end of a segment are unused.
            let written = bytes.iter().rposition(|byte| *byte != 0)? as u64 + 1;
            let bit = (random >> 8) % written;
            may_look_torn = Some(file) == files.last() && bit + LAST_FRAME_BYTES > written;
            disk.flip_bit(file, bit);
            Some(())
        });
        self.machines[machine].has_lost_writes |= may_look_torn;
        self.machines[machine].corrupted |= corrupted.is_some();
        self.at(until, Event::Start(machine));
        corrupted.is_some()
    }

    /// Flips a bit in a row of the checkpoint while the machine is off, in every page that contains
    /// the row.
    fn corrupt_checkpoint(&mut self, machine: usize, random: u64, until: u64) -> bool {
        let partition = (random >> 48) as usize % self.partitions.len();
        let Some(running) = self.machines[machine].running(partition) else { return false };
        let (mut keys, mut values): (Vec<Vec<u8>>, Vec<Bytes>) = Default::default();
        let read = running.replica.view().scan(&[], &[0xff], &mut |key, value| {
            keys.push(key.to_vec());
            let different = value.iter().collect::<BTreeSet<_>>().len();
            if value.len() >= CORRUPTIBLE_VALUE_BYTES.0 && different >= CORRUPTIBLE_VALUE_BYTES.1 {
                values.push(value.into());
            }
            ControlFlow::Continue(())
        });
        // The value of an index entry is part of the key of its row. A row with another key would
        // seem to be missing.
        let is_in_key = |value: &Bytes| {
            keys.iter().any(|key| key.windows(value.len()).any(|part| *part == value[..]))
        };
        let mut random = Random::stream(random, "corrupt row", self.now);
        let value = values.get(random.index(values.len().max(1)));
        let Some(value) = value.filter(|value| !is_in_key(value)) else { return false };
        let file = format!("{}checkpoint.redb", self.plan.folder(partition));
        let (Ok(()), Some(bytes)) = (read, self.machines[machine].disk.read_file(&file)) else {
            return false;
        };
        let byte = random.index(value.len());
        let offsets: Vec<usize> = (0..bytes.len())
            .filter(|at| bytes[*at] == value[0] && bytes[*at..].starts_with(value))
            .collect();
        if offsets.is_empty() {
            return false;
        }
        self.machines[machine].kill();
        self.at(until, Event::Start(machine));
        let machine = &mut self.machines[machine];
        for offset in offsets {
            machine.disk.flip_bit(&file, (offset + byte) as u64);
        }
        machine.checkpoint_corrupted = true;
        true
    }

    /// Stops all machines, and damages the logs of the largest minority and the checkpoints of the
    /// others. The majority can rebuild its state, and then replace the minority.
    fn corrupt_cluster(&mut self, first: usize, random: u64, until: u64) -> bool {
        let count = self.machines.len();
        if !(0..count).all(|it| self.may_damage_checkpoint(it) && self.may_lose_disk(it)) {
            return false;
        }
        let mut random = Random::stream(random, "corrupt cluster", self.now);
        let machines: Vec<usize> = (0..count).map(|offset| (first + offset) % count).collect();
        let (minority, majority) = machines.split_at((count - 1) / 2);
        let places = minority.iter().map(|machine| self.old_log_byte(*machine, &mut random));
        let Some(places) = places.collect::<Option<Vec<_>>>() else { return false };
        for (&machine, (file, byte)) in minority.iter().zip(places) {
            self.machines[machine].disk.flip_bit(&file, byte);
            self.machines[machine].corrupted = true;
        }
        for &machine in majority {
            if !self.corrupt_checkpoint(machine, random.next_u64(), until) {
                self.break_checkpoint(machine, random.next_u64());
            }
        }
        for machine in machines {
            self.machines[machine].kill();
            self.at(until, Event::Start(machine));
        }
        true
    }

    /// Draws a byte of a log segment that is not in the last frame. Damage of the last frame can
    /// look like an interrupted write, and only a peer that still runs detects the difference.
    fn old_log_byte(&self, machine: usize, random: &mut Random) -> Option<(String, u64)> {
        let disk = &self.machines[machine].disk;
        let folder = format!("{}log/0", self.plan.folder(random.index(self.partitions.len())));
        let mut bytes_to_skip = LAST_FRAME_BYTES;
        for file in disk.files().into_iter().rev().filter(|file| file.starts_with(&folder)) {
            let bytes = disk.read_file(&file)?;
            let written = bytes.iter().rposition(|byte| *byte != 0)? as u64;
            if written > bytes_to_skip {
                // Most zeros are padding.
                let start = random.below(written - bytes_to_skip) as usize;
                return Some((file, bytes[..=start].iter().rposition(|byte| *byte != 0)? as u64));
            }
            bytes_to_skip -= written;
        }
        None
    }
}
