//! Canvases: sparse address spaces of 2^64 bytes, for data structures that do not fit into rows.
//!
//! A canvas is a table whose rows are pages, so replicas, digests, undo and backups treat it like
//! any other table. Each change is an event of onebox. A row omits the zeros at the end of its
//! page, and a page of zeros has no row.

mod regions;

use std::ops::{ControlFlow, Range, RangeInclusive};

use prost::Message;
use prost::encoding::{decode_key, decode_varint};

use self::regions::Regions;
pub use self::regions::{Protection, REGIONS_MAX};
use crate::author::tx::Access;
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, pack_onto};
use crate::values::budget::Resource;
use crate::{Apply, Code, Event, EventId, Outcome, Read, Reader, Refusal, Rows, Tx};

/// The size of a page in bytes.
pub const PAGE_BYTES: usize = 4096;
/// The number of pages. The row with this page number contains the protected regions.
pub(crate) const PAGES: u64 = 1 << 52;

/// A table with the option `canvas`. Generated code implements this trait.
///
/// A canvas does not implement [`Row`](crate::Row), because [`Rows::put`] would ignore the
/// protection of a page.
pub trait Canvas {
    /// The id of the table.
    const TABLE: u32;
    /// The name of the table, for error messages.
    const NAME: &'static str;
}

/// Read access to a canvas.
pub struct CanvasReader<'a> {
    pub(crate) read: &'a dyn Read,
    pub(crate) access: &'a Access,
    pub(crate) id: u32,
}

/// Write access to a canvas. Later reads of the same request see the changes.
pub struct CanvasWriter<'a, 't> {
    pub(crate) tx: &'a mut Tx<'t>,
    pub(crate) id: u32,
    pub(crate) name: &'static str,
}

impl Reader<'_> {
    /// Returns read access to a canvas: `reader.canvas::<Queue>().read(0, &mut bytes)`.
    pub fn canvas<C: Canvas>(&self) -> CanvasReader<'_> {
        CanvasReader { read: self, access: self.access(), id: C::TABLE }
    }
}

impl<'t> Tx<'t> {
    /// Returns read access to a canvas.
    pub fn canvas<C: Canvas>(&self) -> CanvasReader<'_> {
        CanvasReader { read: self, access: self.access(), id: C::TABLE }
    }

    /// Returns write access to a canvas: `tx.canvas_mut::<Queue>().write(0, &bytes)?`.
    pub fn canvas_mut<C: Canvas>(&mut self) -> CanvasWriter<'_, 't> {
        CanvasWriter { tx: self, id: C::TABLE, name: C::NAME }
    }
}

impl CanvasReader<'_> {
    /// Fills `bytes` from the address on. Bytes that were never written are 0.
    ///
    /// # Errors
    /// OUT_OF_RANGE if the bytes end after the last address.
    pub fn read(&self, address: u64, bytes: &mut [u8]) -> Outcome<()> {
        last_address(address, bytes.len())?;
        bytes.fill(0);
        for Piece { page, offset, bytes: range } in pieces(address, bytes.len()) {
            let row = self.row(page);
            let stored = split_row(&row).1.get(offset..).unwrap_or_default();
            let length = stored.len().min(range.len());
            bytes[range][..length].copy_from_slice(&stored[..length]);
        }
        Ok(())
    }

    /// Returns the number of the first page from `page` on that has a byte other than 0.
    pub fn next_page(&self, page: u64) -> Option<u64> {
        let mut first = None;
        self.scan(page..PAGES, |page| {
            first = Some(page);
            ControlFlow::Break(())
        });
        first
    }

    fn row(&self, page: u64) -> crate::Bytes {
        self.access.charge(Resource::Pages, usize::from(page < PAGES));
        self.read.get(self.id, 0, &|out| pack_onto(&page, out)).unwrap_or_default()
    }

    fn regions(&self) -> Regions {
        Regions::decode(split_row(&self.row(PAGES)).1).expect("the regions of a canvas are valid")
    }

    fn scan(&self, pages: Range<u64>, mut each: impl FnMut(u64) -> ControlFlow<()>) {
        let key = |page: u64| keyspace::key(self.read.tenant(), self.id, 0, &page);
        self.read.scan(&key(pages.start.min(pages.end)), &key(pages.end), &mut |_, row| {
            self.access.charge(Resource::Pages, 1);
            each(split_row(row).0)
        });
    }
}

