//! The invariants about the log: its entries, terms, members and formats, and its copies on the
//! disks and in the archive.

pub(crate) mod applied_by_a_majority;
pub(crate) mod archive_has_committed_entries;
pub(crate) mod checkpoints_have_their_members;
pub(crate) mod erased_persons_are_gone;
pub(crate) mod erased_tenants_are_gone;
pub(crate) mod events_are_kept;
pub(crate) mod formats_wait_for_activation;
pub(crate) mod functions_switch_in_the_log;
pub(crate) mod one_leader_per_term;
pub(crate) mod replicas_agree;
