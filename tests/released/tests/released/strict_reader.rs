//! A strict reader of the format of a release, which accepts only what the release can read.
//!
//! It shares no code with this build. `frozen/lists/stored.txt` has the messages, records, rows and
//! events of the release, and FORMAT.md of the release has the layouts of the files.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::machine::Machine;
use crate::release::{A8F1F152, E124071, F01E182C, R226E0D70, Release};

const ADVICE: &str = "Until `cluster format activate`, a build may write only the active format. \
    Write the new bytes only while a newer format is active (see \
    crates/onebox-service/src/storage/format.rs)";

/// The ids of the platform's events follow this one.
const PLATFORM_EVENTS: u64 = 1 << 27;

const SECTOR_BYTES: usize = 4096;

/// The tag of field 19010, with which a message with personal values begins.
const ENVELOPE_TAG: [u8; 3] = [0x92, 0xa4, 0x09];

pub(crate) struct StrictReader {
    release: Release,
    /// The content of each place, and of each field of a message.
    contents: BTreeMap<(String, String), String>,
}

impl StrictReader {
    pub(crate) fn of(release: Release) -> StrictReader {
        let parse = |line: &String| {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            ((words[0].clone(), words[1].clone()), words[2].clone())
        };
        StrictReader { release, contents: release.list("stored.txt").iter().map(parse).collect() }
    }

    /// Returns the reader for data that this build has continued without an activation.
    pub(crate) fn of_previous_release() -> StrictReader {
        StrictReader::of(F01E182C)
    }

    /// Returns true if the release reads this version of a file. Each kind of file has its own
    /// version in format 3, and later the number of the format.
    fn reads_version(&self, version: u32, in_format_3: u32) -> bool {
        version == in_format_3 || (4..=self.release.format.0).contains(&version)
    }