impl CanvasWriter<'_, '_> {
    /// Writes bytes from the address on.
    ///
    /// # Errors
    /// FAILED_PRECONDITION if a byte is read-only or sealed. OUT_OF_RANGE if the bytes end after
    /// the last address.
    pub fn write(&mut self, address: u64, bytes: &[u8]) -> Outcome<()> {
        let Some(last) = last_address(address, bytes.len())? else { return Ok(()) };
        self.regions().require_writable(self.name, address..=last)?;
        self.tx.record(CanvasWritten { canvas: self.id, address, data: bytes.to_vec() });
        Ok(())
    }

    /// Sets bytes to 0, and deletes their pages. Only stored pages count towards the limits of the
    /// request, so the range can be huge.
    ///
    /// # Errors
    /// FAILED_PRECONDITION if a byte is read-only or sealed.
    pub fn wipe(&mut self, range: RangeInclusive<u64>) -> Outcome<()> {
        let (first, last) = (*range.start(), *range.end());
        if !range.is_empty() {
            self.regions().require_writable(self.name, range)?;
            self.tx.record(CanvasWiped { canvas: self.id, first, last });
        }
        Ok(())
    }

    /// Sets the protection of bytes.
    ///
    /// # Errors
    /// FAILED_PRECONDITION if a sealed byte would lose its seal. RESOURCE_EXHAUSTED if the canvas
    /// would have more than [`REGIONS_MAX`] protected regions.
    pub fn protect(&mut self, range: RangeInclusive<u64>, protection: Protection) -> Outcome<()> {
        let (canvas, first, last) = (self.id, *range.start(), *range.end());
        if !range.is_empty() {
            self.regions().check_change(self.name, range, protection)?;
            self.tx.record(CanvasProtected { canvas, first, last, protection: protection as i32 });
        }
        Ok(())
    }

    fn regions(&self) -> Regions {
        CanvasReader { read: self.tx, access: self.tx.access(), id: self.id }.regions()
    }
}

/// The event of [`CanvasWriter::write`].
#[derive(Clone, PartialEq, Message)]
pub struct CanvasWritten {
    /// The id of the canvas.
    #[prost(uint32, tag = "1")]
    pub canvas: u32,
    /// The address of the first byte.
    #[prost(uint64, tag = "2")]
    pub address: u64,
    /// The new bytes.
    #[prost(bytes = "vec", tag = "3")]
    pub data: Vec<u8>,
}

/// The event of [`CanvasWriter::wipe`].
#[derive(Clone, PartialEq, Message)]
pub struct CanvasWiped {
    /// The id of the canvas.
    #[prost(uint32, tag = "1")]
    pub canvas: u32,
    /// The address of the first byte.
    #[prost(uint64, tag = "2")]
    pub first: u64,
    /// The address of the last byte.
    #[prost(uint64, tag = "3")]
    pub last: u64,
}

/// The event of [`CanvasWriter::protect`].
#[derive(Clone, PartialEq, Message)]
pub struct CanvasProtected {
    /// The id of the canvas.
    #[prost(uint32, tag = "1")]
    pub canvas: u32,
    /// The address of the first byte.
    #[prost(uint64, tag = "2")]
    pub first: u64,
    /// The address of the last byte.
    #[prost(uint64, tag = "3")]
    pub last: u64,
    /// The new protection.
    #[prost(enumeration = "Protection", tag = "4")]
    pub protection: i32,
}

impl CanvasWritten {
    /// Returns the event that writes bytes to the canvas `C`, for specs.
    pub fn new<C: Canvas>(address: u64, data: impl Into<Vec<u8>>) -> CanvasWritten {
        CanvasWritten { canvas: C::TABLE, address, data: data.into() }
    }
}

impl CanvasProtected {
    /// Returns the event that protects bytes of the canvas `C`, for specs.
    pub fn new<C: Canvas>(range: RangeInclusive<u64>, protection: Protection) -> CanvasProtected {
        let (first, last) = range.into_inner();
        CanvasProtected { canvas: C::TABLE, first, last, protection: protection as i32 }
    }
}

/// Returns true if an event changes a canvas.
pub fn is_event(id: EventId) -> bool {
    [CanvasWritten::ID, CanvasWiped::ID, CanvasProtected::ID].contains(&id)
}

