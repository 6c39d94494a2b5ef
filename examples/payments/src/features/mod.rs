//! The methods, one per file.

mod approve_payout;
mod count;
mod payout;
mod remind;
mod set_freeze;
mod tally;