    /// Returns the bytes after the magic number and the version.
    fn after_header<'b>(
        &self,
        bytes: &'b [u8],
        magic: &[u8],
        in_format_3: u32,
    ) -> Result<&'b [u8], String> {
        let rest = bytes.strip_prefix(magic).and_then(<[u8]>::split_first_chunk);
        let (version, rest) = rest.ok_or("the header is wrong")?;
        match u32::from_le_bytes(*version) {
            version if self.reads_version(version, in_format_3) => Ok(rest),
            version => Err(format!("the version is {version}")),
        }
    }

    /// Checks all entries and rows of a running node, through a backup. `service` selects one of
    /// several services.
    pub(crate) fn check_node(&self, machine: &Machine, service: &str, at: &str) {
        machine.run(&format!("{service} backup --to new.backup --at {at}"));
        self.check_backup(&machine.path("new.backup"));
    }

    pub(crate) fn check_backup(&self, file: &Path) {
        self.check_file(file, |bytes| {
            self.backup_records(bytes)?
                .iter()
                .try_for_each(|record| self.check_place("backup", "-", record))
        });
    }

    /// Checks all objects of an archive without encryption.
    pub(crate) fn check_archive(&self, archive: &Path) {
        for name in object_names(archive) {
            let file = archive.join(&name);
            let kind = name.split('/').nth(if name.starts_with("timelines") { 0 } else { 2 });
            self.check_file(&file, |bytes| {
                self.check_place("object", kind.unwrap_or(""), &self.object(bytes)?)
            });
        }
    }

    /// Checks the headers of the segments and history files of a stopped process, and its
    /// checkpoints.
    pub(crate) fn check_folder(&self, folder: &Path) {
        let is_of_way_back = |file: &PathBuf| {
            let mut names = file.strip_prefix(folder).expect("it is below the folder").iter();
            names.any(|name| name.to_string_lossy().starts_with("format-"))
        };
        for file in files_below(folder).into_iter().filter(|file| !is_of_way_back(file)) {
            match file.extension().and_then(|extension| extension.to_str()) {
                Some("seg") => self.check_start(&file, b"oneboxlg\x01\0\0\0"),
                Some("entries") => self.check_start(&file, b"oneboxhi\x01\0\0\0"),
                Some("redb") => self.check_file(&file, |bytes| self.check_checkpoint(bytes)),
                None if file.ends_with("format") => {
                    let format = self.release.format.0;
                    assert!(format > 3, "{file:?} exists. {ADVICE}");
                    let text = fs::read_to_string(&file).expect("the file is text");
                    assert_eq!(
                        text.lines().next(),
                        Some(&format.to_string()[..]),
                        "{file:?}. {ADVICE}"
                    );
                }
                Some(_) | None => {}
            }
        }
    }

    fn check_file(&self, file: &Path, check: impl Fn(&[u8]) -> Result<(), String>) {
        if let Err(problem) = check(&fs::read(file).expect("the file exists")) {
            panic!("{} cannot read {}: {problem}. {ADVICE}", self.release, file.display());
        }
    }

    fn check_start(&self, file: &Path, expected: &[u8; 12]) {
        let mut start = [0; 12];
        let read = fs::File::open(file).and_then(|mut it| it.read_exact(&mut start));
        read.expect("the file has a header");
        assert_eq!(
            start, *expected,
            "{} cannot read the header of {file:?}. {ADVICE}",
            self.release
        );
    }

    fn check_checkpoint(&self, bytes: &[u8]) -> Result<(), String> {
        let first_sectors = bytes.chunks(SECTOR_BYTES).take(2);
        let newest = first_sectors.max_by_key(|copy| u64_at(copy, 8)).unwrap_or_default();
        let is_valid = match newest.get(16..).and_then(|it| it.strip_prefix(b"oneboxly")) {
            Some(header) => {
                self.release.format.0 >= 5 && self.reads_manifest(header, bytes) == Some(true)
            }
            None => self.reads_redb(bytes),
        };
        match is_valid {
            true => Ok(()),
            false => Err("the checkpoint has another layout or version".to_owned()),
        }
    }

    /// Checks the manifest of a checkpoint with layers, and its record unless that is encrypted.
    fn reads_manifest(&self, header: &[u8], file: &[u8]) -> Option<bool> {
        let [keyring, number, offset, length] = [0, 8, 16, 24].map(|at| u64_at(header, at));
        // The file has the first sector of its content twice.
        let stored = file.get(SECTOR_BYTES + offset? as usize..)?.get(..length? as usize)?;
        if keyring? != 0 {
            return Some(true);
        }
        let (mut manifest, checksum) = stored.split_last_chunk()?;
        let is_intact = u32::from_le_bytes(*checksum) == crc32c(manifest) ^ number? as u32;
        let record_bytes = prost::decode_length_delimiter(&mut manifest).ok()?;
        Some(is_intact && self.reads_record(manifest.get(..record_bytes)?)?)
    }

    /// Checks the checkpoint record at the beginning of some bytes.
    fn reads_record(&self, record: &[u8]) -> Option<bool> {
        let number = |at: usize| Some(u32::from_le_bytes(*record.get(at..)?.first_chunk()?));
        let membership = number(104).map(|length| if length == u32::MAX { 0 } else { length })?;
        let rest = record.get(4..108 + membership as usize)?;
        Some(number(0)? == crc32c(rest) && self.reads_version(number(4)?, 2))
    }

    /// Finds the records in the pages of a database. Older pages can have older records.
    fn reads_redb(&self, bytes: &[u8]) -> bool {
        // The record has the first key of its page, and the keys `directory` and `keyring` follow.
        const KEYS: &[u8] = b"checkpointdirectorykeyring";
        // The keys of a page precede its values, and are within its first bytes.
        let records = bytes.chunks(4096).filter_map(|page| {
            let at = page[..page.len().min(64)].windows(KEYS.len()).position(|it| it == KEYS)?;
            Some(&page[at + KEYS.len()..])
        });
        let valid: Vec<bool> = records.map(|it| self.reads_record(it) == Some(true)).collect();
        !valid.is_empty() && !valid.contains(&false)
    }

    /// Verifies a backup file, and returns its records.
    pub(crate) fn backup_records(&self, bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
        let (hashed, hash) = bytes.split_last_chunk::<32>().ok_or("the file is too short")?;
        let mut rest = self.after_header(hashed, b"oneboxbk", 1)?;
        if blake3::hash(hashed) != *hash {
            return Err("the hash is wrong".to_owned());
        }
        let mut records = Vec::new();
        while rest != [0; 4] {
            let length = u32::from_le_bytes(*rest.first_chunk().ok_or("a length is incomplete")?);
            let block = rest.split_off(..4 + length as usize).ok_or("a record is incomplete")?;
            records.push(decompress(&block[4..])?);
        }
        Ok(records)
    }

    /// Returns the content of an archived object.
    pub(crate) fn object(&self, bytes: &[u8]) -> Result<Vec<u8>, String> {
        let rest = self.after_header(bytes, b"oneboxar", 2)?;
        decompress(rest.get(16..).ok_or("the object is too short")?)
    }

    /// Checks the bytes of a place such as `row 5`.
    fn check_place(&self, place: &str, key: impl ToString, bytes: &[u8]) -> Result<(), String> {
        let key = key.to_string();
        let content = self.contents.get(&(place.to_owned(), key.clone()));
        match &content.ok_or_else(|| format!("it has no {place} {key}"))?[..] {
            "bytes" => Ok(()),
            length if length.parse() == Ok(bytes.len()) => Ok(()),
            length if length.parse::<usize>().is_ok() => {
                Err(format!("{place} {key} has {} bytes instead of {length}", bytes.len()))
            }
            message if key == "-" => self.check_message(message, bytes),
            message => {
                self.check_message(message, bytes).map_err(|why| format!("in {place} {key}, {why}"))
            }
        }
    }

    fn check_message(&self, message: &str, bytes: &[u8]) -> Result<(), String> {
        let fields = Fields::decode(bytes)?;
        for (number, field) in &fields.0 {
            let content = self.contents.get(&(message.to_owned(), number.to_string()));
            let content = content.ok_or_else(|| format!("{message} has no field {number}"))?;
            match (&content[..], field) {
                ("bytes", Field::Bytes(bytes)) if bytes.starts_with(&ENVELOPE_TAG) => {
                    if let Some((_, Field::Bytes(envelope))) = next_field(&mut &bytes[..]) {
                        self.check_place("envelope", "-", envelope)?;
                    }
                }
                ("varint", Field::Varint(_)) | ("bytes", Field::Bytes(_)) => {}
                ("fixed64", Field::Fixed64) | ("fixed32", Field::Fixed32) => {}
                (valid, Field::Varint(value))
                    if valid.split('|').any(|it| it.parse() == Ok(*value)) => {}
                (inner, Field::Bytes(bytes)) if inner.starts_with(char::is_uppercase) => {
                    self.check_message(inner, bytes)?;
                }
                _ => {
                    return Err(format!("field {number} of {message} is {field:?}, not {content}"));
                }
            }
        }
        self.check_nested(message, &fields)
    }

    /// Checks the bytes whose meaning depends on another field.
    fn check_nested(&self, message: &str, fields: &Fields<'_>) -> Result<(), String> {
        let check_changes = |tenants: usize| {
            fields.all(1).try_for_each(|change| {
                let change = Fields::decode(change)?;
                change.all(2).try_for_each(|value| self.check_row(change.bytes(1), tenants, value))
            })
        };
        match message {
            // An entry is empty at the start of a term, and begins with 0 if it is encrypted.
            "RaftEntry" if fields.bytes(4).first().is_some_and(|first| *first != 0) => {
                self.check_place("entry", fields.number(3), fields.bytes(4))
            }
            "Record" => self.check_place(
                "record",
                fields.number(6),
                Fields::decode(fields.bytes(14))?.bytes(1),
            ),
            "Event" if fields.number(1) >= PLATFORM_EVENTS => {
                self.check_place("event", fields.number(1) - PLATFORM_EVENTS, fields.bytes(2))
            }
            "SnapshotRow" => self.check_row(fields.bytes(1), 1, fields.bytes(2)),
            "RowChanges" => check_changes(1),
            // The keys of a moved tenant lack its id.
            "Batch" => check_changes(0),
            _ => Ok(()),
        }
    }

    /// Checks a row if it belongs to table 0. `tenants` ids precede the table in its key.
    fn check_row(&self, mut key: &[u8], tenants: usize, value: &[u8]) -> Result<(), String> {
        let mut next = || {
            let length = key.split_off_first()?.checked_sub(0x14)?;
            let digits = key.split_off(..usize::from(length))?;
            Some(digits.iter().fold(0, |number, digit| number << 8 | u64::from(*digit)))
        };
        let numbers: Option<Vec<u64>> = (0..tenants + 2).map(|_| next()).collect();
        match numbers.ok_or("a key does not begin with tenant, table and index")?[tenants..] {
            [0, index] => self.check_place("row", index, value),
            _ => Ok(()),
        }
    }
}

