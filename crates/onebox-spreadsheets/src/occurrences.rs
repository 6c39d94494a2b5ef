//! Counts how often each hash has occurred, exactly and in nearly constant memory.
//!
//! This is a small LSM tree. Recent counts are in memory, older ones in sorted temporary files, and
//! a Bloom filter spares most new hashes the search in these files.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;

/// Counts in memory.
const RECENT_MAX: usize = 56_000;
/// 4 MiB. Beyond about five million different rows, more searches reach the files.
const FILTER_WORDS: usize = 1 << 19;
/// Entries that one search reads from a file.
const PAGE_ENTRIES: usize = 256;

/// A hash of 96 bits, followed by its count in 32 bits.
type Entry = u128;
const ENTRY_BYTES: usize = size_of::<Entry>();

#[derive(Default)]
pub(super) struct Occurrences {
    recent: HashMap<u128, u32>,
    /// The hashes in `runs`. Empty without runs.
    filter: Vec<u64>,
    /// From the oldest and largest to the newest.
    runs: Vec<Run>,
}

/// A file of ascending entries.
struct Run {
    file: File,
    entries: usize,
    /// The first entry of each page.
    pages: Vec<Entry>,
}

impl Occurrences {
    /// Adds a hash of 96 bits. Returns 1 for its first occurrence.
    pub(super) fn count(&mut self, hash: u128) -> io::Result<u32> {
        if self.recent.len() == RECENT_MAX {
            self.spill()?;
        }
        let (count, (word, bits)) = (self.recent.entry(hash).or_default(), filter_bits(hash));
        if *count == 0 && self.filter.get(word).is_some_and(|word| word & bits == bits) {
            let newest = self.runs.iter().rev().find_map(|run| run.find(hash).transpose());
            *count = newest.transpose()?.unwrap_or(0);
        }
        *count = count.checked_add(1).ok_or_else(|| io::Error::other("too many equal rows"))?;
        Ok(*count)
    }

    fn spill(&mut self) -> io::Result<()> {
        self.filter.resize(FILTER_WORDS, 0);
        let mut entries = Vec::with_capacity(self.recent.len());
        for (hash, count) in self.recent.drain() {
            let (word, bits) = filter_bits(hash);
            self.filter[word] |= bits;
            entries.push(hash << 32 | Entry::from(count));
        }
        entries.sort_unstable();
        let mut run = Run::write(entries.into_iter().map(Ok))?;
        while let Some(older) = self.runs.pop_if(|older| older.entries <= run.entries) {
            run = older.merge(run)?;
        }
        self.runs.push(run);
        Ok(())
    }
}

fn filter_bits(hash: u128) -> (usize, u64) {
    let bits = (0..4).fold(0, |bits, part| bits | 1 << (hash >> (6 * part) & 63));
    ((hash >> 32) as usize % FILTER_WORDS, bits)
}

impl Run {
    fn write(sorted: impl Iterator<Item = io::Result<Entry>>) -> io::Result<Run> {
        let mut file = BufWriter::with_capacity(64 * 1024, tempfile::tempfile()?);
        let (mut entries, mut pages) = (0_usize, Vec::new());
        for entry in sorted {
            let entry = entry?;
            pages.extend(entries.is_multiple_of(PAGE_ENTRIES).then_some(entry));
            file.write_all(&entry.to_le_bytes())?;
            entries += 1;
        }
        Ok(Run { file: file.into_inner()?, entries, pages })
    }

    fn read(mut self) -> io::Result<impl Iterator<Item = io::Result<Entry>>> {
        self.file.rewind()?;
        let (mut file, mut bytes) =
            (BufReader::with_capacity(64 * 1024, self.file), [0; ENTRY_BYTES]);
        Ok((0..self.entries)
            .map(move |_| file.read_exact(&mut bytes).map(|()| Entry::from_le_bytes(bytes))))
    }

    /// Keeps both entries of a hash. The one with the higher count is the later one.
    fn merge(self, other: Run) -> io::Result<Run> {
        let (mut left, mut right) = (self.read()?.peekable(), other.read()?.peekable());
        Run::write(std::iter::from_fn(|| match (left.peek(), right.peek()) {
            (Some(Ok(one)), Some(Ok(other))) if other < one => right.next(),
            (Some(_), _) => left.next(),
            (None, _) => right.next(),
        }))
    }

    /// Returns the highest count of a hash.
    fn find(&self, hash: u128) -> io::Result<Option<u32>> {
        let pages = self.pages.partition_point(|first| first >> 32 <= hash);
        let Some(first) = pages.checked_sub(1).map(|it| it * PAGE_ENTRIES) else { return Ok(None) };
        let mut page = [[0; ENTRY_BYTES]; PAGE_ENTRIES];
        let page = &mut page[..PAGE_ENTRIES.min(self.entries - first)];
        self.file.read_exact_at(page.as_flattened_mut(), (first * ENTRY_BYTES) as u64)?;
        let end = page.partition_point(|entry| Entry::from_le_bytes(*entry) >> 32 <= hash);
        let last = Entry::from_le_bytes(page[end - 1]);
        Ok((last >> 32 == hash).then_some(last as u32))
    }
}
