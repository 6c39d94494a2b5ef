//! Tests of the runtime alone: modules in text, and a host without a service.

mod calls;
mod modules;
mod property_checks;
