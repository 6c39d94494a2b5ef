//! Executes a call of a method into the open entry. This is the hot path.

use std::borrow::Cow;

use onebox_service::attempt::{Attempt, ImportRow, Reply};
use onebox_service::execute::{self, Context, Failure, RecordedEvents};
use onebox_service::journal::RunOfKey;
use onebox_service::login;
use onebox_service::login::retry::Retry;
use onebox_service::mutant::mutant;
use onebox_service::personal::{Opener, Sealer, Stored};
use onebox_service::pushed::{check_again, with_active};
use onebox_service::table::INDEX_LOADING;
use onebox_service::{
    Caller, ClientRequest, Code, Fault, MethodId, Reason, Refusal, Sealed, TenantId, Trigger,
    function, webhook,
};
use onebox_store::state::Savepoint;
use prost::Message;

use super::Executor;
use super::retries::{Identity, KeyedCall};
use crate::capabilities::imports::AdoptedRow;
use crate::capabilities::migrations::steps::compare_versions;
use crate::capabilities::quotas;
use crate::log::entry::{NewRecord, RecordKind};
use crate::log::refusal_message::RefusalMessage;
use crate::protocol::room::Room;
use crate::requests::REFUSED;
use crate::requests::idempotency_keys::KnownKey;
use crate::requests::import_marks::{KnownRow, Mark, cause_of_row};
use crate::tenants::directory;
use crate::writer::outcome::{
    ExecutionOutcome, done, no_room, refuse, refuse_for, unconfirmed_reply,
};
use crate::writer::records::platform_record;
use crate::writer::reexecution::WRONG_RESPONSE_SUFFIX;
use crate::writer::samples::Unlogged;
use crate::writer::seeds::request_seed;

/// Tenant name, method, encoded request, idempotency key and caller.
type Call<'a> = (&'a str, MethodId, &'a [u8], Option<&'a str>, &'a Caller);

