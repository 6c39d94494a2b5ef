//! An empty library on which the inventory depends. Cargo compiles a library again for each set of
//! features. This package enables the features that any test of the workspace needs, so that
//! `cargo test --workspace` reuses the libraries of the README's first command.
//!
//! `cargo xtask ci` names the features that its manifest lacks.
