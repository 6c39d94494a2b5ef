//! Creates the first short strings of a use side by side, and leaves them to the next reset.
//!
//! A script ignores most texts of the rows that it reads. Allocating and freeing each of them would
//! take longer than finding the row.

use std::cell::Cell;

use rquickjs_sys as js;

use crate::layout;

const BLOCK_BYTES: usize = 16 << 10;
const BLOCKS_MAX: usize = 16;
const STRING_BYTES_MAX: usize = 1 << 10;

/// The default creates no strings, because those of the top level would enlarge the image.
#[derive(Default)]
pub(crate) struct LastingStrings {
    next: Cell<*mut u8>,
    free_bytes: Cell<usize>,
    blocks_left: Cell<usize>,
}

impl LastingStrings {
    /// Forgets the blocks, which the heap has dropped.
    pub(crate) fn begin_use(&self) {
        self.free_bytes.set(0);
        self.blocks_left.set(BLOCKS_MAX);
    }

    /// Returns `None` unless the text is short and ASCII, and there is room.
    ///
    /// # Safety
    /// `allocate` returns null, or a block of the heap with so many bytes.
    #[inline(always)]
    pub(crate) unsafe fn create(
        &self,
        text: &[u8],
        allocate: impl FnOnce(usize) -> *mut u8,
    ) -> Option<js::JSValue> {
        ((1..=STRING_BYTES_MAX).contains(&text.len()) && text.is_ascii()).then_some(())?;
        let bytes = layout::lasting_string_bytes(text.len());
        if self.free_bytes.get() < bytes {
            self.blocks_left.set(self.blocks_left.get().checked_sub(1)?);
            self.next.set(Some(allocate(BLOCK_BYTES)).filter(|it| !it.is_null())?);
            self.free_bytes.set(BLOCK_BYTES);
        }
        self.free_bytes.update(|free| free - bytes);
        let place = self.next.replace(self.next.get().wrapping_add(bytes));
        // SAFETY: The rest of the block has the room, and only a reset frees the block.
        Some(unsafe { layout::write_lasting_string(place, text) })
    }
}
