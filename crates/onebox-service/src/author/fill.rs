//! Describes the changes of tables between two modules of a pushed service, or two Rust builds. The
//! row of a migration stores this description, so that only the leader needs the modules.

use std::collections::BTreeMap;

use prost::Message;

use crate::interfaces::function_runtime::ModuleId;

/// The work that precedes the activation of a module.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Fill {
    /// The hash of that module.
    #[prost(bytes = "vec", tag = "1")]
    pub module: Vec<u8>,
    /// The tables whose rows give new values, entries or rows, ascending by their source.
    #[prost(message, repeated, tag = "2")]
    pub tables: Vec<FilledTable>,
    /// True if the module applies all events to scratch tables, some of which are sources.
    #[prost(bool, tag = "3")]
    pub replays: bool,
    /// The tables that the module lacks. Their rows are deleted after its activation.
    #[prost(uint32, repeated, tag = "4")]
    pub dropped: Vec<u32>,
    /// The newest tenant at the start. All writes of later tenants are followed.
    #[prost(uint64, tag = "5")]
    pub last_tenant: u64,
    /// The limit on the length of a key, at the start.
    #[prost(uint32, tag = "6")]
    pub key_bytes_max: u32,
    /// True if the module serves again through the deactivation of its successor.
    #[prost(bool, tag = "7")]
    pub is_rollback: bool,
    /// The indexes and the fields that a rollback deletes afterwards, in the tables that stay.
    #[prost(message, repeated, tag = "8")]
    pub leftovers: Vec<FilledTable>,
    /// The names of those `dropped` tables whose rows stay for an export, by id.
    #[prost(btree_map = "uint32, string", tag = "9")]
    pub exportable: BTreeMap<u32, String>,
    /// Lets the cluster switch once all partitions are ready. Only partition 0 has it.
    #[prost(message, optional, tag = "10")]
    pub order: Option<SwitchOrder>,
    /// Present for a Rust service. `module` is then the hash of the description of a build.
    #[prost(message, optional, boxed, tag = "11")]
    pub deployment: Option<Box<Deployment>>,
    /// The tables that keep values from a `backfill` or a conversion. No event has these values, so the
    /// replay fails if it reads such a table.
    #[prost(uint32, repeated, tag = "12")]
    pub guarded: Vec<u32>,
}

/// The part of a fill that lets two Rust builds serve, while the nodes restart one at a time.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Deployment {
    /// The layout of the next build.
    #[prost(fixed64, tag = "1")]
    pub next: u64,
    /// The hash of the description of the running build.
    #[prost(bytes = "vec", tag = "2")]
    pub base: Vec<u8>,
    /// Like [`Fill::tables`], from the next build to the running one.
    #[prost(message, repeated, tag = "3")]
    pub back: Vec<FilledTable>,
    /// The tables that only the next build writes.
    #[prost(uint32, repeated, tag = "4")]
    pub added: Vec<u32>,
    /// The log time from which both builds can serve. 0 while the tables fill.
    #[prost(fixed64, tag = "5")]
    pub ready_at: u64,
    /// True once a node with the next build has led the partition.
    #[prost(bool, tag = "6")]
    pub has_next_led: bool,
}

/// The flags of the command that has begun a fill.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SwitchOrder {
    /// Accepts each loss. Like the next field, only a command of release 0.4.0 has set it.
    #[prost(bool, tag = "1")]
    pub accepts_loss: bool,
    /// The switch skips the check of the runs of workflows.
    #[prost(bool, tag = "2")]
    pub may_park_runs: bool,
    /// A tenant or a check has failed. The fill waits for another command.
    #[prost(bool, tag = "3")]
    pub is_stopped: bool,
    /// The replay may read the [guarded](Fill::guarded) tables.
    #[prost(bool, tag = "4")]
    pub trusts_replay: bool,
    /// The names of the losses that the switch may cause. Needs format 7.
    #[prost(string, repeated, tag = "5")]
    pub accepted: Vec<String>,
}

