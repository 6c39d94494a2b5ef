//! Executes a [`DeliveryCommand`] into the open entry.
//!
//! Each message and each followed event becomes a record with its events. One more record contains
//! the rows of the command, such as the new position. All are in the same entry, so the effect of a
//! message and the proof of its execution are committed together.

use std::borrow::Cow;

use onebox_service::attempt::{Attempt, Reply, RequestId, Sequence, SessionId};
use onebox_service::delivery::{
    BATCH_BYTES, BATCH_MAX, COMMAND_BYTES_MAX, Delivered, DeliveryCommand, DeliveryResponse,
    FollowedEvents, MessageBatch, Operation, ProgressAction, ProgressCommand, Source, Subscription,
    SubscriptionAction, SubscriptionCommand,
};
use onebox_service::delivery_rows::{DeliveryRow, LastError};
use onebox_service::execute::{self, Context, Failure, RecordedEvents};
use onebox_service::kafka::{ConsumerAction, ConsumerCommand};
use onebox_service::message::{
    DeliveryRefused, MESSAGE_BYTES_MAX, MessageSent, OUTBOXES_MAX, Origin, Outbox, Receipt,
};
use onebox_service::mutant::mutant;
use onebox_service::personal::{self, Opener, Sealer};
use onebox_service::pushed::with_active;
use onebox_service::timer::AnyRequest;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use onebox_service::workflow::Wake;
use onebox_service::{
    Address, Caller, Cause, Code, Event, Fault, MethodId, Reason, Refusal, Sealed, TenantId, Time,
    Trigger,
};
use prost::Message;

use super::inboxes::OpenInbox;
use super::parking::Parking;
use super::replies::Replies;
use super::{Scope, calls, consumers, doubts, outboxes, refused, shortened, subscriptions};
use crate::capabilities::seam::{CommandError, EntryContext, refuse, refuse_for};
use crate::limits::{SUBSCRIPTIONS_MAX, TURN_MICROS_MAX};
use crate::log::entry::NewRecord;
use crate::log::record_kind::RecordKind;
use crate::log::row_changes::{LoggedKeyspace, RowChanges};
use crate::tenants::{directory, quotas};
use crate::writer::outcome::{ExecutionOutcome, done};
use crate::writer::records::platform_record;
use crate::writer::seeds::request_seed;
use crate::writer::turn_time::Work;

/// The numbers of the fields `receipts` and `response`, which lead to the envelopes in a
/// [`DeliveryResponse`].
const RESPONSES_OF_RECEIPTS: [u32; 2] = [1, 3];

/// A message, a followed event or a Kafka record.
pub(super) struct Incoming<'i> {
    pub(super) tenant: TenantId,
    pub(super) tenant_name: &'i str,
    pub(super) from: &'i Address,
    /// The followed service, if the tenant repeats a refused event of it. Otherwise empty.
    pub(super) source: &'i str,
    pub(super) number: u64,
    /// Identifies the request among those of its sender.
    pub(super) cause: Cause,
    /// The full name of the request.
    pub(super) name: &'i str,
    pub(super) body: &'i [u8],
    pub(super) has_reply: bool,
    /// A refusal would lose the result of a message or a call.
    pub(super) origin: Origin,
    /// The result of a message that an operator has skipped.
    pub(super) skip: Option<Refusal>,
}

impl Incoming<'_> {
    /// Returns true for a reply to a workflow. It is no request of the schema, so neither the roles
    /// nor the rules of the method apply.
    fn is_wake(&self, service: &str) -> bool {
        self.is_own(service) && Wake::of(self.body).is_some()
    }

    fn is_own(&self, service: &str) -> bool {
        (&self.from.service[..], &self.from.tenant[..]) == (service, self.tenant_name)
    }

    /// Returns the request. Only the tenant's own messages can be sealed.
    fn request(&self, service: &str) -> &[u8] {
        if self.is_own(service) { self.body } else { personal::without_header(self.body) }
    }
}

