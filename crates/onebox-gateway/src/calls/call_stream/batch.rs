//! Consecutive calls of a stream that travel together: only writes, or only reads.
//!
//! Invariants: each batch checks the token. Each call is checked against its tenants and roles.

use http::HeaderMap;
use onebox_service::attempt::ImportRow;
use onebox_service::identifiers::check_tenant_name;
use onebox_service::{Code, MethodId};

use super::input::Input;
use super::wire::{Decoder, Encoder, Envelope};
use crate::backend::{BatchAnswer, Call, Consistency, Pending, call_each};
use crate::bounds::limiter::Permit;
use crate::bounds::limits::{
    BATCH_SLOTS_MAX, CALL_OVERHEAD_BYTES, KEY_CHARS_MAX, LONG_REQUEST_BYTES, READ_SLOTS, SLOT_BYTES,
};
use crate::request::headers::{RequestHeaders, shown};
use crate::request::longest_text;
use crate::request::permissions::check_import;
use crate::request::problem::Problem;
use crate::state::call_traces::reject_streamed;
use crate::state::gateway::{Gateway, Protocol, forbidden_tenant};
use crate::state::logins::LoginCall;
use crate::state::retries;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Reads,
    Writes,
    /// Rows of an import. Other writes would overtake them in the queue of the leader.
    Imports,
    /// One call that reads before it writes, or concerns a login. It runs alone, to keep its place in
    /// the stream.
    Prepared,
}

impl Kind {
    /// Returns true if calls of the two kinds may be in flight together.
    pub(super) fn overlaps_with(self, next: Kind) -> bool {
        self == next && next != Kind::Prepared
    }
}

#[derive(Default)]
pub(super) struct Batch {
    /// For each message: the method of its call, or the reason for its rejection.
    messages: Vec<Result<MethodId, Box<Problem>>>,
    calls: Vec<Call>,
    /// Copies of the long requests, each with the position of its call.
    long_requests: Vec<(usize, MethodId, Vec<u8>)>,
    /// The positions of the calls that are rows of an import.
    import_rows: Vec<usize>,
    kind: Option<Kind>,
    slots: u32,
    /// Each method that writes, with the slots of one of its calls.
    slots_of_writes: Vec<(MethodId, u32)>,
    /// Counts the memory of the batch as response bytes, until the responses replace it.
    _memory: Option<Permit>,
    /// The token of the caller's login.
    login_token: Option<String>,
    is_of_person: bool,
}

impl Batch {
    /// Takes the next buffered messages.
    ///
    /// # Errors
    /// The token is no longer valid.
    pub(super) fn take(
        gateway: &Gateway,
        headers: &HeaderMap,
        input: &mut Input,
        protocol: Protocol,
    ) -> Result<Batch, Box<Problem>> {
        let (headers, tenants) = gateway.parse_headers_and_tenants(headers)?;
        let (mut batch, mut decoder) = (Batch::default(), Decoder::default());
        let mut bytes = 0;
        while batch.slots < BATCH_SLOTS_MAX
            && let Some(message) = input.peek()
        {
            // A compressed message is shorter than its request.
            let (length, mut size) = (message.len(), 0);
            let is_blank = matches!(protocol, Protocol::Json) && message.trim_ascii().is_empty();
            if !is_blank {
                let bytes_max = gateway.settings.body_bytes_max;
                let envelope = decoder.decode(message, protocol, bytes_max);
                size = match (protocol, message) {
                    (Protocol::Grpc, [1..=255, ..]) => {
                        envelope.as_ref().map_or(bytes_max, Envelope::bytes).max(length)
                    }
                    _ => length,
                };
                let call =
                    envelope.and_then(|it| call_of(gateway, &headers, &tenants, it, protocol));
                if !batch.add(gateway, call, size) {
                    break;
                }
            }
            input.consume(length);
            bytes += size;
        }
        if let Some(Err(first)) = batch.messages.iter().find(|message| message.is_err()) {
            reject_streamed(gateway, &headers, first.refusal.code);
        }
        let mut memory = gateway.empty_response_permit();
        bytes += batch.long_requests.iter().map(|(_, _, copy)| copy.len()).sum::<usize>();
        memory.grow_past_limit(bytes + batch.messages.len() * CALL_OVERHEAD_BYTES);
        let (login_token, is_of_person) = (headers.login_token, headers.kind.is_person());
        Ok(Batch { _memory: Some(memory), login_token, is_of_person, ..batch })
    }

