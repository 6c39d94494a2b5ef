//! A file whose first sector is updated atomically, although a power loss can garble an unsynced
//! sector.
//!
//! A commit changes the first sector in place, and writes all other bytes to free sectors. So this
//! file stores the first sector in two alternating copies, each with a number and a checksum. The
//! copy that was synced last is never overwritten. FORMAT.md specifies the layout.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use onebox_service::Fault;

use super::encoding::corruption;
use crate::DiskFile;
use crate::disk::SECTOR_BYTES;

const SECTOR: usize = SECTOR_BYTES as usize;

/// The bytes before the sector's content in each copy: checksum and number. A copy has no space for
/// the last 16 bytes of the sector, which must therefore be zeros.
const HEAD_BYTES: usize = 16;

/// A file with two copies of its first sector. Its reported length does not include the second
/// copy.
#[derive(Debug)]
pub(crate) struct TwinHeader {
    file: Arc<dyn DiskFile>,
    header: Mutex<Header>,
}

#[derive(Debug)]
struct Header {
    sector: Vec<u8>,
    /// The number of the durable copy. The next write goes to the other one.
    durable: u64,
    written: bool,
    /// One copy has other content, or is damaged.
    copies_differ: bool,
}

impl TwinHeader {
    /// Opens the file. An empty file stays empty.
    pub(crate) fn open(file: Arc<dyn DiskFile>) -> Result<TwinHeader, Fault> {
        let mut header =
            Header { sector: vec![0; SECTOR], durable: 0, written: false, copies_differ: false };
        let len = file.len()?;
        if len > 0 {
            // The file must be synced before it is read, because of this sequence: a process writes
            // copy N + 1 and is killed before the sync. The next process finds the copy in the
            // operating system's cache, treats it as durable, and overwrites copy N, the only
            // durable copy. Then the power fails.
            file.sync()?;
            let copies = [read_copy(&*file, len, 0)?, read_copy(&*file, len, 1)?];
            let copies_differ = !matches!(&copies, [Some(even), Some(odd)] if even.1 == odd.1);
            let newest = copies.into_iter().flatten().max_by_key(|(number, _)| *number);
            let Some((number, sector)) = newest else {
                return Err(corruption(
                    "open",
                    "both copies of the first sector are corrupt".to_owned(),
                ));
            };
            header = Header { sector, durable: number, written: false, copies_differ };
        }
        Ok(TwinHeader { file, header: Mutex::new(header) })
    }

    pub(crate) fn len(&self) -> Result<u64, Fault> {
        Ok(self.file.len()?.saturating_sub(SECTOR_BYTES))
    }

    pub(crate) fn set_len(&self, len: u64) -> Result<(), Fault> {
        self.file.set_len(len + SECTOR_BYTES)
    }

    pub(crate) fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<(), Fault> {
        let (header_len, rest) = split(offset, into.len());
        let (from_header, from_file) = into.split_at_mut(header_len);
        if header_len > 0 {
            from_header.copy_from_slice(&self.header().sector[offset as usize..][..header_len]);
        }
        if from_file.is_empty() {
            Ok(())
        } else {
            self.file.read_at(rest + SECTOR_BYTES, from_file)
        }
    }

    pub(crate) fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        let (header_len, rest) = split(offset, bytes.len());
        let (to_header, to_file) = bytes.split_at(header_len);
        if header_len > 0 {
            let mut header = self.header();
            header.sector[offset as usize..][..header_len].copy_from_slice(to_header);
            header.written = true;
            header.copies_differ = true;
            let number = header.durable + 1;
            self.file.write_at(copy_offset(number), &encode_copy(number, &header.sector))?;
        }
        if to_file.is_empty() { Ok(()) } else { self.file.write_at(rest + SECTOR_BYTES, to_file) }
    }

    /// Makes all writes durable. The caller must not write to the first sector at the same time.
    pub(crate) fn sync(&self) -> Result<(), Fault> {
        let synced = self.file.sync();
        let mut header = self.header();
        if let Err(fault) = synced {
            if header.written {
                // The new copy may be in the operating system's cache although it is not durable,
                // and a later sync would not report that. Overwrite the copy, so that the next
                // process does not use it.
                let _ = self.file.write_at(copy_offset(header.durable + 1), &[0; SECTOR]);
            }
            return Err(fault);
        }
        if std::mem::take(&mut header.written) {
            header.durable += 1;
        }
        Ok(())
    }

    /// Makes both copies equal, so that damage to one of them cannot bring back an earlier state.
    pub(crate) fn complete_copies(&self) -> Result<(), Fault> {
        if self.header().copies_differ {
            let sector = self.header().sector.clone();
            self.write_at(0, &sector)?;
            self.sync()?;
            self.header().copies_differ = false;
        }
        Ok(())
    }

    /// See [`DiskFile::discard`].
    pub(crate) fn discard(&self, Range { start, end }: Range<u64>) {
        self.file.discard(start + SECTOR_BYTES..end + SECTOR_BYTES);
    }

    fn header(&self) -> MutexGuard<'_, Header> {
        self.header.lock().expect("no thread panics while it holds the header")
    }
}

/// Returns how many bytes of a range are in the first sector, and the offset of the remaining ones.
fn split(offset: u64, len: usize) -> (usize, u64) {
    let header_len = SECTOR_BYTES.saturating_sub(offset).min(len as u64);
    (header_len as usize, offset + header_len)
}

fn copy_offset(number: u64) -> u64 {
    number % 2 * SECTOR_BYTES
}

