//! One partition of the service as a state machine: inputs change a [`Replica`], and
//! [`take_turn`](turn::take_turn) performs the effects in the only correct order.
//!
//! This crate uses no clock, thread, socket, file or async runtime. Time and randomness arrive with
//! the inputs, the disk is a trait, and the host runs each long [`Job`](effect::Job) on another
//! thread. FORMAT.md describes the layouts of log entries and messages.
//!
//! Reading order: [`input`], [`effect`], [`turn`], [`replica`], then the components of a replica.

mod ack_policy;
mod activity;
mod admission;
pub mod api_keys;
pub mod archive;
mod background_jobs;
pub mod backup;
pub mod census;
mod clock;
mod clock_skew;
mod confirmation;
mod consensus;
pub mod consistent_cut;
pub mod delivery;
pub mod dialer;
mod disk_space;
pub mod dispatcher;
mod divergence;
mod durability;
pub mod effect;
pub mod encryption;
mod entries_transfer;
pub mod entry;
pub mod erasure;
pub mod event_search;
mod execution_observer;
mod executor;
pub mod fair_queue;
pub mod formation;
mod history_transfer;
mod index_fill;
pub mod input;
mod leader;
mod leadership_transfer;
pub mod legacy;
pub mod limits;
mod lost_checkpoint;
pub mod membership;
pub mod migration;
pub mod mirror;
pub mod peer;
mod peers;
pub mod prefetch;
pub mod quotas;
pub mod reader_queue;
mod reads;
mod reexecution;
pub mod refusal_message;
pub mod replay;
pub mod replica;
pub mod request_ids;
mod requests;
pub mod restore;
mod row_hashes;
mod rows;
pub mod samples;
mod slow_requests;
mod snapshot_transfer;
mod state_comparison;
pub mod survivor;
mod sync_stall;
pub mod tenant_move;
mod tenant_removal;
mod tenant_rows;
pub mod timeline;
pub mod timer_commands;
pub mod turn;
mod versions;
pub mod watchdog;

pub use ack_policy::AckPolicy;
pub use consensus::PersistBatch;
pub use durability::Durability;
pub use effect::{AppliedEntry, Job, JobDone, Notice, Query, StopReason};
pub use execution_observer::ExecutionObserver;
pub use executor::{ExecutionOutcome, Executor, FiredTimer};
pub use input::{Clock, Consistency, Input, Read, Token};
pub use limits::Limits;
pub use membership::{Membership, MembershipChange, PeerId};
pub use peer::PeerMessage;
pub use reexecution::{LEADER_DECIDES_WRONGLY, WRONG_RESPONSE_SUFFIX};
pub use replica::{Bootstrap, Readiness, Replica, ReplicaConfig, Status};
pub use requests::{absent_tenant, tenant};
pub use slow_requests::SlowRequest;
pub use tenant_removal::is_removed;
pub use timeline::{EndedTimeline, EndedTimelines, TimelineId};
