//! The memory of one machine: a region with blocks, and an image to which it can return.
//!
//! QuickJS divides blocks of 4 KiB among small objects itself, so this allocator is simple. Each
//! size class has a list of free blocks, and blocks are never joined.
//!
//! Invariant: the blocks tile `..top`, and each begins with its [`Header`]. This file must not call
//! QuickJS, so that Miri can run its tests.

use std::alloc::{GlobalAlloc, Layout, System, handle_alloc_error};
use std::ops::Range;
use std::ptr;

use crate::written_pages::WrittenPages;

/// The address space of a machine. The system provides a page at its first use.
const REGION_BYTES: usize = 256 << 20;
const PAGE_BYTES: usize = 4_096;
/// A smaller image is copied as a whole.
const WATCHED_BYTES_MIN: usize = 256 << 10;
const HEADER_BYTES: usize = size_of::<Header>();
/// Four size classes for each power of two.
const CLASSES: usize = 4 * (REGION_BYTES.ilog2() as usize + 1);
const NONE: u32 = u32::MAX;
const LAYOUT: Layout = match Layout::from_size_align(REGION_BYTES, HEADER_BYTES) {
    Ok(layout) => layout,
    Err(_) => panic!("the alignment is a power of two"),
};

#[derive(Clone, Copy)]
#[repr(C, align(16))]
struct Header {
    /// Without the header.
    capacity: u32,
    next_free: u32,
    is_free: bool,
}

pub(crate) struct Heap {
    region: *mut u8,
    top: usize,
    /// No block may end above this offset.
    end: usize,
    free: [u32; CLASSES],
    /// The used parts of the region at [`Heap::save`], and their bytes.
    saved: Vec<Range<usize>>,
    image: Vec<u8>,
    saved_top: usize,
    written: Option<WrittenPages>,
}

impl Heap {
    pub(crate) fn new() -> Heap {
        // SAFETY: The layout is not empty.
        let region = unsafe { System.alloc(LAYOUT) };
        if region.is_null() {
            handle_alloc_error(LAYOUT);
        }
        let (saved, image) = (Vec::new(), Vec::new());
        Heap {
            region,
            top: 0,
            end: REGION_BYTES,
            free: [NONE; CLASSES],
            saved,
            image,
            saved_top: 0,
            written: None,
        }
    }

    /// Limits [`Heap::grown_bytes`].
    pub(crate) fn limit(&mut self, bytes: usize) {
        self.end = self.saved_top.saturating_add(bytes).min(REGION_BYTES);
    }

    /// Returns the growth since the image.
    pub(crate) fn grown_bytes(&self) -> usize {
        self.top - self.saved_top
    }

    pub(crate) fn image_bytes(&self) -> usize {
        self.saved.iter().map(Range::len).sum()
    }

    /// Returns null at the limit.
    pub(crate) fn allocate(&mut self, bytes: usize) -> *mut u8 {
        if bytes >= REGION_BYTES {
            return ptr::null_mut();
        }
        let (class, capacity) = class_of(bytes);
        let offset = match self.free[class] {
            NONE if self.top + HEADER_BYTES + capacity > self.end => return ptr::null_mut(),
            NONE => {
                let offset = self.top;
                self.top += HEADER_BYTES + capacity;
                offset
            }
            offset => {
                // SAFETY: A list contains only the offsets of blocks.
                self.free[class] = unsafe { (*self.header(offset as usize)).next_free };
                offset as usize
            }
        };
        let header = Header { capacity: capacity as u32, next_free: NONE, is_free: false };
        // SAFETY: The block is inside the region, and all offsets are multiples of 16.
        unsafe { self.header(offset).write(header) };
        self.region.wrapping_add(offset + HEADER_BYTES)
    }

    /// # Safety
    /// `block` is an allocated block of this heap.
    pub(crate) unsafe fn free(&mut self, block: *mut u8) {
        let offset = block.addr() - self.region.addr() - HEADER_BYTES;
        // SAFETY: A header precedes the block.
        let header = unsafe { &mut *self.header(offset) };
        let (class, _) = class_of(header.capacity as usize);
        (header.next_free, header.is_free) = (self.free[class], true);
        self.free[class] = offset as u32;
    }

    /// # Safety
    /// `block` is an allocated block of a heap.
    pub(crate) unsafe fn capacity(block: *const u8) -> usize {
        // SAFETY: A header precedes the block.
        unsafe { (*block.sub(HEADER_BYTES).cast::<Header>()).capacity as usize }
    }