/// Executes an encoded [`DeliveryCommand`] of a tenant.
pub(crate) fn execute_delivery(
    entry: &mut EntryContext<'_>,
    attempt: &Attempt,
    (tenant_name, body): (&str, &[u8]),
    disk_is_low: bool,
) -> Result<ExecutionOutcome, Fault> {
    let refused = |refusal| Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
    let Some(tenant) = directory::tenant(&entry.writer.state, tenant_name)? else {
        if let Some(erased) = directory::erased_refusal(&entry.writer.state, tenant_name)?
            && let Some(response) = skip_messages(body, &erased)
        {
            return Ok(ExecutionOutcome::NoEffect(Reply::NoChange(response.encode_to_vec())));
        }
        return refused(directory::absent_tenant(&entry.writer.state, tenant_name)?);
    };
    if let Some(redirect) = entry.memory.moves.check_pause(tenant, tenant_name) {
        return refused(redirect);
    }
    if body.len() > COMMAND_BYTES_MAX {
        let message = format!("the delivery exceeds the limit of {COMMAND_BYTES_MAX} bytes");
        return refused(Refusal::platform(Code::ResourceExhausted, message));
    }
    let DeliveryCommand { name, operation } = DeliveryCommand::decode(body).unwrap_or_default();
    let disk_is_low = disk_is_low && !operation.as_ref().is_some_and(is_read_only);
    if let Some(refusal) = entry.check_admission(attempt, disk_is_low) {
        return Ok(refusal);
    }
    let scope = Scope { tenant, tenant_name, name: &name, now: entry.writer.open.time };
    let mut log = RowChanges::default();
    let mut replies =
        Replies::new(personal::active_fields(&*entry.writer.service, &entry.writer.state)?);
    let stored = match run_operation(entry, scope, operation, &mut log, &mut replies) {
        Ok(response) => {
            entry.writer.rows_used += (response.outboxes.len() + response.parked.len()) as u64;
            let parallel = response.subscriptions.first().and_then(|row| row.parallel.as_ref());
            entry.writer.rows_used += parallel.map_or(0, |it| u64::from(it.open_values));
            match response.receipts.iter().any(|it| personal::is_envelope(&it.response)) {
                true => personal::enclose(&response.encode_to_vec(), &RESPONSES_OF_RECEIPTS),
                false => Sealed::impersonal(response.encode_to_vec()),
            }
        }
        Err(CommandError::Fault(fault)) => return Err(fault),
        Err(CommandError::Refused(refusal)) => {
            assert!(log.changes.is_empty(), "a refused command wrote rows: {refusal:?}");
            return refused(refusal);
        }
    };
    if log.changes.is_empty() {
        let response = Opener::open_response(&entry.writer.state, tenant, stored)?;
        return Ok(ExecutionOutcome::NoEffect(Reply::NoChange(response)));
    }
    entry.writer.rows_used += log.changes.len() as u64;
    // The rows have sealed payloads.
    let request = log.encode_to_vec();
    let record = NewRecord {
        tenant,
        request: Sealed::from_stored(&request),
        response: stored.borrowed(),
        ..platform_record(RecordKind::Delivery, attempt)
    };
    entry.add_record(record, &RecordedEvents::default())?;
    replies.record(entry, scope)?;
    let response = Opener::open_response(&entry.writer.state, tenant, stored)?;
    Ok(ExecutionOutcome::TookEffect(done(response, false)))
}

