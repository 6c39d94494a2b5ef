//! Reads the requests that changed something from the committed log, through a running node.

use std::collections::BTreeMap;
use std::time::Duration;

use onebox_node::admin::Operator;
use onebox_node::admin::client::block_on;
use onebox_node::admin::observer::ObserverConnection;
use onebox_node::admin::personal_values::{Slot, needs_opening};
use onebox_node::directory::keyring::Keyring;
use onebox_replica::capabilities::repairs::{self, Repair};
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA, RecordKind};
use onebox_replica::peer::RaftEntry;
use onebox_service::personal::Stored;
use onebox_service::{EventId, Schema, TenantId, Time};
use onebox_store::keys::Keys;

/// The interval between two checks for new entries.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The checks without a leader after which following the log fails.
const POLLS_WITHOUT_LEADER_MAX: u32 = 10;

/// A request that changed something, without secrets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoggedRequest {
    /// The log entry.
    pub entry: u64,
    /// The time of the entry.
    pub time: Time,
    /// The tenant whose data the request changed.
    pub tenant: TenantId,
    /// The name of the method.
    pub method: String,
    /// The encoded request.
    pub request: Vec<u8>,
    /// The encoded response.
    pub response: Vec<u8>,
    /// The encoded events.
    pub events: Vec<(EventId, Vec<u8>)>,
}

impl LoggedRequest {
    /// Returns the name, the caller and the reason, if the request is a repair.
    #[must_use]
    pub fn repair(&self) -> Option<Repair> {
        (self.method == repairs::METHOD).then(|| prost::Message::decode(&self.request[..]).ok())?
    }
}

/// The part of the log to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// From this entry to the last one that is committed now.
    From(u64),
    /// From this entry on, without an end. `None` begins with the next new entry.
    Follow(Option<u64>),
}

/// Passes each request of a partition to `take`, in order.
///
/// # Errors
/// The node cannot be reached, or `take` failed.
pub fn read(
    operator: &Operator<'_>,
    partition: u32,
    part: Part,
    take: &mut dyn FnMut(LoggedRequest) -> Result<(), String>,
) -> Result<(), String> {
    let Operator { schema, settings, .. } = *operator;
    let client = operator.client_of(partition);
    let keys = Keyring::open(schema, settings)?.keys(partition);
    block_on(async {
        let (at, status) = &client.holder(&operator.at).await?;
        let mut connection = ObserverConnection::open(schema, settings, at, "log").await?;
        let (mut committed, mut without_leader) = (status.committed, 0);
        let mut has_marks = status.has_personal_fields;
        let mut next = match part {
            Part::From(first) | Part::Follow(Some(first)) => first.max(1),
            // A node that has just started does not know yet that its last entries are committed.
            Part::Follow(None) => status.last.max(committed) + 1,
        };
        loop {
            while next <= committed {
                let chunk = connection.entries(partition, next, committed).await?;
                let missing = chunk.missing.map_or(0, |missing| missing.last);
                let last = chunk.entries.last().map_or(missing, |entry| entry.index);
                if last < next {
                    return Err(format!("the node does not have entry {next}; use another node"));
                }
                let mut requests = Vec::new();
                for entry in &chunk.entries {
                    let decoded = decode(&keys, entry, &mut requests);
                    decoded.map_err(|what| format!("entry {}: {what}", entry.index))?;
                }
                for (tenant, slots) in personal_messages(schema, has_marks, &mut requests) {
                    operator.open_logged(partition, tenant, slots).await?;
                }
                requests.into_iter().try_for_each(&mut *take)?;
                next = last + 1;
            }
            if matches!(part, Part::From(_)) {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let status = client.status(at).await?;
            if status.is_remote {
                return Err(format!(
                    "the replica has moved away before entry {next}; repeat the command"
                ));
            }
            committed = status.committed;
            has_marks = status.has_personal_fields;
            without_leader = if status.leader.is_some() { 0 } else { without_leader + 1 };
            if without_leader > POLLS_WITHOUT_LEADER_MAX {
                return Err(
                    "the node has no leader, and may lack new entries; use another node".into()
                );
            }
        }
    })
}

fn personal_messages<'r>(
    schema: &Schema,
    cluster_has_marks: bool,
    requests: &'r mut [LoggedRequest],
) -> BTreeMap<TenantId, Vec<Slot<'r>>> {
    let mut by_tenant = BTreeMap::<_, Vec<_>>::new();
    for LoggedRequest { tenant, method, request, response, events, .. } in requests {
        let info = schema.methods.iter().find(|info| info.name == method);
        let types = info.map_or(["", ""], |info| [info.request, info.response]).map(Stored::Body);
        let events = events.iter_mut().map(|(id, data)| (Stored::Event(*id), data));
        for slot in events.chain(types.into_iter().zip([request, response])) {
            if needs_opening(cluster_has_marks, &slot) {
                by_tenant.entry(*tenant).or_default().push(slot);
            }
        }
    }
    by_tenant
}

fn decode(keys: &Keys, entry: &RaftEntry, requests: &mut Vec<LoggedRequest>) -> Result<(), String> {
    if entry.kind != u32::from(KIND_DATA) || entry.data.is_empty() {
        return Ok(());
    }
    let data = decrypt_entry(keys, &entry.data)?;
    let decoded = Entry::decode(&data)?;
    for record in decoded.records() {
        let record = record?;
        if record.is_erased()
            || !matches!(
                record.kind,
                RecordKind::Call | RecordKind::Timer | RecordKind::Received | RecordKind::Repair
            )
        {
            continue;
        }
        let private = record.private()?;
        requests.push(LoggedRequest {
            entry: entry.index,
            time: decoded.header.time,
            tenant: record.tenant,
            method: record.method.to_owned(),
            request: private.request.as_stored().to_vec(),
            response: private.response.as_stored().to_vec(),
            events: private
                .events()
                .map(|event| (event.id, event.data.as_stored().to_vec()))
                .collect(),
        });
    }
    Ok(())
}