    /// Makes the allocated blocks the image. The free blocks between them are never used again.
    pub(crate) fn save(&mut self) {
        self.saved.clear();
        self.written = None;
        let mut offset = 0;
        while offset < self.top {
            // SAFETY: The blocks tile the region up to `top`.
            let header = unsafe { *self.header(offset) };
            let end = offset + HEADER_BYTES + header.capacity as usize;
            match self.saved.last_mut() {
                _ if header.is_free => {}
                Some(last) if last.end == offset => last.end = end,
                Some(_) | None => self.saved.push(offset..end),
            }
            offset = end;
        }
        // Blocks have uninitialized bytes, so the image uses only the capacity of the vector.
        self.image = Vec::with_capacity(self.top + PAGE_BYTES);
        let image = self.image_start();
        // SAFETY: Both allocations have at least `top` bytes.
        unsafe { self.region.copy_to_nonoverlapping(image, self.top) };
        (self.saved_top, self.free) = (self.top, [NONE; CLASSES]);
        if self.image_bytes() >= WATCHED_BYTES_MIN {
            let start = self.region.addr();
            // SAFETY: The region outlives the watch.
            self.written = unsafe { WrittenPages::watch(start..start + self.top) };
        }
    }

    /// Returns to the image. All later blocks become invalid.
    pub(crate) fn restore(&mut self) {
        let image = self.image_start();
        let region = self.region;
        // SAFETY: `save` has copied the same part.
        let copy = |part: Range<usize>| unsafe {
            region.add(part.start).copy_from_nonoverlapping(image.add(part.start), part.len())
        };
        match &mut self.written {
            Some(written) => {
                written.restore(|it| copy(it.start - region.addr()..it.end - region.addr()))
            }
            None => self.saved.iter().cloned().for_each(copy),
        }
        (self.top, self.free) = (self.saved_top, [NONE; CLASSES]);
    }

    /// The image has the region's offset in a page. With some other offsets, AMD processors copy
    /// fourteen times slower.
    fn image_start(&mut self) -> *mut u8 {
        let start = self.image.as_mut_ptr();
        start.wrapping_add(self.region.addr().wrapping_sub(start.addr()) % PAGE_BYTES)
    }

    fn header(&self, offset: usize) -> *mut Header {
        self.region.wrapping_add(offset).cast()
    }
}

impl Drop for Heap {
    fn drop(&mut self) {
        self.written = None;

        // SAFETY: `new` has allocated the region with this layout.
        unsafe { System.dealloc(self.region, LAYOUT) };
    }
}

/// Returns the class of a size, and the capacity of its blocks.
fn class_of(bytes: usize) -> (usize, usize) {
    let bytes = bytes.max(64);
    let capacity = bytes.next_multiple_of(1 << (bytes.ilog2() - 2));
    let power = capacity.ilog2() as usize;
    (4 * power + ((capacity >> (power - 2)) & 3), capacity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_has_one_capacity() {
        for bytes in (0..5_000).chain([REGION_BYTES - 1]) {
            let (class, capacity) = class_of(bytes);
            assert!(capacity >= bytes && capacity % HEADER_BYTES == 0 && class < CLASSES);
            assert_eq!(class_of(capacity), (class, capacity));
            assert_eq!(class_of(capacity + 1).0, class + 1);
        }
    }

    #[test]
    fn a_restored_heap_has_its_blocks_and_its_room_again() {
        let mut heap = Heap::new();
        let [first, gap, last] = [100, 4_000, 100].map(|bytes| heap.allocate(bytes));
        // SAFETY: The test uses only allocated blocks.
        unsafe {
            (*first, *last) = (1, 2);
            heap.free(gap);
            heap.save();
            assert_eq!(heap.image_bytes(), 2 * (112 + HEADER_BYTES));
            heap.limit(5_000);
            for _ in 0..2 {
                heap.free(last);
                assert_eq!(heap.allocate(100), last);
                (*first, *last) = (7, 7);
                assert!(!heap.allocate(4_000).is_null());
                assert!(heap.allocate(4_000).is_null());
                heap.restore();
                assert_eq!((*first, *last, Heap::capacity(last)), (1, 2, 112));
            }
        }
    }

    #[test]
    #[cfg(all(target_os = "linux", not(miri)))]
    fn a_large_heap_restores_each_written_page_and_no_other() {
        const BYTES: usize = 4 << 20;
        let mut heap = Heap::new();
        let block = heap.allocate(BYTES);
        // SAFETY: The test stays within the block.
        unsafe {
            block.write_bytes(1, BYTES);
            heap.save();
            for round in 0..100 {
                // The third round writes too many pages for the list.
                let step = if round == 2 { 1_000 } else { BYTES / 4 };
                let offsets = || (round..BYTES).step_by(step).chain([BYTES - 1]);
                offsets().for_each(|at| block.add(at).write_volatile(7));
                heap.restore();
                assert!(offsets().all(|at| *block.add(at) == 1), "round {round}");
            }
        }
        let mut parts = Vec::new();
        heap.written.as_mut().unwrap().restore(|part| parts.push(part.len()));
        let is_small = parts.iter().sum::<usize>() < BYTES / 8;
        // With larger pages, the list holds all pages of the third round.
        assert!(
            is_small || parts.contains(&(16 << 10)) || parts.contains(&(64 << 10)),
            "{parts:?}"
        );
    }
}