fn run_operation(
    entry: &mut EntryContext<'_>,
    scope: Scope<'_>,
    operation: Option<Operation>,
    log: &mut RowChanges,
    replies: &mut Replies,
) -> Result<DeliveryResponse, CommandError> {
    let space = &mut LoggedKeyspace { space: &mut entry.writer.state, log };
    let service = entry.writer.service.schema().name;
    match operation {
        Some(Operation::List(())) => Ok(DeliveryResponse {
            subscriptions: Subscription::all(space, scope.tenant, SUBSCRIPTIONS_MAX)?,
            // The outboxes of replies, of parked and of refused messages can exceed the limit.
            outboxes: Outbox::all(space, scope.tenant, OUTBOXES_MAX + 3)?,
            sources: Source::all(space, scope.tenant, usize::MAX)?,
            ..DeliveryResponse::default()
        }),
        Some(Operation::Subscription(SubscriptionCommand { action: Some(action) })) => {
            let quota = entry.writer.requests.tenants.quota(space, scope.tenant)?.subscriptions;
            let max = quotas::maximum(quota).min(SUBSCRIPTIONS_MAX as u64);
            let tenant = entry.writer.requests.tenants.get(space, scope.tenant)?;
            let last_event = tenant.map_or(0, |row| row.last_event);
            subscriptions::execute(space, scope, action, max as usize, last_event)
        }
        Some(Operation::Progress(ProgressCommand { action: Some(action) })) => match action {
            ProgressAction::Delivered(Delivered { outbox, receipts }) => {
                outboxes::store_receipts(space, scope, (service, replies), (&outbox, &receipts))?;
                Ok(DeliveryResponse::default())
            }
            ProgressAction::Skip(number) => {
                outboxes::skip(space, scope, (service, replies), number)
            }
            ProgressAction::Return(last) => {
                outboxes::give_back(space, scope, (service, replies), last)
            }
            ProgressAction::Retry(()) => outboxes::retry(space, scope),
            ProgressAction::RetrySource(()) => {
                let row = Source::get(space, scope.tenant, &scope.name)?.unwrap_or_default();
                store_source(space, scope, row.without_error())
            }
            ProgressAction::Reset(()) => outboxes::reset(space, scope),
            ProgressAction::SeekSource(position) => {
                store_source(space, scope, Source { position, ..Source::default() })
            }
        },
        Some(Operation::CallResults(results)) => {
            calls::store_results(space, scope, (&*entry.writer.service, replies), results)
        }
        Some(Operation::DecideCalls(decision)) => {
            calls::decisions::execute(space, scope, (&*entry.writer.service, replies), decision)
        }
        Some(Operation::Receive(batch)) => receive(entry, scope, &batch, log, replies),
        Some(Operation::Follow(events)) => follow(entry, scope, events, log),
        Some(Operation::Consumer(ConsumerCommand { action: Some(action) })) => {
            consumers::execute(entry, scope, action, log)
        }
        Some(Operation::Subscription(_) | Operation::Consumer(_) | Operation::Progress(_))
        | None => refuse(Code::Unimplemented, "the build of the leader does not have this command"),
    }
}

/// Executes the first messages of a batch. Fails only if not even one has a receipt.
fn receive(
    entry: &mut EntryContext<'_>,
    Scope { tenant, tenant_name, .. }: Scope<'_>,
    batch: &MessageBatch,
    log: &mut RowChanges,
    replies: &mut Replies,
) -> Result<DeliveryResponse, CommandError> {
    if batch.messages.is_empty() {
        // The sender only checks that the tenant exists.
        return Ok(DeliveryResponse::default());
    }
    // The inbox for an erased tenant may be gone.
    if batch.from.service == entry.writer.service.schema().name
        && directory::erased_refusal(&entry.writer.state, &batch.from.tenant)?.is_some()
    {
        return refuse(Code::FailedPrecondition, format!("the sender {} was erased", batch.from));
    }
    let inbox = OpenInbox::open(&entry.writer.state, tenant, batch)?;
    let (service, now) = (entry.writer.service.schema().name, entry.writer.open.time);
    let is_own = (&batch.from.service[..], &batch.from.tenant[..]) == (service, tenant_name);
    let outbox_name = batch.outbox.to.to_string();
    let mut parking = match is_own && outbox_name == service {
        true => Parking::open(&entry.writer.state, tenant, service)?,
        false => Parking::default(),
    };
    // The seed of the random numbers must not leave the partition.
    let execution = match is_own {
        true => 0,
        false => xxh3_64_with_seed(&now.0.to_le_bytes(), entry.writer.open.seed) >> 32,
    };
    let (mut receipts, mut bytes, rows_before) = (Vec::new(), 0, entry.writer.rows_used);
    let numbers = batch.outbox.delivered.saturating_add(1)..u64::MAX;
    for (number, message) in numbers.zip(&batch.messages).take(BATCH_MAX) {
        let request_hash = super::request_hash(&message.request, message.sent_at);
        let row =
            is_own.then(|| MessageSent::get(&entry.writer.state, tenant, &(&outbox_name, number)));
        let mut row = row.transpose()?.flatten().unwrap_or_default();
        let fields = personal::active_fields(&*entry.writer.service, &entry.writer.state)?;
        personal::hide_in_request(fields, &entry.writer.state, tenant, &mut row.request)?;
        let incoming = Incoming {
            tenant,
            tenant_name,
            from: &batch.from,
            source: &row.source,
            number,
            cause: message.cause.unwrap_or_else(|| {
                let [number, time] = [number, message.sent_at].map(u64::to_le_bytes);
                Cause::new(&[outbox_name.as_bytes(), &number, &time], Time(message.sent_at))
            }),
            name: message.request.name(),
            // The row also has the persons of the values.
            body: match personal::is_envelope(row.request.value.as_stored()) {
                true => row.request.value.as_stored(),
                false => personal::without_header(&message.request.value),
            },
            has_reply: message.has_reply,
            origin: row.origin(),
            skip: (number <= batch.outbox.skipped).then(|| skipped(&batch.outbox, message.sent_at)),
        };
        let earlier = inbox.earlier_receipt(&entry.writer.state, number, request_hash).transpose();
        let receipt = match earlier.unwrap_or_else(|| {
            execute_or_park(entry, &incoming, &row, &mut parking)
                .map(|receipt| Receipt { execution, ..receipt })
        }) {
            Err(CommandError::Refused(_)) if !receipts.is_empty() => break,
            receipt => receipt?,
        };
        bytes += receipt.encoded_len();
        receipts.push(Receipt { request_hash, ..receipt });
        if bytes >= BATCH_BYTES || must_end_batch(entry, rows_before) {
            break;
        }
    }

    let space = &mut LoggedKeyspace { space: &mut entry.writer.state, log };
    inbox.close(space, &receipts)?;
    parking.close(space, tenant, now)?;
    if is_own {
        // The outbox is in this partition, so its receipts need no entry of their own.
        let scope = Scope { tenant, tenant_name, name: &outbox_name, now };
        let before = batch.outbox.clone().without_error();
        outboxes::store_receipts(space, scope, (service, replies), (&before, &receipts))?;
    }
    Ok(DeliveryResponse { receipts, ..DeliveryResponse::default() })
}

