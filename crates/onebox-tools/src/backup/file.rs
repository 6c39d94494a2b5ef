//! Writes and reads backup files. FORMAT.md has the layout.
//!
//! A backup contains everything that the service stores, so only the owner can read the file. It
//! has a temporary name until it is complete and durable. It ends with a hash of everything before
//! it, so that an incomplete or changed file is recognized.

use std::fs::{self, File, OpenOptions};
use std::io::{BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use onebox_replica::peer::{EntriesChunk, SnapshotChunk};
use onebox_service::Format;
use prost::Message;
use rustix::fs::{FlockOperation, flock};

const MAGIC: &[u8; 8] = b"oneboxbk";
/// The version of a backup in format 3.
const VERSION_IN_V3: u32 = 1;
/// Bytes of a record, before and after its compression.
const RECORD_BYTES_MAX: usize = 256 << 20;
/// The length of the record that does not exist: the hash follows.
const END: u32 = 0;
const HASH_BYTES: usize = 32;

/// The content of a record.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Record {
    #[prost(oneof = "RecordBody", tags = "1, 2, 3, 4")]
    pub(crate) body: Option<RecordBody>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum RecordBody {
    /// The first record.
    #[prost(message, tag = "1")]
    Header(Header),
    /// Rows of the next partition.
    #[prost(message, tag = "2")]
    Rows(SnapshotChunk),
    /// Log entries of this partition, after its rows.
    #[prost(message, tag = "3")]
    Entries(EntriesChunk),
    /// Entries after the rows of a partition. They follow all partitions.
    #[prost(message, tag = "4")]
    LaterEntries(LaterEntries),
}

/// Entries that bring a partition to the moment of the last one.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct LaterEntries {
    #[prost(uint32, tag = "1")]
    pub(crate) partition: u32,
    #[prost(message, required, tag = "2")]
    pub(crate) chunk: EntriesChunk,
}

/// The description of a backup.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Header {
    /// The full name of the service.
    #[prost(string, tag = "1")]
    pub(crate) service: String,
    /// The version of onebox that wrote the file.
    #[prost(string, tag = "2")]
    pub(crate) version: String,
    /// The name of the cluster: 32 hexadecimal digits.
    #[prost(string, tag = "3")]
    pub(crate) cluster: String,
    /// The number of partitions.
    #[prost(uint32, tag = "4")]
    pub(crate) partitions: u32,
    /// The wall clock at the beginning of the backup, in microseconds since 1970.
    #[prost(fixed64, tag = "5")]
    pub(crate) created_at: u64,
    /// The number of added partitions among them.
    #[prost(uint32, tag = "6")]
    pub(crate) added: u32,
}

/// A backup file that is being written.
pub(crate) struct BackupWriter {
    target: PathBuf,
    partial: PathBuf,
    file: BufWriter<File>,
    hash: blake3::Hasher,
    bytes: u64,
    /// The newest format that the file may contain.
    format: Format,
    is_finished: bool,
}

/// Removes an incomplete file.
impl Drop for BackupWriter {
    fn drop(&mut self) {
        if !self.is_finished {
            // The next backup to the same target overwrites the file.
            let _ = fs::remove_file(&self.partial);
        }
    }
}

