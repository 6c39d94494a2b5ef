//! The steps of backups and recoveries that need leaders.

use std::time::Duration;

use onebox_admin::{
    AcceptLostCauses, ConfirmWrites, ConfirmedEntry, CountPartitions, Empty, NoteSpareKeyring,
    PartitionNumber, PartitionTotal, SpareKeyring,
};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::erasure::spare_keyring::KeyringSummary;
use onebox_replica::capabilities::quotas::confirmation;
use onebox_replica::capabilities::recovery::RecoveryCommand;

use super::{Execute, Operator, Route};
use crate::admin::client::{AdminClient, complete};
use crate::admin::error::OperationError::{self, Unavailable};
use crate::admin::leader_search::Leader;
use crate::admin::text_values::id;
use crate::peers::wire::{ReplyMessage, RequestBody};

pub(super) const ROUTES: &[Route] = &[
    Route::of(CountPartitions),
    Route::of(ConfirmWrites),
    Route::of(NoteSpareKeyring),
    Route::of(AcceptLostCauses),
];

/// The wait for a confirmation. A leader that has lost its majority sends none.
const CONFIRMATION_TIME_MAX: Duration = Duration::from_secs(3);

impl Execute for CountPartitions {
    fn execute(operator: &Operator<'_>, _: Empty) -> Result<PartitionTotal, OperationError> {
        Ok(PartitionTotal { total: complete(operator.client().count_partitions(&operator.at))? })
    }
}

impl Execute for ConfirmWrites {
    fn execute(
        operator: &Operator<'_>,
        PartitionNumber { partition }: PartitionNumber,
    ) -> Result<ConfirmedEntry, OperationError> {
        let no_leader = || {
            Unavailable(format!(
                "partition {partition} has no leader; wait until `cluster status` shows one"
            ))
        };
        let client = client_of(operator, partition)?;
        let confirm = async {
            let Leader { address, .. } =
                client.leader(&operator.at).await?.ok_or_else(no_leader)?;
            let response =
                client.request(&address, RequestBody::Usage(confirmation())).await?.response;
            match response.reply {
                Some(ReplyMessage::Done(_)) => Ok(ConfirmedEntry { entry: response.at }),
                Some(_) | None => Err(no_leader()),
            }
        };
        complete(async {
            tokio::time::timeout(CONFIRMATION_TIME_MAX, confirm).await.map_err(|_| no_leader())?
        })
    }
}

impl Execute for NoteSpareKeyring {
    fn execute(operator: &Operator<'_>, spare: SpareKeyring) -> Result<Empty, OperationError> {
        let summary = KeyringSummary {
            id: id("keyring", &spare.keyring)?,
            destroyed: spare.destroyed,
            master_key: id("masterKeyHash", &spare.master_key_hash)?,
        };
        command(operator, 0, PartitionCommand::NoteSpareKeyring(summary))
    }
}

impl Execute for AcceptLostCauses {
    fn execute(operator: &Operator<'_>, it: PartitionNumber) -> Result<Empty, OperationError> {
        command(
            operator,
            it.partition,
            PartitionCommand::Recovery(RecoveryCommand::accept_misfits()),
        )
    }
}

fn client_of<'o>(
    operator: &Operator<'o>,
    partition: u32,
) -> Result<AdminClient<'o>, OperationError> {
    if partition > 0 && partition >= complete(operator.client().status(&operator.at))?.partitions {
        return Err(OperationError::rejected(format!("the node knows no partition {partition}")));
    }
    Ok(operator.client_of(partition))
}

fn command(
    operator: &Operator<'_>,
    partition: u32,
    command: PartitionCommand,
) -> Result<Empty, OperationError> {
    let client = client_of(operator, partition)?;
    complete(client.response_of_leader(&operator.at, &command.into())).map(|_| Empty {})
}