    /// Returns false, and adds nothing, if the call needs another batch.
    fn add(&mut self, gateway: &Gateway, call: Result<Call, Box<Problem>>, bytes: usize) -> bool {
        let mut slots = bytes.div_ceil(SLOT_BYTES) as u32;
        match call {
            Ok(call) => {
                let read_only = gateway.schema().info(call.method).read_only;
                let is_import = call.key.as_deref().and_then(ImportRow::decode).is_some();
                let kind = match gateway.service.preparation(call.method) {
                    Some(_) => Kind::Prepared,
                    None if is_import && !read_only => Kind::Imports,
                    None if gateway.conventions.concerns_logins(call.method) => Kind::Prepared,
                    None if read_only => Kind::Reads,
                    None => Kind::Writes,
                };
                if self.kind.is_some_and(|earlier| !earlier.overlaps_with(kind)) {
                    return false;
                }
                self.kind = Some(kind);
                if read_only {
                    slots = slots.max(READ_SLOTS);
                } else {
                    let of_method = gateway.streamed_writes.slots_of(call.method);
                    if self.slots_of_writes.iter().all(|(method, _)| *method != call.method) {
                        self.slots_of_writes.push((call.method, of_method));
                    }
                    slots = slots.max(of_method);
                }
                self.messages.push(Ok(call.method));
                if call.body.len() >= LONG_REQUEST_BYTES {
                    self.long_requests.push((self.calls.len(), call.method, call.body.clone()));
                }
                if is_import {
                    self.import_rows.push(self.calls.len());
                }
                self.calls.push(call);
            }
            Err(problem) => self.messages.push(Err(problem)),
        }
        self.slots = (self.slots + slots).min(BATCH_SLOTS_MAX);
        true
    }

    /// Returns the kind of the calls, or `None` without a valid call.
    pub(super) fn kind(&self) -> Option<Kind> {
        self.kind
    }

    /// The slots that the batch needs in a window.
    pub(super) fn slots(&self) -> u32 {
        self.slots
    }

    pub(super) fn slots_of_writes(&self) -> &[(MethodId, u32)] {
        &self.slots_of_writes
    }

    /// Returns the partition of the first call.
    pub(super) fn partition(&self, gateway: &Gateway) -> u32 {
        let of_call = |call: &Call| gateway.backend.partition_for(&call.tenant, &call.consistency);
        self.calls.first().and_then(of_call).unwrap_or_default()
    }

    /// Passes the calls to the node.
    pub(super) fn start(&mut self, gateway: &Gateway) -> Pending<Vec<BatchAnswer>> {
        let mut calls = std::mem::take(&mut self.calls);
        if let (Some(Kind::Prepared), [call]) = (self.kind, &mut calls[..]) {
            match LoginCall::begin(gateway, call, (self.is_of_person, self.login_token.take())) {
                Ok(None) => {}
                Ok(Some(login)) => {
                    let answers = call_each(&*gateway.backend, calls);
                    return Box::pin(async move {
                        let mut answers = answers.await;
                        login.finish(&mut answers[0].outcome);
                        answers
                    });
                }
                Err(problem) => {
                    self.messages
                        .iter_mut()
                        .filter(|it| it.is_ok())
                        .zip([problem])
                        .for_each(|(it, why)| *it = Err(why));
                    (self.long_requests, self.import_rows) = Default::default();
                    calls.clear();
                }
            }
        }
        match self.kind {
            Some(Kind::Writes | Kind::Imports) => gateway.backend.write_batch(calls),
            Some(Kind::Reads | Kind::Prepared) | None => call_each(&*gateway.backend, calls),
        }
    }

    /// Counts the rows of imports, and reports those that took effect earlier as repeated.
    fn finish_import_rows(&self, gateway: &Gateway, answers: &mut [BatchAnswer]) {
        let (mut imported, mut repeated, mut failed) = (0, 0, 0);
        for position in &self.import_rows {
            let answer = &mut answers[*position];
            if answer.outcome.as_ref().is_err_and(ImportRow::is_imported_earlier) {
                (answer.outcome, answer.repeated) = (Ok(Vec::new()), true);
            }
            match answer.outcome {
                Ok(_) if answer.repeated => repeated += 1,
                Ok(_) => imported += 1,
                Err(_) => failed += 1,
            }
        }
        gateway.metrics.count_import_rows([imported, repeated, failed]);
    }