pub(crate) fn object_names(archive: &Path) -> Vec<String> {
    let name = |file: &PathBuf| Some(file.strip_prefix(archive).ok()?.to_str()?.to_owned());
    // A stopped node can leave an incomplete upload, which no reader opens.
    files_below(archive)
        .iter()
        .filter_map(name)
        .filter(|it| !it.starts_with("incomplete/"))
        .collect()
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("the folder exists").flatten();
    let expand = |path: PathBuf| if path.is_dir() { files_below(&path) } else { vec![path] };
    entries.flat_map(|entry| expand(entry.path())).filter(|path| path.is_file()).collect()
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}

fn decompress(block: &[u8]) -> Result<Vec<u8>, String> {
    lz4_flex::block::decompress_size_prepended(block).map_err(|error| error.to_string())
}

#[derive(Debug)]
enum Field<'b> {
    Varint(u64),
    Fixed64,
    Bytes(&'b [u8]),
    Fixed32,
}

/// The fields of a protobuf message, with their numbers.
pub(crate) struct Fields<'b>(Vec<(u64, Field<'b>)>);

impl<'b> Fields<'b> {
    pub(crate) fn decode(mut bytes: &'b [u8]) -> Result<Fields<'b>, String> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            fields.push(next_field(&mut bytes).ok_or("a message is not protobuf")?);
        }
        Ok(Fields(fields))
    }

    /// Returns each value of a field that has a length.
    pub(crate) fn all(&self, number: u64) -> impl Iterator<Item = &'b [u8]> {
        self.0.iter().filter_map(move |(own, field)| match field {
            Field::Bytes(bytes) if *own == number => Some(*bytes),
            _ => None,
        })
    }

    pub(crate) fn bytes(&self, number: u64) -> &'b [u8] {
        self.all(number).last().unwrap_or_default()
    }

    fn number(&self, number: u64) -> u64 {
        match self.0.iter().rfind(|(own, _)| *own == number) {
            Some((_, Field::Varint(value))) => *value,
            Some(_) | None => 0,
        }
    }
}

