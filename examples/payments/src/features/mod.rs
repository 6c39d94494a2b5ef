//! The methods, one per file.

mod count;
mod remind;
mod tally;
