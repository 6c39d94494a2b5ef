//! The first format of `schema.lock`, which earlier releases of onebox wrote.
//! `onebox schema accept` also begins a draft in this format, because every release reads it.
//! The defaults of edition 2026 are here, too.

pub(crate) mod absent_times;
pub(crate) mod first_format;
pub(crate) mod full_lock;