fn next_field<'b>(bytes: &mut &'b [u8]) -> Option<(u64, Field<'b>)> {
    let tag = prost::encoding::decode_varint(bytes).ok()?;
    let field = match tag & 7 {
        0 => Field::Varint(prost::encoding::decode_varint(bytes).ok()?),
        1 => bytes.split_off(..8).map(|_| Field::Fixed64)?,
        2 => {
            let length = prost::decode_length_delimiter(&mut *bytes).ok()?;
            Field::Bytes(bytes.split_off(..length)?)
        }
        5 => bytes.split_off(..4).map(|_| Field::Fixed32)?,
        _ => return None,
    };
    Some((tag >> 3, field))
}

#[test]
fn the_reader_rejects_what_the_release_lacks() {
    for (message, bytes, problem) in [
        ("Entry", &[0x10, 4][..], "field 2 of Entry is Varint(4), not 3"),
        ("Entry", &[0x58, 1], "Entry has no field 11"),
        ("Record", &[0x30, 24], "it has no record 24"),
        ("SnapshotRow", &[0x0a, 4, 0x14, 0x14, 0x15, 56], "it has no row 56"),
        ("SnapshotRow", &[0x0a, 4, 0x14, 0x14, 0x15, 22], "row 22 has 0 bytes instead of 4"),
        ("Event", &[0x08, 0x8f, 0x80, 0x80, 0x40], "it has no event 15"),
    ] {
        assert_eq!(
            StrictReader::of(E124071).check_message(message, bytes),
            Err(problem.to_owned())
        );
    }
}

