//! The code of a module in its rows. A large bundle arrives and leaves in parts, because one large
//! entry or message would delay the heartbeats of its partition.
//!
//! Invariant: the row of the last part exists only together with the rows of all earlier parts.

use prost::Message;

use super::ModuleId;
use super::registry::{FunctionCommand, MODULE_BYTES_MAX, Registry, Verb, key};
use crate::storage::row_numbers::MODULE_CODE;
use crate::{Bytes, Fault, Keyspace, KeyspaceMut};

/// The size of the parts of a bundle that exceeds [`MODULE_BYTES_MAX`].
const PART_BYTES: usize = 256 << 10;

/// A bundle whose last part is missing. The first part of another one replaces it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Upload {
    /// The [`ModuleId`].
    #[prost(bytes = "vec", tag = "1")]
    pub hash: Vec<u8>,
    /// The size of the stored parts.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
}

impl FunctionCommand {
    /// Returns the commands to send, in their order, for this [`Verb::Store`] of a whole module.
    pub fn into_parts(self) -> Vec<FunctionCommand> {
        if self.code.len() > MODULE_BYTES_MAX { self.split(PART_BYTES) } else { vec![self] }
    }

    /// Like [`into_parts`](Self::into_parts), with parts of this size.
    pub fn split(mut self, part_bytes: usize) -> Vec<FunctionCommand> {
        let code = std::mem::take(&mut self.code);
        let command = |(offset, part): (usize, &[u8])| {
            let verb = if offset + part.len() < code.len() { Verb::StorePart } else { Verb::Store };
            let (verb, offset, code) = (verb as i32, offset as u64, part.to_vec());
            FunctionCommand { verb, offset, code, ..self.clone() }
        };
        (0..).step_by(part_bytes).zip(code.chunks(part_bytes)).map(command).collect()
    }

    /// Returns true if the command stores less than a whole module.
    pub fn is_part(&self) -> bool {
        self.verb() == Verb::StorePart || (self.verb() == Verb::Store && self.offset > 0)
    }

    /// Returns the offset after the code of the command.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(self.code.len() as u64)
    }
}

impl Registry {
    /// Returns the size of the stored parts of an unfinished module.
    pub fn uploaded(&self, id: ModuleId) -> u64 {
        self.upload.as_ref().filter(|it| it.hash == id.0).map_or(0, |it| it.bytes)
    }
}

/// Returns the part at this offset, and whether more parts follow it. The part is empty if the
/// module is not stored.
///
/// # Errors
/// The fault of reading a row.
pub fn read(space: &dyn Keyspace, id: ModuleId, offset: u64) -> Result<(Bytes, bool), Fault> {
    let Some(last) = space.get(&last_key(&id.0))? else { return Ok(Default::default()) };
    Ok(space.get(&part_key(&id.0, offset))?.map_or((last, false), |part| (part, true)))
}

/// Writes the bytes of a command that follow the `uploaded` ones.
pub(super) fn write(
    space: &mut dyn KeyspaceMut,
    command: &FunctionCommand,
    uploaded: u64,
) -> Result<(), Fault> {
    let hash = &command.module.hash;
    let key = if command.verb() == Verb::Store { last_key(hash) } else { part_key(hash, uploaded) };
    space.put(&key, &command.code[(uploaded - command.offset) as usize..])
}

pub(super) fn delete(space: &mut dyn KeyspaceMut, hash: &[u8]) -> Result<(), Fault> {
    let mut offset = 0;
    while let Some(part) = space.get(&part_key(hash, offset))? {
        space.delete(&part_key(hash, offset))?;
        offset += part.len() as u64;
    }
    space.delete(&last_key(hash))
}

fn part_key(hash: &[u8], offset: u64) -> Vec<u8> {
    key(MODULE_CODE, &(hash, offset))
}

fn last_key(hash: &[u8]) -> Vec<u8> {
    key(MODULE_CODE, &hash)
}
