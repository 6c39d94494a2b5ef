//! Describes the changes of tables between two modules of a pushed service. The row of a migration
//! stores this description, so that only the leader needs the modules.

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
}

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
    /// The new fields with their encoding, by number.
    #[prost(btree_map = "uint32, bytes", tag = "4")]
    pub fields: BTreeMap<u32, Vec<u8>>,
    /// The numbers of the times in the key of a copy, which no row may lack.
    #[prost(uint32, repeated, tag = "5")]
    pub key_times: Vec<u32>,
}

impl Fill {
    /// Returns the module that needs the fill.
    pub fn module(&self) -> ModuleId {
        ModuleId(self.module[..].try_into().unwrap_or_default())
    }

    /// Returns true if the keys of an index, or the rows for index 0, exist only for the next module.
    pub fn owns(&self, table: u32, index: u32) -> bool {
        self.tables.iter().any(|it| it.target == table && it.first_index <= index)
    }
}

impl FilledTable {
    /// Returns true if the table gets another id.
    pub fn is_copy(&self) -> bool {
        self.source != self.target
    }
}
