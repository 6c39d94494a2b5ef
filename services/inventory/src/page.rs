//! The page size of GetStock and ListLocations.

const SIZE_DEFAULT: u32 = 50;
const SIZE_MAX: u32 = 1_000;

/// Returns the size of the page, or `None` if the caller wants the whole list.
pub(crate) fn size(page_size: u32, page_token: &str) -> Option<usize> {
    match (page_size, page_token) {
        (0, "") => None,
        (0, _) => Some(SIZE_DEFAULT as usize),
        (size, _) => Some(size.min(SIZE_MAX) as usize),
    }
}