impl Executor {
    pub(super) fn call(
        &mut self,
        attempt: &Attempt,
        (tenant_name, method, body, key, caller): Call<'_>,
        room: Room,
    ) -> Result<ExecutionOutcome, Fault> {
        let Some(tenant) = directory::tenant(&self.writer.state, tenant_name)? else {
            let refusal = directory::absent_tenant(&self.writer.state, tenant_name)?;
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
        };
        if let Some(redirect) = self.memory.moves.check_pause(tenant, tenant_name) {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(redirect)));
        }
        let method_name = self.writer.service.schema().info(method).name;
        let (logged_request, rules) =
            with_active(&*self.writer.service, &self.writer.state, method, |service, method| {
                (service.redact_request(method, body), service.request_rules(method))
            })?;
        let (retry, caller) = Retry::detach(caller);
        let (caller, service, state) = (&*caller, &*self.writer.service, &self.writer.state);
        // An ended login receives no stored response either.
        if let Err(refusal) = login::check(service, state, (tenant, self.writer.open.time), caller)?
        {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
        }
        let is_webhook = key.is_some_and(webhook::is_key);
        let row = key.and_then(ImportRow::decode);
        let keyed = |key| KeyedCall {
            tenant,
            key,
            caller,
            retry: &retry,
            method,
            body,
            without_secrets: &logged_request,
        };
        let (identity, known) = match (key, row) {
            (None, _) => (Identity::default(), None),
            // The id alone identifies a webhook, because a redelivery can have another body.
            (Some(key), _) if is_webhook => (
                Identity { key: key.into(), ..Identity::default() },
                self.check_webhook((tenant, tenant_name), key)?,
            ),
            (Some(key), Some(row)) => {
                let identity = self.identity_as_sent(&keyed(key))?;
                let former = keyed(row.former_key);
                let mut check = |fingerprint| {
                    let mark = Mark { tenant, row, caller: &caller.name, fingerprint };
                    self.check_mark((mark, &former), tenant_name, (attempt, room != Room::Enough))
                };
                let known = match (check(identity.fingerprint)?, identity.whole) {
                    (Some(ExecutionOutcome::NoEffect(Reply::Refused(refusal))), Some(whole))
                        if refusal.code == Code::Aborted =>
                    {
                        check(whole)?
                    }
                    (known, _) => known,
                };
                (identity, known)
            }
            (Some(key), None) => {
                let (identity, mut known) = self.recognize(&keyed(key))?;
                if known == KnownKey::Expired {
                    let request = client_request(
                        tenant_name,
                        Some(&identity.key),
                        Some(identity.fingerprint),
                    );
                    known = self.run_of_key(tenant, caller, request)?;
                }
                (identity, self.outcome_of_key(known, tenant_name))
            }
        };
        let key = key.map(|_| &identity.key[..]);
        let (fingerprint, unmarked) = (identity.fingerprint, identity.whole);
        if let Some(mut outcome) = known {
            self.hide_older_values(tenant, method, &mut outcome)?;
            return Ok(outcome);
        }
        if let Some(reply) = self.writer.slow_requests.reply_to(tenant_name, method_name, body) {
            return Ok(ExecutionOutcome::NoEffect(reply));
        }
        if let Some(refusal) = self.entry().check_admission(attempt, room == Room::Exhausted) {
            return Ok(refusal);
        }
        if let Err(refusal) =
            check_again(&*self.writer.service, &self.writer.state, method, (caller, body))?
        {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
        }
        if let Some(refusal) = quotas::check_rate(&mut self.writer, tenant, tenant_name)? {
            return Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal)));
        }
        // A refused webhook or row of an import leaves no trace, so that it can come again.
        let key_of_refusals = key.filter(|_| row.is_none() && !is_webhook);
        let admitted = rules.map_or(Ok(None), |rules| {
            self.writer.other_cost += body.len() as u64 / execute::BYTES_PER_COST;
            self.writer.running.begin(tenant_name, method_name, body, Some(attempt.id));
            let admitted = rules.admit(body, self.writer.open.time);
            self.writer.running.end();
            admitted
        });
        let cleared = match (admitted, key_of_refusals) {
            (Ok(cleared), _) => cleared,
            (Err(_), _) if room != Room::Enough => return Ok(no_room()),
            (Err(broken), Some(key)) if broken.depends_on_time => {
                return self.refuse_key(
                    attempt,
                    tenant,
                    (key, fingerprint, unmarked),
                    broken.refusal(),
                    None,
                );
            }
            (Err(broken), _) => {
                return Ok(ExecutionOutcome::NoEffect(Reply::Refused(broken.refusal())));
            }
        };
        // The log has the request as the feature receives it. Retries have the bytes as sent.
        let sent = body;
        let body = cleared.as_deref().unwrap_or(sent);
        let logged_request = match cleared {
            None => logged_request,
            Some(_) => with_active(&*self.writer.service, &self.writer.state, method, |it, id| {
                it.redact_request(id, body)
            })?,
        };
        let key_of_row = row.map(|it| cause_of_row(&self.writer.state, tenant, it)).transpose()?;
        let of_key = key_of_refusals.map(|_| fingerprint);
        let request = client_request(tenant_name, key_of_row.as_deref().or(key), of_key);
        let context = Context {
            trigger: Trigger::Request(request),
            tenant,
            now: self.writer.open.time,
            seed: self
                .fixed_seed
                .unwrap_or_else(|| request_seed(self.writer.open.seed, attempt.id)),
            budget: self.writer.limits.budget,
            caller,
        };
        if self.memory.migrations.comparison.selects(false) {
            compare_versions(&mut self.entry(), (tenant_name, method, body), &context)?;
        }
        let savepoint = self.writer.state.savepoint();
        let mut recorded = std::mem::take(&mut self.writer.open.recorded);
        self.writer.running.begin(tenant_name, method_name, sent, Some(attempt.id));
        let result = execute::execute(
            &*self.writer.service,
            method,
            body,
            &mut self.writer.state,
            &context,
            &mut recorded,
        );
        self.writer.running.end();
        self.writer.rows_used += recorded.rows_used();
        self.writer.call_rows = recorded.row_counts();
        self.writer.other_cost += recorded.other_cost();
        if result.is_err() || (recorded.is_empty() && key.is_none()) {
            let write = Unlogged { method, body, context: &context, result: &result };
            self.writer.sampler.offer(
                &*self.writer.service,
                write,
                &self.writer.state,
                self.writer.open_bytes(),
            );
        }
        let outcome = match result {
            _ if room != Room::Enough
                && (result.is_err() || !self.frees_space(body, &recorded)) =>
            {
                self.writer.state.rollback_to(savepoint);
                no_room()
            }
            // This refusal is not sampled, because a replay has no quotas. It is not stored under
            // the idempotency key, because a retry should succeed once the tenant has room.
            Ok(_)
                if let Some(refusal) =
                    quotas::check_growth(&mut self.writer, tenant, tenant_name, &recorded)? =>
            {
                self.writer.state.rollback_to(savepoint);
                ExecutionOutcome::NoEffect(Reply::Refused(refusal))
            }
            Ok(mut response) => {
                // A service copies a message only to remove its secret fields.
                let has_secrets = matches!(logged_request, Cow::Owned(_));
                let logged_response = with_active(
                    &*self.writer.service,
                    &self.writer.state,
                    method,
                    |service, method| service.redact_response(method, &response),
                )?;
                let mut inputs = Vec::new();
                if !has_secrets && matches!(logged_response, Cow::Borrowed(_)) {
                    inputs = self.writer.reexecution.inputs(
                        (self.writer.service.schema().name, tenant_name),
                        &context,
                        &recorded,
                    );
                }
                let is_wrong = !inputs.is_empty() && self.writer.reexecution.decides_wrongly();
                let (request, mut logged_response) = match recorded.sealer.take() {
                    None => {
                        (Sealed::impersonal(logged_request), Sealed::impersonal(logged_response))
                    }
                    Some(mut sealer) => {
                        let state = &self.writer.state;
                        let info = with_active(&*self.writer.service, state, method, |it, id| {
                            it.schema().info(id)
                        })?;
                        let mut response =
                            sealer.seal_record(state, info.response, logged_response)?;
                        let request = sealer.seal_record(state, info.request, logged_request)?;
                        if sealer.has_missed_values() {
                            inputs.clear();
                        }
                        if let Some(whole) = unmarked.filter(|_| row.is_none()) {
                            let extended =
                                sealer.add_fingerprint(state, response.borrowed(), whole)?;
                            response = Sealed::from_stored(extended.into_stored().into());
                        }
                        (request, response)
                    }
                };
                // Only a request with inputs is executed again.
                if is_wrong && !inputs.is_empty() {
                    let stored =
                        [&logged_response.into_stored()[..], &WRONG_RESPONSE_SUFFIX].concat();
                    logged_response = Sealed::from_stored(stored.into());
                    response.extend(WRONG_RESPONSE_SUFFIX);
                }
                let record = NewRecord {
                    tenant,
                    method: method_name,
                    request: request.borrowed(),
                    response: logged_response.borrowed(),
                    idempotency_key: key.unwrap_or(""),
                    fingerprint,
                    caller: &caller.name,
                    roles: caller,
                    inputs: &inputs,
                    ..platform_record(RecordKind::Call, attempt)
                };
                match self.record_call(record, &recorded, savepoint)? {
                    CallRecord::Added => ExecutionOutcome::TookEffect(done(response, false)),
                    CallRecord::NoEvents => ExecutionOutcome::NoEffect(Reply::NoChange(response)),
                    CallRecord::TooLarge(message) => refuse(Code::ResourceExhausted, message),
                }
            }
            Err(failure) => {
                self.writer.state.rollback_to(savepoint);
                match (key_of_refusals, failure) {
                    // After a temporary refusal, the caller tries again under the same key.
                    (Some(key), Failure::Refused(refusal))
                        if !refusal.is_temporary() && !mutant("refusal not stored") =>
                    {
                        self.refuse_key(
                            attempt,
                            tenant,
                            (key, fingerprint, unmarked),
                            refusal,
                            recorded.sealer.take(),
                        )?
                    }
                    (_, failure) => failed_call(method_name, failure)?,
                }
            }
        };
        self.writer.open.recorded = recorded;
        Ok(outcome)
    }

    /// Lets a request with an expired key execute if its run exists, because it then returns that run.
    fn run_of_key(
        &self,
        tenant: TenantId,
        caller: &Caller,
        request: ClientRequest<'_>,
    ) -> Result<KnownKey, Fault> {
        let (service, now) = (self.writer.service.schema().name, self.writer.open.time);
        let cause = Trigger::Request(request).cause(service, caller, now, 0);
        Ok(match RunOfKey::find(&self.writer.state, tenant, cause.unwrap_or_default())? {
            Some(run) if run.fingerprint == request.fingerprint => KnownKey::New,
            Some(_) | None => KnownKey::Expired,
        })
    }

    /// Returns true if the call that has just run has freed more bytes of rows than it would log.
    fn frees_space(&self, request: &[u8], recorded: &RecordedEvents) -> bool {
        let logged = request.len() + recorded.iter().map(|(_, event)| event.len()).sum::<usize>();
        self.writer.open.counted - self.writer.state.growth() > logged as i64
    }

    /// Removes the values of erased persons from an outcome that was stored before their mark.
    fn hide_older_values(
        &self,
        tenant: TenantId,
        method: MethodId,
        outcome: &mut ExecutionOutcome,
    ) -> Result<(), Fault> {
        let state = &self.writer.state;
        let (fields, name) = with_active(&*self.writer.service, state, method, |it, id| {
            (it.personal_fields(), it.schema().info(id).response)
        })?;
        let opener = Opener::with_fields(fields, state, tenant).for_service();
        // A response from before the mark has no envelope, so it is still as it was stored.
        let hide = |name: &str, body: &mut Vec<u8>| -> Result<bool, Fault> {
            let Cow::Owned(hidden) = opener.open(Stored::Body(name), Sealed::from_stored(body))?
            else {
                return Ok(false);
            };
            Ok(std::mem::replace(body, hidden) != *body)
        };
        if let ExecutionOutcome::NoEffect(Reply::Done { response, .. }) = outcome {
            hide(name, response)?;
        } else if let ExecutionOutcome::NoEffect(Reply::RefusedEarlier(refusal)) = outcome
            && hide(refusal.kind, &mut refusal.detail)?
        {
            // The text can quote the values.
            refusal.kind.clone_into(&mut refusal.message);
        }
        Ok(())
    }

    /// Stores the refusal of a call under its idempotency key. Otherwise another attempt with the
    /// same key could succeed after its caller has received the refusal.
    fn refuse_key(
        &mut self,
        attempt: &Attempt,
        tenant: TenantId,
        (idempotency_key, fingerprint, whole): (&str, u128, Option<u128>),
        refusal: Refusal,
        sealer: Option<Box<Sealer>>,
    ) -> Result<ExecutionOutcome, Fault> {
        let encode = |refusal: Refusal| RefusalMessage::from(refusal).encode_to_vec();
        let response = match sealer {
            None => Sealed::impersonal(encode(refusal.clone())),
            Some(mut sealer) => {
                let (state, fields) = (&self.writer.state, RefusalMessage::PERSONAL_FIELDS);
                let sealed = sealer.seal_refusal(state, refusal.clone(), fields, encode)?;
                match whole {
                    Some(whole) => sealer.add_fingerprint(state, sealed.borrowed(), whole)?,
                    None => sealed,
                }
            }
        };
        let record = NewRecord {
            tenant,
            method: REFUSED,
            response: response.borrowed(),
            idempotency_key,
            fingerprint,
            ..platform_record(RecordKind::Refuse, attempt)
        };
        self.entry().add_record(record, &RecordedEvents::default())?;
        Ok(ExecutionOutcome::TookEffect(Reply::Refused(refusal)))
    }

    /// Returns the reply for a refusal in the request table.
    pub(super) fn stored_refusal(&self, encoded: &[u8]) -> Refusal {
        let refusal = RefusalMessage::decode(encoded).unwrap_or_default();
        refusal.refusal(self.writer.service.schema())
    }

    /// Returns the outcome if the row of an import must not execute. `former` is the call under the
    /// former key of the row.
    fn check_mark(
        &mut self,
        (mark, former): (Mark<'_>, &KeyedCall<'_, '_>),
        tenant_name: &str,
        (attempt, disk_is_low): (&Attempt, bool),
    ) -> Result<Option<ExecutionOutcome>, Fault> {
        let reply = match mark.look_up(&self.writer.state, self.writer.limits.import_rows_max)? {
            KnownRow::New if mark.row.former_key.is_empty() => return Ok(None),
            KnownRow::New => {
                return self.check_former_key((mark, former), tenant_name, (attempt, disk_is_low));
            }
            KnownRow::Refused(refusal) => Reply::Refused(refusal),
            KnownRow::Imported => self.reply_to_imported_row(mark, former)?,
        };
        Ok(Some(ExecutionOutcome::NoEffect(reply)))
    }

    /// Returns the first response to a row, if it is still stored.
    fn reply_to_imported_row(
        &mut self,
        mark: Mark<'_>,
        former: &KeyedCall<'_, '_>,
    ) -> Result<Reply, Fault> {
        if let Some(own_key) = mark.response_key() {
            let own = self.look_up_key(mark.tenant, &own_key, (mark.fingerprint, None))?;
            for known in [own, self.recognize(former)?.1] {
                match known {
                    KnownKey::Answered(response) => return Ok(done(response, true)),
                    KnownKey::Unconfirmed => return Ok(unconfirmed_reply()),
                    KnownKey::New
                    | KnownKey::Expired
                    | KnownKey::Refused(_)
                    | KnownKey::DifferentRequest
                    | KnownKey::OtherCaller
                    | KnownKey::TableFull(_) => {}
                }
            }
        }
        Ok(Reply::Refused(ImportRow::imported_earlier()))
    }

    /// Like [`Self::check_mark`]. A row that took effect under its former key gets its mark now.
    fn check_former_key(
        &mut self,
        (mark, former): (Mark<'_>, &KeyedCall<'_, '_>),
        tenant_name: &str,
        (attempt, disk_is_low): (&Attempt, bool),
    ) -> Result<Option<ExecutionOutcome>, Fault> {
        let (_, known) = self.recognize(former)?;
        match self.outcome_of_key(known, tenant_name) {
            Some(ExecutionOutcome::NoEffect(reply @ Reply::Done { .. }))
                if self.entry().check_admission(attempt, disk_is_low).is_none() =>
            {
                self.entry().log(mark.tenant, &AdoptedRow::of(mark))?;
                Ok(Some(ExecutionOutcome::TookEffect(reply)))
            }
            outcome => Ok(outcome),
        }
    }

    /// Returns the outcome if a webhook must not execute.
    fn check_webhook(
        &mut self,
        (tenant, name): (TenantId, &str),
        key: &str,
    ) -> Result<Option<ExecutionOutcome>, Fault> {
        if mutant("webhook id ignored") {
            return Ok(None);
        }
        let known = match self.look_up_key(tenant, key, (0, None))? {
            // The sender repeats a webhook until it succeeds.
            KnownKey::Expired => KnownKey::Answered(Vec::new()),
            known => known,
        };
        Ok(self.outcome_of_key(known, name))
    }

    /// Returns `None` if the call can execute. `name` is that of its tenant.
    fn outcome_of_key(&mut self, known: KnownKey, name: &str) -> Option<ExecutionOutcome> {
        Some(match known {
            KnownKey::New => return None,
            KnownKey::Answered(response) => ExecutionOutcome::NoEffect(done(response, true)),
            KnownKey::Refused(refusal) => {
                ExecutionOutcome::NoEffect(Reply::RefusedEarlier(self.stored_refusal(&refusal)))
            }
            KnownKey::Unconfirmed => ExecutionOutcome::NoEffect(unconfirmed_reply()),
            KnownKey::DifferentRequest => refuse(
                Code::Aborted,
                "this Idempotency-Key was used for a different request; use a new key for each \
                 request. If this is a retry, the first attempt may have taken effect",
            ),
            KnownKey::Expired => refuse(
                Code::Aborted,
                "a request has taken effect under this Idempotency-Key, and its response has \
                 expired; read its result instead of sending it again, or use a new key for a new \
                 request",
            ),
            KnownKey::OtherCaller => refuse(
                Code::Aborted,
                "this request has probably taken effect under the same Idempotency-Key, before a login or a \
                 logout; read its result instead of sending it again",
            ),
            KnownKey::TableFull(max) => {
                self.writer.activity.count_rejection(name);
                let message = format!(
                    "tenant {name:?} has too many idempotency keys: its quota is {max}; retry when \
                     some have expired"
                );
                refuse_for(Reason::BacklogFull, message)
            }
        })
    }

    /// Adds a successful call to the open entry, unless it recorded no events or its response is
    /// too large to retain.
    fn record_call(
        &mut self,
        record: NewRecord<'_>,
        recorded: &RecordedEvents,
        savepoint: Savepoint,
    ) -> Result<CallRecord, Fault> {
        let (bytes, bytes_max) = (record.response.len(), self.writer.limits.response_bytes_max);
        if bytes > bytes_max {
            self.writer.state.rollback_to(savepoint);
            return Ok(CallRecord::TooLarge(format!(
                "the response has {bytes} bytes, and the limit is {bytes_max}; nothing was \
                 changed; request less data at once"
            )));
        }
        // With an idempotency key, the response is stored. Otherwise a later attempt could change
        // something after its caller has received this response.
        if recorded.is_empty() && record.idempotency_key.is_empty() {
            return Ok(CallRecord::NoEvents);
        }
        self.entry().add_record(record, recorded)?;
        Ok(CallRecord::Added)
    }
}

/// Only a request with a fingerprint finds its run again.
fn client_request<'r>(
    tenant: &'r str,
    key: Option<&'r str>,
    fingerprint: Option<u128>,
) -> ClientRequest<'r> {
    ClientRequest { tenant, key, fingerprint: fingerprint.map_or(0, |it| (it >> 64) as u64 | 1) }
}