#[test]
fn format_4_is_closed() {
    let reader = StrictReader::of(A8F1F152);
    for (message, bytes, problem) in [
        ("Entry", &[0x10, 5][..], "field 2 of Entry is Varint(5), not 3|4"),
        ("Private", &[0x50, 1], "Private has no field 10"),
        ("Record", &[0x30, 30], "it has no record 30"),
        ("SnapshotRow", &[0x0a, 4, 0x14, 0x14, 0x15, 76], "it has no row 76"),
        ("Event", &[0x08, 0x92, 0x80, 0x80, 0x40], "it has no event 18"),
    ] {
        assert_eq!(reader.check_message(message, bytes), Err(problem.to_owned()));
    }
    assert_eq!(reader.object(b"oneboxar\x05\0\0\0"), Err("the version is 5".to_owned()));
}

#[test]
fn format_5_is_closed() {
    let reader = StrictReader::of(R226E0D70);
    for (message, bytes, problem) in [
        ("Entry", &[0x10, 6][..], "field 2 of Entry is Varint(6), not 3|4|5"),
        ("Private", &[0x0a, 6, 0x92, 0xa4, 0x09, 2, 0x40, 1], "Envelope has no field 8"),
        ("Record", &[0x30, 39], "it has no record 39"),
        ("SnapshotRow", &[0x0a, 4, 0x14, 0x14, 0x15, 89], "it has no row 89"),
        ("Event", &[0x08, 0x93, 0x80, 0x80, 0x40], "it has no event 19"),
    ] {
        assert_eq!(reader.check_message(message, bytes), Err(problem.to_owned()));
    }
    assert_eq!(reader.object(b"oneboxar\x06\0\0\0"), Err("the version is 6".to_owned()));

    let machine = Machine::new(R226E0D70, "club").with_fixture("staging");
    let checkpoint =
        fs::read(machine.path("data/partition-0/checkpoint.redb")).expect("the file exists");
    assert_eq!(reader.check_checkpoint(&checkpoint), Ok(()));
    assert!(StrictReader::of(A8F1F152).check_checkpoint(&checkpoint).is_err());
}

#[test]
fn format_6_is_closed() {
    let reader = StrictReader::of(F01E182C);
    for (message, bytes, problem) in [
        ("Entry", &[0x10, 7][..], "field 2 of Entry is Varint(7), not 3|4|5|6"),
        ("Record", &[0x30, 51], "it has no record 51"),
        ("SnapshotRow", &[0x0a, 4, 0x14, 0x14, 0x15, 107], "it has no row 107"),
        ("Event", &[0x08, 0x95, 0x80, 0x80, 0x40], "it has no event 21"),
    ] {
        assert_eq!(reader.check_message(message, bytes), Err(problem.to_owned()));
    }
    assert_eq!(reader.object(b"oneboxar\x07\0\0\0"), Err("the version is 7".to_owned()));
}