    /// Encodes one response for each message, and counts the calls.
    pub(super) fn encode(
        self,
        gateway: &Gateway,
        mut answers: Vec<BatchAnswer>,
        protocol: Protocol,
    ) -> Vec<u8> {
        self.finish_import_rows(gateway, &mut answers);
        for (position, method, request) in self.long_requests {
            if let Err(refusal) = &mut answers[position].outcome {
                longest_text::add_field(refusal, gateway.schema(), method, &request);
            }
        }
        let (mut answers, mut encoder) = (answers.into_iter(), Encoder::new(gateway, protocol));
        let is_replaced = self.kind == Some(Kind::Reads) && gateway.response_bytes.is_exhausted();
        let encode = |message: Result<MethodId, Box<Problem>>| match message {
            Ok(_) if is_replaced => {
                ("(rejected)", encoder.error(&Problem::overloaded("response bytes"), "", ""))
            }
            Ok(method) => {
                let answer = answers.next().expect("the node answers every call");
                (gateway.schema().info(method).name, encoder.answer(method, answer))
            }
            Err(problem) => ("(rejected)", encoder.error(&problem, "", "")),
        };
        let labels: Vec<_> = self.messages.into_iter().map(encode).collect();
        for equal in labels.chunk_by(PartialEq::eq) {
            let (method, code) = equal[0];
            gateway.metrics.count_streamed_calls(method, code, equal.len());
        }
        encoder.finish()
    }
}

/// Validates and authorizes a call. `tenants` are those of the token, or empty for all.
fn call_of(
    gateway: &Gateway,
    headers: &RequestHeaders,
    tenants: &[String],
    Envelope { method, request, key, tenant, import, row, epoch }: Envelope<'_>,
    protocol: Protocol,
) -> Result<Call, Box<Problem>> {
    let method = gateway.schema().method(&method).ok_or_else(|| {
        let message = format!("there is no method {:?}; GET / lists all methods", shown(&method));
        Problem::new(Code::Unimplemented, message)
    })?;
    let info = gateway.schema().info(method);
    gateway.authorize(method, headers)?;
    let tenant = if tenant.is_empty() { headers.tenant.clone() } else { tenant.into_owned() };
    check_tenant_name(&tenant).map_err(Problem::invalid)?;
    if !tenants.is_empty() && !tenants.contains(&tenant) {
        return Err(forbidden_tenant(&tenant));
    }
    if key.len() > KEY_CHARS_MAX || !key.bytes().all(|byte| (0x20..0x7f).contains(&byte)) {
        return Err(Problem::invalid(format!(
            "an idempotency key must have at most {KEY_CHARS_MAX} characters of printable ASCII"
        )));
    }
    let key = if import.is_empty() && row.is_empty() && epoch.is_none() {
        key
    } else {
        check_import(&headers.caller)?;
        ImportRow::check_part("the name of an import", &import).map_err(Problem::invalid)?;
        ImportRow::check_part("the `row` of an import", &row).map_err(Problem::invalid)?;
        let row = match epoch {
            Some(epoch) => ImportRow::in_epoch(epoch, &row).into(),
            None => row,
        };
        ImportRow { import: &import, row: &row, former_key: &key }.encode().into()
    };
    let body = match protocol {
        Protocol::Grpc => gateway
            .service
            .check_times(method, request)
            .and_then(|()| gateway.service.request_from_binary(method, request)),
        Protocol::Json => gateway.service.request_from_json(method, request, &[]),
    };
    let consistency = headers.consistency.as_ref().filter(|_| info.read_only);
    let mut call = Call {
        method,
        tenant,
        key: (!key.is_empty() && !info.read_only).then(|| key.into_owned()),
        caller: headers.caller.clone(),
        consistency: consistency.map_or(Consistency::Linearizable, |(given, _)| given.clone()),
        deadline: headers.timeout,
        trace: headers.trace,
        body: body.map_err(Problem::bad_request)?,
    };
    retries::describe(gateway, &mut call, headers.kind);
    Ok(call)
}
