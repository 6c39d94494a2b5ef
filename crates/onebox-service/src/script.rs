//! Scripts with which a tenant changes the decisions of a feature.
//!
//! A feature declares a [`Hook`]. A tenant installs a script for it, by a request that records the
//! event [`ScriptInstalled`]. This module stores scripts. The crate `onebox-script` runs them.

use prost::Message;

use crate::storage::keyspace::{PLATFORM_TABLE, pack_onto};
use crate::storage::row_numbers::SCRIPT;
use crate::{Apply, Read, Rows, Schema, Tx};

/// A place in a feature at which a script of the tenant can decide. The type that implements this
/// trait is the message that the script receives. Generated code implements it for messages with the option `(onebox.hook)`.
pub trait Hook: Message + Sized {
    /// The name of the hook.
    const NAME: &'static str;
    /// The full name of this message.
    const INPUT: &'static str;
    /// The full name of the message that the script returns.
    const OUTPUT: &'static str;
    /// The message that the script returns.
    type Output: Message + Default;

    /// Returns the schema that contains both messages.
    fn schema() -> &'static Schema;
}

/// The event that installs the script of a hook, and replaces the previous one.
#[derive(Clone, PartialEq, Message)]
pub struct ScriptInstalled {
    /// The name of the hook.
    #[prost(string, tag = "1")]
    pub hook: String,
    /// The source in Luau. Empty to remove the script.
    #[prost(string, tag = "2")]
    pub source: String,
}

impl Apply for ScriptInstalled {
    fn apply(self, rows: &mut Rows<'_>) {
        let mut fields = Vec::new();
        pack_onto(&self.hook.as_str(), &mut fields);
        if self.source.is_empty() {
            rows.delete_raw(PLATFORM_TABLE, SCRIPT, &fields);
        } else {
            rows.put_raw(PLATFORM_TABLE, SCRIPT, &fields, self.source.as_bytes());
        }
    }
}

/// Returns the script of a hook, if the tenant has one. Records that the request runs it.
pub fn source(tx: &mut Tx<'_>, hook: &str) -> Option<String> {
    let source = tx.get(PLATFORM_TABLE, SCRIPT, &|out| pack_onto(&hook, out))?;
    tx.recorded.has_run_script = true;
    Some(String::from_utf8_lossy(&source).into_owned())
}

/// Adds the steps of a script to the cost of its request.
pub fn count_steps(tx: &mut Tx<'_>, steps: usize) {
    tx.recorded.script_steps += steps as u64;
}

impl ScriptInstalled {
    /// Returns the event that writes this row, if the row is a script.
    pub fn of_row(key: &[u8], value: &[u8]) -> Option<ScriptInstalled> {
        let (_, table, index, hook): (u64, u32, u32, _) = foundationdb_tuple::unpack(key).ok()?;
        let source = String::from_utf8_lossy(value).into_owned();
        ((table, index) == (PLATFORM_TABLE, SCRIPT)).then_some(ScriptInstalled { hook, source })
    }

    /// Returns the event that installs a script for the hook `H`.
    pub fn new<H: Hook>(source: impl Into<String>) -> ScriptInstalled {
        ScriptInstalled { hook: H::NAME.to_owned(), source: source.into() }
    }
}