impl Apply for CanvasWritten {
    fn apply(self, rows: &mut Rows<'_>) {
        for Piece { page, offset, bytes } in pieces(self.address, self.data.len()) {
            let end = offset + bytes.len();
            change_page(rows, self.canvas, page, offset..end, Some(&self.data[bytes]));
            if mutant("canvas write ends with its first page") {
                break;
            }
        }
    }
}

impl Apply for CanvasWiped {
    fn apply(self, rows: &mut Rows<'_>) {
        let CanvasWiped { canvas, first, last } = self;
        let ((first_page, start), (last_page, end)) = (locate(first), locate(last));
        let mut pages = Vec::new();
        reader(rows, canvas).scan(first_page..last_page + 1, |page| {
            pages.push(page);
            ControlFlow::Continue(())
        });
        for page in pages {
            let start = if page == first_page { start } else { 0 };
            let end = if page == last_page { end + 1 } else { PAGE_BYTES };
            change_page(rows, canvas, page, start..end, None);
        }
    }
}

impl Apply for CanvasProtected {
    fn apply(self, rows: &mut Rows<'_>) {
        let regions = reader(rows, self.canvas).regions();
        let regions = regions.with(self.first..=self.last, self.protection());
        store(rows, self.canvas, Page { page: PAGES, data: regions.encode_to_vec() });
    }
}

/// A row of a canvas.
#[derive(Clone, PartialEq, Message)]
struct Page {
    #[prost(uint64, tag = "1")]
    page: u64,
    #[prost(bytes = "vec", tag = "2")]
    data: Vec<u8>,
}

/// Returns the fields of an encoded [`Page`], without a copy of its data.
fn split_row(mut row: &[u8]) -> (u64, &[u8]) {
    let mut page = 0;
    while let (Ok((field, _)), Ok(number)) = (decode_key(&mut row), decode_varint(&mut row)) {
        match field {
            1 => page = number,
            _ => break,
        }
    }
    (page, row)
}

fn reader<'a>(rows: &'a Rows<'_>, id: u32) -> CanvasReader<'a> {
    CanvasReader { read: rows, access: rows.access(), id }
}

/// Replaces a range of a page by new bytes, or by zeros.
fn change_page(
    rows: &mut Rows<'_>,
    canvas: u32,
    page: u64,
    range: Range<usize>,
    new: Option<&[u8]>,
) {
    let mut data = Vec::with_capacity(PAGE_BYTES);
    // The read of the old bytes is part of the write, so it does not count as a page.
    if range.len() < PAGE_BYTES
        && let Some(row) = rows.get(canvas, 0, &|out| pack_onto(&page, out))
    {
        data.extend_from_slice(split_row(&row).1);
    }
    data.resize(data.len().max(range.end), 0);
    match new {
        Some(bytes) => data[range].copy_from_slice(bytes),
        None => data[range].fill(0),
    }
    data.truncate(data.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
    // A wipe has counted the page in its scan.
    rows.access().charge(Resource::Pages, usize::from(new.is_some()));
    store(rows, canvas, Page { page, data });
}

fn store(rows: &mut Rows<'_>, canvas: u32, page: Page) {
    let mut key = Vec::with_capacity(9);
    pack_onto(&page.page, &mut key);
    match page.data.is_empty() {
        true => rows.delete_raw(canvas, 0, &key),
        false => rows.put_raw(canvas, 0, &key, &page.encode_to_vec()),
    }
}

/// The part of a byte string that lies in one page.
struct Piece {
    page: u64,
    /// The position of the first byte in the page.
    offset: usize,
    /// The position of the bytes in the string.
    bytes: Range<usize>,
}

fn pieces(address: u64, length: usize) -> impl Iterator<Item = Piece> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let (page, offset) = (done < length).then(|| locate(address + done as u64))?;
        let bytes = done..length.min(done + PAGE_BYTES - offset);
        done = bytes.end;
        Some(Piece { page, offset, bytes })
    })
}

/// Returns the page of an address, and the position in this page.
fn locate(address: u64) -> (u64, usize) {
    (address / PAGE_BYTES as u64, (address % PAGE_BYTES as u64) as usize)
}

/// Returns the address of the last byte, or `None` if there are no bytes.
fn last_address(address: u64, length: usize) -> Outcome<Option<u64>> {
    let Some(distance) = length.checked_sub(1) else { return Ok(None) };
    address.checked_add(distance as u64).map(Some).ok_or_else(|| {
        let message = format!("{length} bytes at {address:#x} end after the end of the canvas");
        Refusal::platform(Code::OutOfRange, message)
    })
}
