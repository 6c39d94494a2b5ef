//! Reads the journals of all unfinished runs of a cluster.

use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::workflows::{
    Journal, JournalCursor, JournalPage, RunOperation, WorkflowCommand,
};
use prost::Message;

use crate::admin::client::{AdminClient, block_on};
use crate::admin::{Address, Operator};
use crate::peers::wire::ReplyMessage;

/// Calls `each` with the unfinished runs of all tenants. The runs of a tenant that moves meanwhile
/// can appear twice.
///
/// # Errors
/// The error of `each`, a tenant is moving, or a partition has no leader.
pub fn unfinished_runs(
    operator: &Operator<'_>,
    each: &mut dyn FnMut(Journal) -> Result<(), String>,
) -> Result<(), String> {
    block_on(async {
        let address = &operator.at;
        let partitions = operator.client().status(address).await?.partitions;
        let mut cursors = vec![JournalCursor::default(); partitions as usize];
        // A moved tenant gets a new id. The second pass finds it in a partition that was complete.
        for partition in (0..partitions).chain(0..partitions) {
            let client = operator.client_of(partition);
            let cursor = &mut cursors[partition as usize];
            loop {
                let JournalPage { journals, next, .. } =
                    read_page(client, address, *cursor).await?;
                journals.into_iter().try_for_each(&mut *each)?;
                if std::mem::replace(cursor, next) == next {
                    break;
                }
            }
        }
        Ok(())
    })
}

async fn read_page(
    client: AdminClient<'_>,
    address: &Address,
    from: JournalCursor,
) -> Result<JournalPage, String> {
    let command = WorkflowCommand::new("", RunOperation::ReadUnfinished(from));
    match client.ask_leader(address, &PartitionCommand::Workflows(command).into()).await? {
        ReplyMessage::Done(done) => JournalPage::decode(&done.response[..])
            .map_err(|error| format!("the leader sent invalid journals: {error}")),
        ReplyMessage::Refused(refusal) => Err(refusal.message),
        other => Err(format!("the leader sent an unexpected reply: {other:?}")),
    }
}