/// Returns the result of a skipped message that has no receipt. An epoch is the log time of its
/// start. An older message has waited during a reset or a return, and the inbox cannot show whether
/// the previous epoch has executed it.
fn skipped(outbox: &Outbox, sent_at: u64) -> Refusal {
    let reason = "an operator has skipped the message";
    match sent_at < outbox.epoch {
        true => Refusal::platform(Code::Unknown, format!("{reason}, which may have taken effect")),
        false => Refusal::platform(Code::Aborted, reason),
    }
}

/// `row` is empty unless the tenant has sent the message to itself.
fn execute_or_park(
    entry: &mut EntryContext<'_>,
    incoming: &Incoming<'_>,
    row: &MessageSent<Sealed>,
    parking: &mut Parking,
) -> Result<Receipt, CommandError> {
    let result = if incoming.skip.is_none() && parking.precedes(row) {
        refuse(Code::FailedPrecondition, "an earlier step of the run is parked")
    } else if incoming.skip.is_none()
        && let Some(doubt) = doubts::of(&entry.writer.state, incoming.tenant, row)?
    {
        refuse_for(Reason::DeliveryParked, doubt)
    } else {
        execute_incoming(entry, incoming)
    };
    match result {
        Err(CommandError::Refused(refusal))
            if refusal.code != Code::Unavailable && parking.try_add(incoming.number, row) =>
        {
            Ok(Receipt::of(incoming.number, Ok(Vec::new())))
        }
        result => result,
    }
}

/// Executes the first events of a followed service, and stores the position after them.
fn follow(
    entry: &mut EntryContext<'_>,
    scope: Scope<'_>,
    FollowedEvents { after, page, error, reason_number }: FollowedEvents,
    log: &mut RowChanges,
) -> Result<DeliveryResponse, CommandError> {
    let stored = Source::get(&entry.writer.state, scope.tenant, &scope.name)?.unwrap_or_default();
    if stored.position != after && !mutant("position of followed events not compared") {
        // Another node has delivered these events.
        return Ok(DeliveryResponse::default());
    }
    let from = Address::new(scope.name, scope.tenant_name);
    let (mut executed, rows_before) = (0, entry.writer.rows_used);
    let mut refused = Vec::new();
    for event in page.events.iter().take(BATCH_MAX) {
        let incoming = Incoming {
            tenant: scope.tenant,
            tenant_name: scope.tenant_name,
            from: &from,
            source: "",
            number: event.sequence,
            // A restored service gives the sequences of its lost events to new ones.
            cause: Cause::resendable(
                &[b"event", &event.sequence.to_le_bytes(), &event.time.to_le_bytes()],
                if event.time == 0 { scope.now } else { scope.now.min(Time(event.time)) },
            ),
            name: &String::from_utf8_lossy(&event.name),
            body: &event.data,
            has_reply: false,
            origin: Origin::Sent,
            skip: None,
        };
        let receipt = match execute_incoming(entry, &incoming) {
            Err(CommandError::Refused(_)) if executed > 0 => break,
            receipt => receipt?,
        };
        if !receipt.refusal.is_empty() {
            refused.push((as_message(entry, &incoming)?, receipt));
        }
        executed += 1;
        if must_end_batch(entry, rows_before) {
            break;
        }
    }
    let is_complete = executed == page.events.len() || mutant("rest of followed events lost");
    let position = if is_complete { page.next } else { page.events[executed - 1].position() };
    let mut source = Source { position, ..Source::default() };
    source.set_error(shortened(&error), reason_number);
    let service = entry.writer.service.schema().name;
    let space = &mut LoggedKeyspace { space: &mut entry.writer.state, log };
    for (message, receipt) in refused {
        refused::keep(space, (service, scope), message, &receipt)?;
    }
    store_source(space, scope, source)
}

