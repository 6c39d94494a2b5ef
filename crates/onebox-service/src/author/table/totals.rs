//! Counts and sums the rows of a scan, without decoding them.

use std::ops::ControlFlow;

use super::{Cursor, Row, Scan, missing_row};
use crate::Read;
use crate::author::tx::ScanPage;
use crate::values::encoding::{Value, fields};

/// The encoding of a number in a row.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberEncoding {
    Unsigned,
    Signed32,
    Signed64,
    Zigzag,
    Float,
    Double,
}

/// The sum of a field. Only the part for the field's type differs from 0.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Total {
    pub integer: i128,
    pub real: f64,
}

impl Total {
    /// Returns the sum in the type of its field.
    ///
    /// # Panics
    /// If the sum exceeds that type.
    pub fn exact<T: TryFrom<i128>>(self) -> T {
        let sum = self.integer;
        sum.try_into().unwrap_or_else(|_| panic!("the sum of a scan is {sum}, beyond 64 bits"))
    }

    fn add(&mut self, row: &[u8], number: u32, encoding: NumberEncoding) {
        let field = fields(row).filter(|field| field.0 == number).last();
        let Some((_, Value::Number(bits))) = field else { return };
        match encoding {
            NumberEncoding::Unsigned => self.integer += i128::from(bits),
            NumberEncoding::Signed32 => self.integer += i128::from(bits as i32),
            NumberEncoding::Signed64 => self.integer += i128::from(bits as i64),
            NumberEncoding::Zigzag => self.integer += i128::from(bits >> 1) ^ -i128::from(bits & 1),
            NumberEncoding::Float => self.real += f64::from(f32::from_bits(bits as u32)),
            NumberEncoding::Double => self.real += f64::from_bits(bits),
        }
    }
}

impl<R: Row> Scan<'_, R> {
    /// Adds up a field of the remaining rows. Generated code has a method for each field.
    #[doc(hidden)]
    pub fn total_of(self, number: u32, encoding: NumberEncoding) -> Total {
        self.cursor.sum(self.read, number, encoding)
    }
}

impl Cursor {
    /// Returns the number of the remaining rows.
    pub(crate) fn count(self, read: &dyn Read) -> usize {
        let mut count = 0;
        self.skim(read, |_| count += 1);
        count
    }

    pub(crate) fn sum(self, read: &dyn Read, number: u32, encoding: NumberEncoding) -> Total {
        let mut total = Total::default();
        self.skim(read, |value| {
            if self.index == 0 {
                return total.add(value, number, encoding);
            }
            let mut is_found = false;
            read.with_value((self.table, 0), &|out| out.extend_from_slice(value), &mut |row| {
                total.add(row, number, encoding);
                is_found = true;
            });
            if !is_found {
                missing_row(self.table);
            }
        });
        total
    }

    /// Passes each remaining row or index entry to `each`. Personal values may be sealed.
    fn skim(&self, read: &dyn Read, mut each: impl FnMut(&[u8])) {
        read.read_ahead(ScanPage::Counted, &mut || {
            self.page.iter().for_each(|value| each(value));
            if !self.is_last_page {
                self.scan(read, &mut |_, value| {
                    each(value);
                    ControlFlow::Continue(())
                });
            }
        });
    }
}
