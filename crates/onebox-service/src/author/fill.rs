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
    /// True if the module serves again through the deactivation of its successor.
    #[prost(bool, tag = "7")]
    pub is_rollback: bool,
    /// The indexes and the fields that a rollback deletes afterwards, in the tables that stay.
    #[prost(message, repeated, tag = "8")]
    pub leftovers: Vec<FilledTable>,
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
    /// The new fields with their encoding, by number. An empty encoding removes a field.
    #[prost(btree_map = "uint32, bytes", tag = "4")]
    pub fields: BTreeMap<u32, Vec<u8>>,
    /// The numbers of the times in the key of a copy, which no row may lack.
    #[prost(uint32, repeated, tag = "5")]
    pub key_times: Vec<u32>,
    /// True if a function of the next module computes the rows of a copy.
    #[prost(bool, tag = "6")]
    pub is_converted: bool,
}

/// Returns the rows that follow from a stored one. Fails like other code of a service, by unwinding.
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