/// Returns a followed event as a message of the tenant to itself.
fn as_message(
    entry: &EntryContext<'_>,
    event: &Incoming<'_>,
) -> Result<MessageSent<Sealed>, Fault> {
    let schema = entry.writer.service.schema();
    let method = schema.feature_of_request(event.name).expect("its feature has refused the event");
    let request = logged_request(entry, event, method, None, None)?.into_stored().into_owned();
    Ok(MessageSent {
        to: Address::new(schema.name, ""),
        request: AnyRequest::new(event.name, request).map(Sealed::from_stored),
        cause: Some(event.cause),
        source: event.from.service.clone(),
        ..MessageSent::default()
    })
}

/// Returns true if the entry is full, or if the batch has used the time or the rows of a turn.
pub(super) fn must_end_batch(entry: &EntryContext<'_>, rows_before: u64) -> bool {
    entry.writer.open_bytes() >= entry.writer.limits.entry_bytes_max
        || entry.writer.time.of_task() > TURN_MICROS_MAX
        || entry.writer.rows_used - rows_before > entry.writer.limits.turn_rows_max
}

/// Adds the record of a message or a followed event. A refusal by the feature is a result, too.
///
/// # Errors
/// A later attempt may succeed, for example with a corrected build. Nothing was written.
pub(super) fn execute_incoming(
    entry: &mut EntryContext<'_>,
    incoming: &Incoming<'_>,
) -> Result<Receipt, CommandError> {
    let Incoming { tenant, from, number, name, .. } = *incoming;
    let caller = match incoming.source {
        "" => from.caller(),
        source => Address::new(source, incoming.tenant_name).caller(),
    };
    let savepoint = entry.writer.state.savepoint();
    let mut recorded = RecordedEvents::default();
    let (method, mut result) = if let Some(refusal) = incoming.skip.clone() {
        (None, Err(Failure::Refused(refusal)))
    } else {
        let method = method_of(entry, incoming, &caller)?;
        (Some(method), run_incoming(entry, incoming, method, &caller, &mut recorded))
    };
    if mutant("reply of an erased person refused")
        && recorded.sealer.as_ref().is_some_and(|sealer| sealer.has_missed_values())
    {
        result = Err(onebox_service::person::SealError::Erased(String::new()).into());
    }

    let refusal = if let Err(Failure::Refused(it)) = &mut result { Some(it) } else { None };
    let sealer = recorded.sealer.take();
    let request =
        method.map(|it| logged_request(entry, incoming, it, sealer, refusal)).transpose()?;
    let has_hit_limit = recorded.has_hit_limit();
    if result.is_err() {
        entry.writer.state.rollback_to(savepoint);
        recorded.clear();
    }
    let receipt = match result {
        Ok(response) => Receipt::of(number, Ok(response)),
        Err(Failure::Fault(fault)) => return Err(fault.into()),
        Err(Failure::Bug(bug)) => {
            return refuse(Code::Internal, format!("the code for {name} failed: {bug}"));
        }
        Err(Failure::Refused(Refusal {
            code: Code::ResourceExhausted, kind: "", message, ..
        })) if has_hit_limit || incoming.origin != Origin::Sent => {
            return refuse(Code::Internal, format!("the code for {name} failed: {message}"));
        }
        // The feature has not chosen this refusal, and no sender would receive it.
        Err(Failure::Refused(it)) if Reason::ValueTaken.explains(&it) && !incoming.has_reply => {
            return refuse(Code::Internal, format!("the code for {name} failed: {}", it.message));
        }
        Err(Failure::Refused(refusal)) if refusal.is_temporary() => {
            return refuse(refusal.code, refusal.message);
        }
        Err(Failure::Refused(refusal)) => {
            let message = shortened(&refusal.message);
            let receipt = Receipt::of(number, Err(Refusal { message, ..refusal }));
            let Receipt { refusal, reason, .. } = receipt.clone();
            let event = DeliveryRefused { from: from.clone(), number, refusal, reason };
            recorded.push_encoded(DeliveryRefused::ID, &event.encode_to_vec());
            receipt
        }
    };
    let record = NewRecord {
        tenant,
        sequence: number,
        caller: &caller.name,
        roles: &caller,
        method: method.map_or("", |method| entry.writer.service.schema().info(method).name),
        request: request.as_ref().map(Sealed::borrowed).unwrap_or_default(),
        response: Sealed::from_stored(&receipt.response),
        ..platform_record(RecordKind::Received, &entry.writer.without_session())
    };
    entry.add_record(record, &recorded)?;
    Ok(receipt)
}