/// A table that no active module has, and whose rows may still exist.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DroppedTable {
    /// The id. The first id of the scratch tables stands for all of them.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The log time of the switch.
    #[prost(fixed64, tag = "2")]
    pub dropped_at: u64,
    /// The log time from which the rows are deleted. 0 for a table that cannot be exported.
    #[prost(fixed64, tag = "3")]
    pub wipe_at: u64,
    /// Empty for a table that cannot be exported.
    #[prost(string, tag = "4")]
    pub name: String,
    /// The hash of the last module that had the table.
    #[prost(bytes = "vec", tag = "5")]
    pub module: Vec<u8>,
}

/// The microseconds for which a dropped table can be exported: seven days.
pub const EXPORTABLE_FOR: u64 = 7 * 24 * 3_600 * 1_000_000;

/// The changes of one table.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FilledTable {
    /// The id in the running module, or that of a scratch table.
    #[prost(uint32, tag = "1")]
    pub source: u32,
    /// The id in the next module. If it differs, the rows are copied.
    #[prost(uint32, tag = "2")]
    pub target: u32,
    /// The number of the target's first new index. A copy begins with 0, the primary key.
    #[prost(uint32, tag = "3")]
    pub first_index: u32,
    /// The new fields with their encoding, by number. An empty encoding removes a field.
    #[prost(btree_map = "uint32, bytes", tag = "4")]
    pub fields: BTreeMap<u32, Vec<u8>>,
    /// The numbers of the times in the key of a copy, which no row may lack.
    #[prost(uint32, repeated, tag = "5")]
    pub key_times: Vec<u32>,
    /// True if a function of the next module computes the rows of a copy.
    #[prost(bool, tag = "6")]
    pub is_converted: bool,
    /// The encoded fields that the present rows of the source have if they lack them, by number. See
    /// [`row_defaults`](crate::row_defaults). Like the next two, it needs format 7.
    #[prost(btree_map = "uint32, bytes", tag = "7")]
    pub defaults: BTreeMap<u32, Vec<u8>>,
    /// True if the next module would misread some values, which no row may have.
    #[prost(bool, tag = "8")]
    pub is_checked: bool,
    /// True if `defaults` is all the work, so that the fill reads no row.
    #[prost(bool, tag = "9")]
    pub skips_rows: bool,
}

/// Returns the rows that follow from a stored one, or only checks it. Fails like other code of a service, by unwinding.
pub type RowConverter = Box<dyn Fn(&FilledTable, &[u8]) -> Vec<Vec<u8>>>;

impl Fill {
    /// Returns the module that needs the fill.
    pub fn module(&self) -> ModuleId {
        ModuleId(self.module[..].try_into().unwrap_or_default())
    }

    /// Returns true if the keys of an index, or the rows for index 0, exist only for the next module.
    pub fn owns(&self, table: u32, index: u32) -> bool {
        self.tables.iter().any(|it| it.has(table, index))
    }

    /// Returns the tables in which the next build of a deployment leaves outdated values, because it drops
    /// them or one of their fields.
    pub fn outdated_tables(&self) -> impl Iterator<Item = u32> {
        let back = self.deployment.iter().filter(|_| !self.is_rollback).flat_map(|it| &it.back);
        let narrower = back.filter(|it| !it.fields.is_empty()).map(|it| it.target);
        self.exportable.keys().copied().chain(narrower)
    }

    /// Returns the tables that follow from the rows of one.
    pub fn tables_from(&self, source: u32) -> impl Iterator<Item = &FilledTable> {
        self.tables.iter().filter(move |table| table.source == source)
    }
}

impl FilledTable {
    /// Returns true for the target's indexes from the first changed one on.
    pub fn has(&self, table: u32, index: u32) -> bool {
        self.target == table && self.first_index <= index
    }

    /// Returns true if the table gets another id.
    pub fn is_copy(&self) -> bool {
        self.source != self.target
    }
}