fn encode_copy(number: u64, sector: &[u8]) -> Vec<u8> {
    let (bytes, end) = sector.split_at(SECTOR - HEAD_BYTES);
    assert!(end.iter().all(|byte| *byte == 0), "redb does not use the end of its first sector");
    let mut copy = vec![0; HEAD_BYTES];
    copy[8..].copy_from_slice(&number.to_le_bytes());
    copy.extend_from_slice(bytes);
    let checksum = crc_fast::crc32_iscsi(&copy[4..]);
    copy[..4].copy_from_slice(&checksum.to_le_bytes());
    copy
}

/// Returns number and content of a copy, or `None` if it is not valid.
fn read_copy(file: &dyn DiskFile, len: u64, number: u64) -> Result<Option<(u64, Vec<u8>)>, Fault> {
    if len < copy_offset(number) + SECTOR_BYTES {
        return Ok(None);
    }
    let mut bytes = vec![0; SECTOR];
    file.read_at(copy_offset(number), &mut bytes)?;
    let (checksum, rest) = bytes.split_at(4);
    let found = u64::from_le_bytes(bytes[8..HEAD_BYTES].try_into().expect("8 bytes"));
    if checksum != crc_fast::crc32_iscsi(rest).to_le_bytes()
        || copy_offset(found) != copy_offset(number)
    {
        return Ok(None);
    }
    let mut sector = bytes.split_off(HEAD_BYTES);
    sector.resize(SECTOR, 0);
    Ok(Some((found, sector)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{CrashKind, MemoryDisk};
    use crate::{Disk, OpenMode};

    #[test]
    fn a_power_loss_leaves_the_first_sector_old_or_new() {
        let disk = MemoryDisk::new();
        let file =
            TwinHeader::open(disk.open("file", OpenMode::Create).expect("creates")).expect("opens");
        disk.sync_folder("").expect("syncs");
        let mut durable = 0;
        for round in 1..=20u8 {
            // Two writes before one sync, as redb does, and a write that crosses the end of the
            // first sector.
            file.write_at(7, &[round; 100]).expect("writes");
            file.write_at(7, &[round; 200]).expect("writes");
            file.write_at(SECTOR_BYTES - 16 - 8, &[0; 50]).expect("writes");
            file.write_at(SECTOR_BYTES + 26, &[round; 3]).expect("writes");
            let mut seen = [0; 2];
            for seed in 0..50 {
                let image = disk.crash_image(seed, CrashKind::Random);
                if image.read_file("file").expect("is there").is_empty() {
                    continue;
                }
                let opened = TwinHeader::open(image.open("file", OpenMode::Write).expect("opens"));
                let Ok(opened) = opened else {
                    assert_eq!(durable, 0, "round {round}, seed {seed}: {opened:?}");
                    continue;
                };
                let mut bytes = [0; 100];
                opened.read_at(7, &mut bytes).expect("reads");
                assert!(
                    bytes == [round; 100] || bytes == [durable; 100],
                    "round {round}, seed {seed}: {bytes:?}"
                );
                seen[usize::from(bytes[0] == round)] += 1;
            }
            assert!(
                round == 1 || seen.iter().all(|seen| *seen > 0),
                "both the old and the new content must occur: {seen:?}"
            );
            file.sync().expect("syncs");
            durable = round;
        }
        let mut bytes = [0; 3];
        file.read_at(SECTOR_BYTES + 26, &mut bytes).expect("reads");
        assert_eq!((bytes, file.len()), ([20; 3], Ok(SECTOR_BYTES + 29)));
    }

    /// Creates a file whose durable copy has number 2 and contains `[2; 100]`.
    fn with_two_copies(disk: &MemoryDisk) {
        let file =
            TwinHeader::open(disk.open("file", OpenMode::Create).expect("creates")).expect("opens");
        disk.sync_folder("").expect("syncs");
        for round in 1..=2u8 {
            file.write_at(0, &[round; 100]).expect("writes");
            file.sync().expect("syncs");
        }
    }

    fn open(disk: &MemoryDisk) -> TwinHeader {
        TwinHeader::open(disk.open("file", OpenMode::Write).expect("opens"))
            .expect("a copy is valid")
    }

    fn first_byte(file: &TwinHeader) -> u8 {
        let mut bytes = [0; 100];
        file.read_at(0, &mut bytes).expect("reads");
        assert_eq!(bytes, [bytes[0]; 100], "the write is complete");
        bytes[0]
    }

    /// Writes copy 3 without making it durable. After `interrupt`, the next process writes a copy
    /// too. Then the power fails.
    fn check_copy_after_restart(interrupt: impl Fn(&MemoryDisk, &TwinHeader), expected: u8) {
        let disk = MemoryDisk::new();
        with_two_copies(&disk);
        let killed = open(&disk);
        killed.write_at(0, &[3; 100]).expect("writes");
        interrupt(&disk, &killed);
        disk.restart_process();
        let next = open(&disk);
        assert_eq!(first_byte(&next), expected);
        next.write_at(0, &[4; 100]).expect("writes");
        let mut seen = [0; 2];
        for seed in 0..200 {
            let found = first_byte(&open(&disk.crash_image(seed, CrashKind::Random)));
            assert!(found == expected || found == 4, "seed {seed}: {found}");
            seen[usize::from(found == 4)] += 1;
        }
        assert!(
            seen.iter().all(|seen| *seen > 10),
            "both the old and the new content must occur: {seen:?}"
        );
    }

    #[test]
    fn opening_syncs_the_copy_of_a_killed_process() {
        check_copy_after_restart(|_, _| {}, 3);
    }

    #[test]
    fn a_copy_whose_sync_failed_is_not_used_after_a_restart() {
        let fail = |disk: &MemoryDisk, file: &TwinHeader| {
            disk.fail_next("sync", "file");
            file.sync().expect_err("the fault was injected");
        };
        check_copy_after_restart(fail, 2);
    }
}
