//! Reads the messages of the service that a partition stores, in bounded pages, for the check of a push.
//!
//! Invariant: each kind of row that [declares](Push) such messages has its reader here.

use std::ops::ControlFlow;

use onebox_service::journal::{Entry, EntryKind, Run, RunState};
use onebox_service::keyspace::{self, end_of_prefix};
use onebox_service::message::{MessageSent, Receipt};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::personal::{Opener, PersonalFields, Stored};
use onebox_service::pushed::{StoredAs, StoredMessage};
use onebox_service::row_treatment::Push;
use onebox_service::timer::{AnyRequest, Timer};
use onebox_service::workflow::Wake;
use onebox_service::{Bytes, Fault, FaultKind, Keyspace, Sealed, TenantId, row_numbers};
use prost::Message;

use super::reads::{EXAMINED_BYTES_MAX, EXAMINED_MAX, is_resident};
use crate::capabilities::seam::CommandError;
use crate::log::rows::{self, IdempotencyRow};

use crate::tenants::directory;

/// Selects kinds of rows, and has a position among them.
#[derive(Clone, PartialEq, Message)]
pub struct StoredCursor {
    /// The [numbers](row_numbers) of the platform's rows.
    #[prost(uint32, repeated, tag = "1")]
    pub kinds: Vec<u32>,
    /// The ids of tables.
    #[prost(uint32, repeated, tag = "2")]
    pub tables: Vec<u32>,
    /// The key at which the page begins. Empty for the first page.
    #[prost(bytes = "vec", tag = "3")]
    pub from: Vec<u8>,
}

/// The response to a [`StoredCursor`].
#[derive(Clone, PartialEq, Message)]
pub struct StoredPage {
    /// The messages.
    #[prost(message, repeated, tag = "1")]
    pub messages: Vec<StoredMessage>,
    /// The [`StoredCursor::from`] of the next page. Empty after the last one.
    #[prost(bytes = "vec", tag = "2")]
    pub next: Vec<u8>,
}

/// Reads the rows of one tenant.
struct Reader<'r> {
    space: &'r dyn Keyspace,
    opener: Opener<'r>,
    tenant: TenantId,
    found: Vec<StoredMessage>,
}

impl StoredCursor {
    pub(super) fn page(
        &self,
        space: &dyn Keyspace,
        fields: Option<&'static PersonalFields>,
    ) -> Result<StoredPage, CommandError> {
        let (mut page, mut examined, mut bytes) = (StoredPage::default(), 0, 0);
        let first = keyspace::split(&self.from).map_or(0, |it| it.tenant.0.saturating_sub(1));
        for tenant in directory::ids(space)?.after(TenantId(first)) {
            examined += 1;
            let is_resident = is_resident(space, tenant)?;
            let opener = Opener::with_fields(fields, space, tenant).for_service();
            let mut reader = Reader { space, opener, tenant, found: Vec::new() };
            let kinds = self.kinds.iter().map(|kind| rows::key(tenant, *kind, &()));
            let tables = self.tables.iter().map(|table| keyspace::key(tenant, *table, 0, &()));
            let mut heads = Vec::from_iter(kinds.chain(tables));
            heads.sort();
            for head in heads {
                let end = end_of_prefix(head.clone());
                let mut from = head.max(self.from.clone());
                while from < end {
                    if examined >= EXAMINED_MAX || bytes >= EXAMINED_BYTES_MAX {
                        page.next = from;
                        return Ok(page);
                    }
                    let next = is_resident.then(|| first_row(space, &from, &end)).transpose()?;
                    let Some((key, row)) = next.flatten() else { break };
                    reader.add_row(&key, &row)?;
                    for message in reader.found.drain(..) {
                        bytes += message.encoded_len();
                        let tenant = directory::tenant_name(space, tenant)?;
                        page.messages.push(StoredMessage { tenant, ..message });
                    }
                    (examined, bytes) = (examined + 1, bytes + row.len());
                    from = [&key[..], &[0]].concat();
                }
            }
        }
        Ok(page)
    }
}

fn first_row(
    space: &dyn Keyspace,
    from: &[u8],
    to: &[u8],
) -> Result<Option<(Vec<u8>, Bytes)>, Fault> {
    let mut first = None;
    space.scan(from, to, &mut |key, row| {
        first = Some((key.to_vec(), Bytes::from(row)));
        ControlFlow::Break(())
    })?;
    Ok(first)
}

