//! The service of the fixtures of e124071.

mod books;
mod fines;
mod loans;
mod members;
mod wall;

onebox::schema!("library.v1");
