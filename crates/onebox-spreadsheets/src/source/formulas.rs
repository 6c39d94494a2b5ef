//! A formula of a sheet, as an entry of a temporary file.

use std::io::{self, BufRead};

pub(crate) struct Formula {
    pub(crate) line: u64,
    pub(crate) column: usize,
    /// The saved result is not the zero or the empty text that libraries write in its place.
    pub(crate) has_result: bool,
}

impl Formula {
    #[cfg(feature = "xlsx")]
    pub(super) fn encode(&self) -> [u8; 8] {
        ((self.line << 32) | ((self.column as u64) << 1) | u64::from(self.has_result)).to_le_bytes()
    }

    /// Returns `None` at the end of the file.
    pub(crate) fn read(input: &mut impl BufRead) -> io::Result<Option<Formula>> {
        if input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut bytes = [0; 8];
        input.read_exact(&mut bytes)?;
        let bits = u64::from_le_bytes(bytes);
        let column = ((bits as u32) >> 1) as usize;
        Ok(Some(Formula { line: bits >> 32, column, has_result: (bits & 1) == 1 }))
    }
}