/// Returns a request as the log stores it, and removes its personal values from its refusal.
fn logged_request<'i>(
    entry: &EntryContext<'_>,
    incoming: &'i Incoming<'_>,
    method: MethodId,
    sealer: Option<Box<Sealer>>,
    refusal: Option<&mut Refusal>,
) -> Result<Sealed<Cow<'i, [u8]>>, Fault> {
    let state = &entry.writer.state;
    let (request, fields) = with_active(&*entry.writer.service, state, method, |it, method| {
        (it.redact_request(method, incoming.request(it.schema().name)), it.personal_fields())
    })?;
    let Some(fields) = fields else { return Ok(Sealed::impersonal(request)) };
    let mut sealer = sealer.unwrap_or_else(|| Box::new(Sealer::new(fields, incoming.tenant)));
    let sealed = sealer.seal_record(state, incoming.name, request)?;
    if let Some(refusal) = refusal {
        // A broken rule refuses the request before its feature has opened it.
        sealer.note_stored(state, sealed.borrowed())?;
        refusal.message = sealer.scrub(&refusal.message);
    }
    Ok(sealed)
}

/// Returns the method of a request, if it may run now.
fn method_of(
    entry: &EntryContext<'_>,
    incoming: &Incoming<'_>,
    caller: &Caller,
) -> Result<MethodId, CommandError> {
    let Incoming { tenant_name, name, body, .. } = *incoming;
    let schema = entry.writer.service.schema();
    let Some(method) = schema.feature_of_request(name) else {
        let message = format!("this build of {} has no feature for {name}", schema.name);
        return refuse(Code::Unimplemented, message);
    };
    let info =
        with_active(&*entry.writer.service, &entry.writer.state, method, |service, method| {
            service.schema().info(method)
        })?;
    if !incoming.is_wake(schema.name) {
        info.check_caller(caller).map_err(CommandError::Refused)?;
    }
    match entry.writer.slow_requests.reply_to(tenant_name, info.name, body) {
        None => Ok(method),
        Some(Reply::Refused(refusal)) => {
            let message = format!("parked until `messages retry`: {}", refusal.message);
            refuse_for(Reason::DeliveryParked, message)
        }
        Some(_) => {
            let message = format!("another node still runs a request to {}", info.name);
            refuse(Code::Unavailable, message)
        }
    }
}

