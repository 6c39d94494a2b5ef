//! Tests of the modes, the text format and the protocol of specs, on the inventory.

mod broken;
mod differences;
mod modes;
mod properties;
mod property_checks;
mod text;