impl BackupWriter {
    /// Creates the file under a temporary name, and writes its header.
    ///
    /// # Errors
    /// The target exists, another process writes it, or the file cannot be written.
    pub(crate) fn create(
        target: &Path,
        header: Header,
        format: Format,
    ) -> Result<BackupWriter, String> {
        let shown = target.display();
        if target.is_dir() {
            return Err(format!("{shown} is a directory; name a new file in it"));
        }
        if target.try_exists().map_err(|error| format!("cannot access {shown}: {error}"))? {
            return Err(format!("{shown} exists already; choose another file, or remove it"));
        }
        let mut partial = target.as_os_str().to_owned();
        partial.push(".partial");
        let partial = PathBuf::from(partial);
        let mut options = OpenOptions::new();
        // The lock is taken before the content of an interrupted backup is removed.
        let file = options.write(true).create(true).truncate(false).mode(0o600).open(&partial);
        let file = file.map_err(|error| format!("cannot create {}: {error}", partial.display()))?;
        if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
            return Err(format!("another process writes {}", partial.display()));
        }
        let mut writer = BackupWriter {
            target: target.to_owned(),
            partial,
            file: BufWriter::new(file),
            hash: blake3::Hasher::new(),
            bytes: 0,
            format,
            is_finished: false,
        };
        writer.file.get_ref().set_len(0).map_err(|error| writer.error(&error))?;
        writer.write(MAGIC)?;
        writer.write(&format.to_file_version(VERSION_IN_V3).to_le_bytes())?;
        writer.add(RecordBody::Header(header))?;
        Ok(writer)
    }

    /// The number of bytes written so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds a record.
    ///
    /// # Errors
    /// The file cannot be written, or rows have a newer format than the file.
    pub(crate) fn add(&mut self, body: RecordBody) -> Result<(), String> {
        if matches!(&body, RecordBody::Rows(rows) if Format::from_field(rows.format) > self.format)
        {
            return Err("a format was activated during the backup; repeat the backup".to_owned());
        }
        let record = Record { body: Some(body) }.encode_to_vec();
        if record.len() > RECORD_BYTES_MAX {
            return Err(format!("a record of {} bytes is too large for a backup", record.len()));
        }
        let compressed = lz4_flex::block::compress_prepend_size(&record);
        let length = u32::try_from(compressed.len()).expect("RECORD_BYTES_MAX is below 4 GiB");
        self.write(&length.to_le_bytes())?;
        self.write(&compressed)
    }

    /// Completes the file: writes its hash, syncs it, and gives it its name. Returns its length.
    ///
    /// # Errors
    /// The file cannot be written or renamed.
    pub(crate) fn finish(mut self) -> Result<u64, String> {
        self.write(&END.to_le_bytes())?;
        let hash = self.hash.finalize();
        self.write(hash.as_bytes())?;
        let synced = self.file.flush().and_then(|()| self.file.get_ref().sync_all());
        synced.map_err(|error| self.error(&error))?;
        let folder = match self.target.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            Some(_) | None => Path::new("."),
        };
        fs::rename(&self.partial, &self.target)
            .and_then(|()| File::open(folder)?.sync_all())
            .map_err(|error| format!("cannot create {}: {error}", self.target.display()))?;
        self.is_finished = true;
        Ok(self.bytes)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes).map_err(|error| self.error(&error))
    }

    fn error(&self, error: &std::io::Error) -> String {
        format!("cannot write {}: {error}", self.partial.display())
    }
}

/// Reads the records of a backup file, and verifies them.
pub(crate) struct BackupReader {
    path: PathBuf,
    file: BufReader<File>,
    hash: blake3::Hasher,
    bytes: u64,
    pub(crate) header: Header,
}

impl BackupReader {
    /// Opens a file and reads its header.
    ///
    /// # Errors
    /// The file cannot be read, or it is no backup of a supported version.
    pub(crate) fn open(path: &Path) -> Result<BackupReader, String> {
        if path.is_dir() {
            let shown = path.display();
            return Err(format!(
                "{shown} is a directory, and a backup is a file; name an archive with a URL, like \
                 file:///var/archive"
            ));
        }
        let file = File::open(path)
            .map_err(|error| format!("cannot open the backup {}: {error}", path.display()))?;
        let mut reader = BackupReader {
            path: path.to_owned(),
            file: BufReader::new(file),
            hash: blake3::Hasher::new(),
            bytes: 0,
            header: Header::default(),
        };
        let is_backup = reader.read(MAGIC.len()).is_ok_and(|magic| magic == MAGIC);
        if !is_backup {
            return Err(format!("{} is not a backup of onebox", path.display()));
        }
        Format::from_file_version(reader.read_length()?, VERSION_IN_V3)
            .map_err(|why| format!("cannot read the backup {}: {why}", path.display()))?;
        match reader.next()? {
            Some(RecordBody::Header(header)) => reader.header = header,
            Some(RecordBody::Rows(_) | RecordBody::Entries(_) | RecordBody::LaterEntries(_))
            | None => {
                return Err(reader.corrupt("the header is missing"));
            }
        }
        Ok(reader)
    }

    /// The number of bytes read so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The length of the file.
    pub(crate) fn bytes_total(&self) -> u64 {
        self.file.get_ref().metadata().map_or(0, |file| file.len())
    }

    /// Continues at the offset of a record. The reader can then no longer verify the whole file.
    pub(crate) fn seek(&mut self, offset: u64) -> Result<(), String> {
        self.bytes = offset;
        self.file.seek(SeekFrom::Start(offset)).map(drop).map_err(|error| self.unreadable(&error))
    }

    /// Returns the next record, or `None` after the last one. The whole file is intact then.
    ///
    /// # Errors
    /// The file cannot be read, is incomplete, or was changed.
    pub(crate) fn next(&mut self) -> Result<Option<RecordBody>, String> {
        let length = self.read_length()?;
        if length == END {
            return self.check_end().map(|()| None);
        }
        let length = length as usize;
        if length > RECORD_BYTES_MAX {
            return Err(self.corrupt("a record is too long"));
        }
        let compressed = self.read(length)?;
        decompress(&compressed)
            .and_then(|record| Record::decode(&record[..]).ok()?.body)
            .map(Some)
            .ok_or_else(|| self.corrupt("a record is invalid"))
    }

    fn check_end(&mut self) -> Result<(), String> {
        let hash = self.hash.finalize();
        if self.read(HASH_BYTES)? != hash.as_bytes() {
            return Err(self.corrupt("its checksum does not match"));
        }
        match self.file.read(&mut [0]) {
            Ok(0) => Ok(()),
            Ok(_) => Err(self.corrupt("data follows after its end")),
            Err(error) => Err(self.unreadable(&error)),
        }
    }

