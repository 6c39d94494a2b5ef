//! Saves a spare copy of the keyring of a running cluster, and records that copy in the log.

use std::io::Write;
use std::path::Path;

use onebox_admin::{CopyKeyring, NodeName, NoteSpareKeyring, SpareKeyring};
use onebox_node::Keyring;
use onebox_node::admin::client::complete;
use onebox_node::admin::text_values::bytes;
use onebox_node::admin::{OperationError, Operator};
use onebox_replica::capabilities::erasure::spare_keyring::KeyringSummary;

/// The place of a spare copy.
pub enum Destination<'d> {
    /// A directory, in which the file replaces the previous copy.
    Folder(&'d Path),
    /// A stream for the encrypted file.
    Stream(&'d mut dyn Write),
}

/// Copies the keyring of the operator's node.
///
/// # Errors
/// The node has no keyring, the master key does not fit, or the copy cannot be written.
pub fn save(
    operator: &Operator<'_>,
    to: Destination<'_>,
) -> Result<KeyringSummary, OperationError> {
    let Operator { schema, settings, ref at, .. } = *operator;
    let client = operator.client();
    let status = complete(client.status(at))?;
    let holder = at.pinned_to(status.node);
    let copied = complete(client.ask(&holder, CopyKeyring, &NodeName::default()));
    let file =
        bytes("content", &copied.map_err(OperationError::of_read)?.content.unwrap_or_default())?;
    let folder = if let Destination::Folder(folder) = to { Some(folder) } else { None };
    let summary =
        Keyring::save(schema, settings, &file, folder).map_err(OperationError::rejected)?;
    if let Destination::Stream(stream) = to {
        let written = stream.write_all(&file).and_then(|()| stream.flush());
        written.map_err(|error| {
            OperationError::rejected(format!("cannot write the keyring: {error}"))
        })?;
    }
    if !status.is_fenced {
        let spare = SpareKeyring {
            keyring: format!("{:016x}", summary.id),
            destroyed: summary.destroyed,
            master_key_hash: format!("{:016x}", summary.master_key),
        };
        operator.try_call(NoteSpareKeyring, spare).map_err(|error| {
            error.reworded(|why| {
                format!("the copy is saved, but the cluster has not recorded it: {why}")
            })
        })?;
    }
    Ok(summary)
}
