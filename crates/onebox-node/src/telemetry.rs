//! Measures requests for the operators of a node.

pub(crate) mod traces;
