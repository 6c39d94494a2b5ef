//! Builds a state outside of a replica, from an archive or from the entries of another node. A node
//! does this before it opens an empty replica, and `onebox-copies` does it for each copy.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

pub mod archived_state;
pub mod follower;
pub mod staging;
