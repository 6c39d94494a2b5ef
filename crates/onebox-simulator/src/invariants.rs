//! The invariants that every run checks. Most invariants have a file of their own. They only
//! observe the cluster, and schedule no event. The folders, from the bottom up:
//!
//! 1. `tenants`: a model of each tenant, and the invariants about its history.
//! 2. `rows`: the invariants about the rows of a replica's state.
//! 3. `log`: the invariants about entries, terms, members and disks.
//! 4. `requests`: the invariants about requests and their responses.
//!
//! The `checker` of each `partition` passes the entries of all replicas to these invariants. A
//! machine checks the invariant "promises are kept" by itself, in each turn.

pub(crate) mod checker;
pub(crate) mod log;
pub(crate) mod partition;
pub(crate) mod requests;
pub(crate) mod rows;
pub(crate) mod tenants;