    fn read_length(&mut self) -> Result<u32, String> {
        let bytes = self.read(4)?;
        Ok(u32::from_le_bytes(bytes.try_into().expect("4 bytes were read")))
    }

    fn read(&mut self, length: usize) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        // Memory is allocated only for bytes that exist, even if the length is wrong.
        let read = (&mut self.file).take(length as u64).read_to_end(&mut bytes);
        read.map_err(|error| self.unreadable(&error))?;
        if bytes.len() < length {
            return Err(self.corrupt("it is incomplete"));
        }
        self.hash.update(&bytes);
        self.bytes += length as u64;
        Ok(bytes)
    }

    fn unreadable(&self, error: &std::io::Error) -> String {
        format!("cannot read the backup {}: {error}", self.path.display())
    }

    /// Returns the error for a file whose content is wrong.
    pub(crate) fn corrupt(&self, what: &str) -> String {
        format!(
            "the backup {} is corrupt: {what}, at offset {}; use another backup",
            self.path.display(),
            self.bytes
        )
    }
}

fn decompress(compressed: &[u8]) -> Option<Vec<u8>> {
    let length = u32::from_le_bytes(*compressed.first_chunk()?) as usize;
    // The length is not verified yet.
    (length <= RECORD_BYTES_MAX).then_some(())?;
    lz4_flex::block::decompress_size_prepended(compressed).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use onebox_replica::peer::SnapshotRow;

    use super::*;
    use crate::property_checks::{bytes, changed, changes, check};

    fn header() -> Header {
        Header { service: "test".to_owned(), partitions: 1, ..Header::default() }
    }

    fn write(path: &Path) {
        let mut writer =
            BackupWriter::create(path, header(), Format::OLDEST).expect("the file is new");
        let row = SnapshotRow { key: vec![1; 100].into(), value: vec![2; 1_000].into() };
        let chunk = SnapshotChunk { rows: vec![row], is_last: true, ..SnapshotChunk::default() };
        writer.add(RecordBody::Rows(chunk)).expect("the disk works");
        assert!(!path.exists(), "an incomplete backup has another name");
        let error = BackupWriter::create(path, header(), Format::OLDEST).err().unwrap_or_default();
        assert!(error.contains("another process writes"), "{error}");
        writer.finish().expect("the disk works");
    }

    fn read(path: &Path) -> Result<usize, String> {
        let mut reader = BackupReader::open(path)?;
        let mut records = 0;
        while reader.next()?.is_some() {
            records += 1;
        }
        Ok(records)
    }

    #[test]
    fn every_changed_or_missing_byte_is_detected() {
        let folder = std::env::temp_dir().join(format!("onebox-backup-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("the folder should be created");
        let path = folder.join("backup");
        write(&path);
        let mode = fs::metadata(&path).expect("the file exists").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "only the owner can read it");
        assert_eq!(read(&path), Ok(1));
        let bytes = fs::read(&path).expect("the file should be read");
        let damaged = folder.join("damaged");
        let check = |content: &[u8], what: &str| {
            fs::write(&damaged, content).expect("the file should be written");
            let error = read(&damaged).expect_err(what);
            assert!(!error.is_empty());
        };
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x10;
            check(&changed, &format!("byte {at} is changed"));
            check(&bytes[..at], &format!("the file ends after {at} bytes"));
        }
        check(&[&bytes[..], &[0]].concat(), "a byte follows");
        fs::remove_dir_all(&folder).expect("the folder should be removed");
    }

    #[test]
    fn any_rows_are_read_as_they_were_written_or_not_at_all() {
        let folder = std::env::temp_dir().join(format!("onebox-rows-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("the folder should be created");
        let rows = proptest::collection::vec((bytes(20), bytes(60)), 0..5);
        check(128, (rows, changes()), |(rows, changes)| {
            let row = |(key, value): (Vec<u8>, Vec<u8>)| SnapshotRow {
                key: key.into(),
                value: value.into(),
            };
            let rows = rows.into_iter().map(row).collect();
            let body = RecordBody::Rows(SnapshotChunk { rows, ..SnapshotChunk::default() });
            let path = folder.join("backup");
            let _ = fs::remove_file(&path);
            let mut writer =
                BackupWriter::create(&path, header(), Format::OLDEST).expect("it is new");
            writer.add(body.clone()).and_then(|()| writer.finish()).expect("the disk works");
            assert!(BackupReader::open(&path).and_then(|mut it| it.next()) == Ok(Some(body)));
            let written = fs::read(&path).expect("the file should be read");
            let other = changed(&written, &changes);
            fs::write(&path, &other).expect("the file should be written");
            assert_eq!(read(&path).ok(), (other == written).then_some(1));
        });
        fs::remove_dir_all(&folder).expect("the folder should be removed");
    }
}
