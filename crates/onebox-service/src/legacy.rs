//! Reads the errors that older releases have stored.

pub mod released_texts;
