//! Tests on an in-memory keyspace: tables and indexes, budgets, ids and random numbers, and panics
//! and refusals of the service's code.

mod absent;
mod amounts;
mod calendars;
mod conversion;
mod failures;
mod fixture;
mod identifiers;
mod ids_and_random;
mod limits;
mod messages;
mod pages;
mod person_keys;
mod properties;
mod property_checks;
mod steps;
mod structs;
mod tables;
mod timers;
mod token_map;
mod updates;
mod workflows;
