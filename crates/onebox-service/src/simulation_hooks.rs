//! The switches with which the simulator changes the behavior of production code: rare but legal
//! conditions, and deliberate bugs. A build without their cargo features has none of them.

pub mod buggify;
pub mod mutant;