/// Runs the feature. Returns the response if the sender needs it.
fn run_incoming(
    entry: &mut EntryContext<'_>,
    incoming: &Incoming<'_>,
    method: MethodId,
    caller: &Caller,
    recorded: &mut RecordedEvents,
) -> Result<Vec<u8>, Failure> {
    let refused = |code, message| Failure::Refused(Refusal::platform(code, message));
    if entry.writer.service.preparation(method).is_some() {
        let message = format!("{} has a prepared field, and cannot be a message", incoming.name);
        return Err(refused(Code::InvalidArgument, message));
    }
    if entry.writer.service.webhook(method).is_some()
        && !incoming.is_wake(entry.writer.service.schema().name)
    {
        let message = format!("{} is a webhook, and cannot be a message", incoming.name);
        return Err(refused(Code::PermissionDenied, message));
    }
    let now = entry.writer.open.time;
    // No gateway has checked the rules of the fields.
    let body = match incoming.is_wake(entry.writer.service.schema().name) {
        true => Ok(incoming.body.to_vec()),
        false => {
            let state = &entry.writer.state;
            with_active(&*entry.writer.service, state, method, |service, method| {
                let request = incoming.request(service.schema().name);
                personal::check_rules(service, method, (state, incoming.tenant), request, now)
            })??
        }
    };
    let body = body.map_err(|bad| match incoming.origin {
        Origin::CallResult | Origin::DoubtfulResult => Failure::Bug(bad.to_string()),
        Origin::Sent | Origin::Reply => refused(Code::InvalidArgument, bad.to_string()),
    })?;
    // The size of the entry so far distinguishes the requests in it.
    let sequence = Sequence(entry.writer.open_bytes() as u64);
    let id = RequestId { session: SessionId(0), sequence, not_after: now };
    let (seed, budget) = (request_seed(entry.writer.open.seed, id), entry.writer.limits.budget);
    // A sender chooses the cause, and must not choose that of another one.
    let receiver = [entry.writer.service.schema().name, incoming.tenant_name, &caller.name];
    let trigger = Trigger::Work(incoming.cause.child(&receiver.map(str::as_bytes)));
    let context = Context { tenant: incoming.tenant, now, seed, budget, caller, trigger };
    let name = entry.writer.service.schema().info(method).name;
    entry.writer.running.begin(incoming.tenant_name, name, incoming.body, Some(id));
    let result = execute::execute(
        &*entry.writer.service,
        method,
        &body,
        &mut entry.writer.state,
        &context,
        recorded,
    );
    entry.writer.running.end();
    entry.writer.time.add(Work::Request);
    // A feature may use time without rows. The minimum limits the number of features in a turn.
    entry.writer.rows_used +=
        recorded.rows_used().max(entry.writer.limits.turn_rows_max / BATCH_MAX as u64);
    entry.writer.other_cost += recorded.other_cost();
    match result? {
        _ if !incoming.has_reply => Ok(Vec::new()),
        response if response.len() > MESSAGE_BYTES_MAX => {
            let message = format!("the response exceeds {MESSAGE_BYTES_MAX} bytes");
            Err(refused(Code::ResourceExhausted, message))
        }
        response => {
            let state = &entry.writer.state;
            with_active(&*entry.writer.service, state, method, |service, method| {
                let response = service.redact_response(method, &response).into_owned();
                let Some(sealer) = &mut recorded.sealer else { return Ok(response) };
                sealer
                    .seal_work(state, service.schema().info(method).response, response)
                    .map(Sealed::into_stored)
            })?
        }
    }
}

fn is_read_only(operation: &Operation) -> bool {
    if let Operation::Consumer(ConsumerCommand { action }) = operation {
        return matches!(action, Some(ConsumerAction::List(()) | ConsumerAction::Get(())));
    }
    let get = SubscriptionCommand { action: Some(SubscriptionAction::Get(())) };
    [Operation::List(()), Operation::Subscription(get)].contains(operation)
}

fn store_source(
    space: &mut LoggedKeyspace<'_>,
    scope: Scope<'_>,
    source: Source,
) -> Result<DeliveryResponse, CommandError> {
    let source = Source { service: scope.name.to_owned(), ..source };
    source.put(space, scope.tenant, &scope.name)?;
    Ok(DeliveryResponse { sources: vec![source], ..DeliveryResponse::default() })
}

/// Returns the receipts of the skipped messages to an erased tenant. The tenant may have executed
/// these messages before its erasure, so only an operator can give them up.
fn skip_messages(command: &[u8], erased: &Refusal) -> Option<DeliveryResponse> {
    let Operation::Receive(batch) = DeliveryCommand::decode(command).ok()?.operation? else {
        return None;
    };
    let unknown = Refusal::platform(Code::Unknown, erased.message.clone());
    let numbers = batch.outbox.delivered.saturating_add(1)..=batch.outbox.skipped;
    let receipts: Vec<_> =
        numbers.take(BATCH_MAX).map(|number| Receipt::of(number, Err(unknown.clone()))).collect();
    (!receipts.is_empty()).then(|| DeliveryResponse { receipts, ..DeliveryResponse::default() })
}
