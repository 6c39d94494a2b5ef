//! Finds the pages of a large heap that requests write, so that only these are restored.
//!
//! The pages are read-only at first. The handler of the first write notes its page, and makes it
//! writable. It stays so for many requests, which usually write the same pages and cause no signal.
//!
//! # Safety
//!
//! One thread at a time uses the pages, and no system call writes to them. The handler passes all
//! other signals to the handler before it.

use std::ffi::c_void;
use std::ops::Range;
use std::ptr::NonNull;

/// The uses after which the written pages are forgotten. A signal costs as much as 30 copies.
const USES_MAX: u32 = 4_096;
/// The same after a use that has written too many pages to list them.
const OPEN_USES_MAX: u32 = 32;

unsafe extern "C" {
    safe fn onebox_pages_size() -> usize;
    fn onebox_pages_watch(start: usize, bytes: usize) -> Option<NonNull<c_void>>;
    fn onebox_pages_protect(watch: NonNull<c_void>);
    fn onebox_pages_are_open(watch: NonNull<c_void>) -> bool;
    fn onebox_pages_written(watch: NonNull<c_void>, position: usize) -> usize;
    fn onebox_pages_release(watch: NonNull<c_void>) -> bool;
}

pub(crate) struct WrittenPages {
    watch: NonNull<c_void>,
    page_bytes: usize,
    /// The addresses before the first whole page, and after the last one.
    edges: [Range<usize>; 2],
    /// The written pages, with adjacent ones joined, and their number.
    parts: Vec<Range<usize>>,
    listed: usize,
    uses: u32,
}

impl WrittenPages {
    /// Returns `None` if the system cannot watch these addresses.
    ///
    /// # Safety
    /// The caller owns the memory, which is less than 4 GiB, until it drops the result.
    pub(crate) unsafe fn watch(addresses: Range<usize>) -> Option<WrittenPages> {
        let page_bytes = if cfg!(target_os = "linux") { onebox_pages_size() } else { 0 };
        let start = addresses.start.checked_next_multiple_of(page_bytes)?;
        let end = addresses.end - addresses.end % page_bytes;
        // SAFETY: The pages lie within the memory of the caller.
        let watch = unsafe { onebox_pages_watch(start, end.checked_sub(start)?) }?;
        // SAFETY: The watch is valid until it is released.
        unsafe { onebox_pages_protect(watch) };
        Some(WrittenPages {
            watch,
            page_bytes,
            edges: [addresses.start..start, end..addresses.end],
            parts: Vec::new(),
            listed: 0,
            uses: 0,
        })
    }

    /// Calls `restore` with all addresses that may have changed.
    pub(crate) fn restore(&mut self, mut restore: impl FnMut(Range<usize>)) {
        self.edges.clone().into_iter().for_each(&mut restore);
        // SAFETY: The watch is valid until it is released.
        unsafe {
            let is_open = onebox_pages_are_open(self.watch);
            if is_open {
                restore(self.edges[0].end..self.edges[1].start);
            } else {
                if onebox_pages_written(self.watch, self.listed) != 0 {
                    self.list_parts();
                }
                self.parts.iter().cloned().for_each(restore);
            }
            self.uses += 1;
            if self.uses >= if is_open { OPEN_USES_MAX } else { USES_MAX } {
                (self.uses, self.listed) = (0, 0);
                self.parts.clear();
                onebox_pages_protect(self.watch);
            }
        }
    }

    fn list_parts(&mut self) {
        // SAFETY: The watch is valid until it is released.
        let pages = (0..).map(|position| unsafe { onebox_pages_written(self.watch, position) });
        let mut pages = Vec::from_iter(pages.take_while(|page| *page != 0));
        pages.sort_unstable();
        let adjacent = pages.chunk_by(|one, next| one + self.page_bytes == *next);
        self.parts = adjacent.map(|it| it[0]..it[it.len() - 1] + self.page_bytes).collect();
        self.listed = pages.len();
    }
}

impl Drop for WrittenPages {
    fn drop(&mut self) {
        // SAFETY: This is the last use of the watch.
        assert!(unsafe { onebox_pages_release(self.watch) }, "cannot make a heap writable again");
    }
}