impl Reader<'_> {
    fn add_row(&mut self, key: &[u8], row: &[u8]) -> Result<(), Fault> {
        let key = keyspace::split(key).expect("it is a key");
        if key.table != keyspace::PLATFORM_TABLE {
            let (id, key, bytes) = (key.table, key.fields.to_vec(), row.to_vec());
            self.found.push(StoredMessage { id, bytes, key, ..StoredMessage::default() });
            return Ok(());
        }
        match row_numbers::treatment(key.index).map_or(Push::Unaffected, |it| it.push) {
            Push::Unaffected | Push::UnderWay | Push::WithParent => {}
            Push::Responses => {
                self.add_hash(StoredAs::KeyedRequest);
                let stored = IdempotencyRow::decode(row);
                if !stored.is_refused {
                    self.add_sealed(StoredAs::Response, "", &stored.response)?;
                }
            }
            Push::Imports => self.add_hash(StoredAs::ImportedRequests),
            Push::Receipts => {
                let receipt: Receipt = decode(row)?;
                if receipt.refusal.is_empty() {
                    self.add_sealed(
                        StoredAs::Response,
                        "",
                        &Sealed::from_stored(receipt.response),
                    )?;
                }
            }
            Push::Timers => {
                let request = decode::<Timer>(row)?.request.unwrap_or_default();
                if Wake::in_request(&request).is_none() {
                    self.add_request(StoredAs::Timer, &request)?;
                }
            }
            Push::Messages => {
                let MessageSent::<Sealed> { request, reply, .. } = decode(row)?;
                if Wake::in_request(&request).is_none() {
                    self.add_request(StoredAs::Message, &request)?;
                }
                reply.map_or(Ok(()), |it| self.add_reply(&it.request))?;
            }
            Push::Calls => self.add_reply(&decode::<EndpointCalled<Sealed>>(row)?.reply.request)?,
            Push::Runs => self.add_run(decode(row)?)?,
        }
        Ok(())
    }

    fn add_hash(&mut self, role: StoredAs) {
        self.found.push(StoredMessage { role: role.into(), ..StoredMessage::default() });
    }

    fn add_reply(&mut self, request: &AnyRequest<Sealed>) -> Result<(), Fault> {
        match Wake::in_request(request) {
            Some(_) => Ok(()),
            None => self.add_request(StoredAs::Reply, request),
        }
    }

    fn add_request(&mut self, role: StoredAs, request: &AnyRequest<Sealed>) -> Result<(), Fault> {
        self.add_sealed(role, request.name(), &request.value)
    }

    fn add_sealed(&mut self, role: StoredAs, request: &str, value: &Sealed) -> Result<(), Fault> {
        let sealed = Sealed::from_stored(value.as_stored());
        let bytes = self.opener.open(Stored::Body(request), sealed)?.into_owned();
        let (role, request) = (role.into(), request.to_owned());
        self.found.push(StoredMessage { role, request, bytes, ..StoredMessage::default() });
        Ok(())
    }

    fn add_run(&mut self, run: Run<Sealed>) -> Result<(), Fault> {
        let journal =
            if run.has_ended() { Vec::new() } else { run.journal(self.space, self.tenant)? };
        let (run, entries) = self.opener.open_run(run, journal)?;
        let mut add = |role: StoredAs, request: &str, id, bytes: &[u8]| {
            let (role, request, bytes) = (role.into(), request.to_owned(), bytes.to_vec());
            let workflow = run.workflow.clone();
            let message =
                StoredMessage { role, request, id, bytes, workflow, ..Default::default() };
            self.found.push(message);
        };
        if run.state() == RunState::Completed {
            add(StoredAs::Output, &run.workflow, 0, &run.response);
        }
        for entry in entries.iter().filter(|it| it.refusal.is_empty()) {
            let is_its_call = |it: &&Entry| it.kind() == EntryKind::Call && it.number == entry.step;
            match entry.kind() {
                EntryKind::Start => add(StoredAs::Start, &run.workflow, 0, &entry.data),
                EntryKind::Result => {
                    if let Some(call) = entries.iter().find(is_its_call) {
                        add(StoredAs::CallResult, &call.name, 0, &entry.data);
                    }
                }
                EntryKind::Signal => add(StoredAs::Signal, "", entry.event, &entry.data),
                EntryKind::Transaction if !entry.data.is_empty() => {
                    add(StoredAs::StepResult, "", 0, &entry.data);
                }
                // The code computes the request of a call again.
                EntryKind::Call
                | EntryKind::Transaction
                | EntryKind::Cancel
                | EntryKind::Retry
                | EntryKind::Skip
                | EntryKind::Sleep
                | EntryKind::Wait
                | EntryKind::Change
                | EntryKind::Compensation
                | EntryKind::Lookups => {}
            }
        }
        Ok(())
    }
}

fn decode<M: Message + Default>(row: &[u8]) -> Result<M, Fault> {
    M::decode(row).map_err(|error| {
        let detail = format!("a row with a message of the service is invalid: {error}");
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })
}
