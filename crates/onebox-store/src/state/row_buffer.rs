//! Rows in one contiguous buffer. Memtables and blocks of the checkpoint share this encoding.
//!
//! Merging such buffers reads memory in order, and freeing one takes constant time.

/// A key with its value, or with `None` as the tombstone of a removed row.
pub(crate) type Row<'a> = (&'a [u8], Option<&'a [u8]>);

/// Encoded rows that can be read by their number.
#[derive(Debug, Default)]
pub(crate) struct RowBuffer {
    bytes: Vec<u8>,
    starts: Vec<usize>,
}

impl RowBuffer {
    pub(crate) fn push(&mut self, row: Row<'_>) {
        self.starts.push(self.bytes.len());
        encode_row(row, &mut self.bytes);
    }

    /// Returns a copy without spare capacity. An allocator may ignore `shrink_to_fit`.
    pub(crate) fn compacted(&self) -> RowBuffer {
        RowBuffer { bytes: self.bytes.clone(), starts: self.starts.clone() }
    }

    pub(crate) fn len(&self) -> usize {
        self.starts.len()
    }

    pub(crate) fn encoded(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the memory of the rows in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.len() + size_of_val(&self.starts[..])
    }

    pub(crate) fn get(&self, number: usize) -> Option<Row<'_>> {
        self.iter_from(number).next()
    }

    pub(crate) fn iter_from(&self, number: usize) -> impl Iterator<Item = Row<'_>> {
        decode_rows(self.starts.get(number).map_or(&[], |start| &self.bytes[*start..]))
    }

    /// Returns the number of the first row whose key is at least `key`. The rows must be sorted.
    pub(crate) fn seek(&self, key: &[u8]) -> usize {
        self.starts.partition_point(|start| is_less(decode_row(&mut &self.bytes[*start..]).0, key))
    }
}

impl<'a> Extend<Row<'a>> for RowBuffer {
    fn extend<I: IntoIterator<Item = Row<'a>>>(&mut self, rows: I) {
        rows.into_iter().for_each(|row| self.push(row));
    }
}

impl<'a> FromIterator<Row<'a>> for RowBuffer {
    fn from_iter<I: IntoIterator<Item = Row<'a>>>(rows: I) -> RowBuffer {
        let mut buffer = RowBuffer::default();
        buffer.extend(rows);
        buffer
    }
}

/// Loads rows into the processor's cache. In this short loop, the waits for the memory overlap.
pub(crate) fn preload(rows: &[Row<'_>]) {
    let mut sum = 0;
    for (key, value) in rows {
        sum ^= key.first().unwrap_or(&0) ^ value.and_then(<[u8]>::last).unwrap_or(&0);
    }
    std::hint::black_box(sum);
}

/// Returns the first bytes of a key, padded with zeros. A greater key never has a smaller prefix.
#[inline]
pub(crate) fn key_prefix<const N: usize>(key: &[u8]) -> [u8; N] {
    key.first_chunk().copied().unwrap_or_else(|| {
        let mut padded = [0; N];
        padded[..key.len()].copy_from_slice(key);
        padded
    })
}

/// Returns the first 16 bytes of a key as a number. A greater key never has a smaller head.
#[inline(always)]
pub(crate) fn head_of(key: &[u8]) -> u128 {
    match (key.first_chunk(), key.first_chunk().zip(key.last_chunk())) {
        (Some(head), _) => u128::from_be_bytes(*head),
        (None, Some((first, last))) => {
            let [first, last] = [first, last].map(|it| u128::from(u64::from_be_bytes(*it)));
            first << 64 | last << (8 * (16 - key.len()))
        }
        (None, None) => u128::from_be_bytes(key_prefix(key)),
    }
}

/// Returns `left < right`. Most keys need no call of `memcmp`.
#[inline(always)]
pub(crate) fn is_less(left: &[u8], right: &[u8]) -> bool {
    head_of(left).cmp(&head_of(right)).then_with(|| left.cmp(right)).is_lt()
}

/// Compares two keys. Most keys need no call of `memcmp`.
#[inline(always)]
pub(crate) fn are_equal(left: &[u8], right: &[u8]) -> bool {
    fn ends<const N: usize>(key: &[u8]) -> Option<(&[u8; N], &[u8; N])> {
        key.first_chunk().zip(key.last_chunk())
    }
    left.len() == right.len()
        && match left.len() {
            4..=7 => ends::<4>(left) == ends(right),
            8..=16 => ends::<8>(left) == ends(right),
            17..=32 => ends::<16>(left) == ends(right),
            _ => left == right,
        }
}

/// Returns the encoded size of a row with a short key and a short value.
#[inline]
pub(crate) fn row_bytes((key, value): Row<'_>) -> usize {
    2 + key.len() + value.map_or(0, <[u8]>::len)
}

#[inline(always)]
pub(crate) fn encode_row((key, value): Row<'_>, out: &mut Vec<u8>) {
    let value_code = value.map_or(0, |value| value.len() + 1);
    if key.len() | value_code < 0x80 {
        out.extend_from_slice(&[key.len() as u8, value_code as u8]);
    } else {
        encode_number(key.len() as u64, out);
        encode_number(value_code as u64, out);
    }
    out.extend_from_slice(key);
    out.extend_from_slice(value.unwrap_or_default());
}

/// Decodes the first row and advances `bytes`. Bytes from the disk must have passed their checksum.
#[inline(always)]
pub(crate) fn decode_row<'a>(bytes: &mut &'a [u8]) -> Row<'a> {
    let (key_bytes, value_code) = match *bytes {
        [key, value, rest @ ..] if key | value < 0x80 => {
            *bytes = rest;
            (usize::from(*key), usize::from(*value))
        }
        _ => (decode_number(bytes) as usize, decode_number(bytes) as usize),
    };
    let value_bytes = value_code.checked_sub(1);
    let mut take = |count| bytes.split_off(..count).expect("the row is complete");
    (take(key_bytes), value_bytes.map(take))
}

pub(crate) fn decode_rows(bytes: &[u8]) -> impl Iterator<Item = Row<'_>> {
    DecodedRows(bytes)
}

struct DecodedRows<'a>(&'a [u8]);

impl<'a> Iterator for DecodedRows<'a> {
    type Item = Row<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Row<'a>> {
        if self.0.is_empty() { None } else { Some(decode_row(&mut self.0)) }
    }
}

/// Appends a number as LEB128.
#[inline(always)]
pub(crate) fn encode_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline(always)]
pub(crate) fn decode_number(bytes: &mut &[u8]) -> u64 {
    let (mut number, mut shift) = (0, 0);
    loop {
        let byte = *bytes.split_off_first().expect("the number is complete");
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return number;
        }
        shift += 7;
    }
}