/// Whether a successful call was added to the open entry.
enum CallRecord {
    Added,
    NoEvents,
    TooLarge(String),
}

fn failed_call(method: &'static str, failure: Failure) -> Result<ExecutionOutcome, Fault> {
    match failure {
        Failure::Refused(refusal) if function::is_compiling(&refusal) => {
            Ok(ExecutionOutcome::NoEffect(Reply::Retry(function::COMPILING)))
        }
        Failure::Refused(refusal) if Reason::IndexLoading.explains(&refusal) => {
            Ok(ExecutionOutcome::NoEffect(Reply::Retry(INDEX_LOADING)))
        }
        Failure::Refused(refusal) => Ok(ExecutionOutcome::NoEffect(Reply::Refused(refusal))),
        Failure::Bug(message) => {
            let reply = Reply::refused(
                Code::Internal,
                format!("the code of {method} failed; the request changed nothing: {message}"),
            );
            Ok(ExecutionOutcome::Bug { reply, method, message })
        }
        Failure::Fault(fault) => Err(fault),
    }
}

/// Hashes a request and the name of its caller, to recognize a different request with the same
/// idempotency key. The response to one caller must not be repeated to another.
pub fn fingerprint(caller: &Caller, method: &str, request: &[u8]) -> u128 {
    let mut hash = xxhash_rust::xxh3::Xxh3::new();
    hash.update(&(caller.name.len() as u64).to_le_bytes());
    hash.update(caller.name.as_bytes());
    hash.update(&(method.len() as u64).to_le_bytes());
    hash.update(method.as_bytes());
    hash.update(request);
    hash.digest128()
}
