//! Collects samples of the requests that are not in the log: refusals, writes without events, and
//! reads. The archiver uploads the samples, and `replay` executes them
//! again.
//!
//! Invariant: a sample reaches the buffer only after the commit of all writes that its request saw.

use std::borrow::Cow;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use onebox_service::{
    Code, Context, Failure, MethodId, Reason, Refusal, Schema, Service, function,
};
use onebox_store::LogIndex;
use onebox_store::state::{Chain, State};
use prost::Message;

use crate::limits::{SAMPLE_BYTES_MAX, SAMPLES_BYTES_MAX};
use crate::log::refusal_message::RefusalMessage;

/// The offset of a request that saw a whole entry.
pub const AFTER_ENTRY: u32 = u32::MAX;

/// A request with its result. FORMAT.md describes the fields.
#[derive(Clone, PartialEq, Message)]
pub struct Sample {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) offset: u32,
    #[prost(uint64, tag = "3")]
    pub tenant: u64,
    #[prost(fixed64, tag = "4")]
    pub time: u64,
    #[prost(fixed64, tag = "5")]
    pub seed: u64,
    #[prost(string, tag = "6")]
    pub caller: String,
    #[prost(string, repeated, tag = "7")]
    pub roles: Vec<String>,
    #[prost(bool, tag = "8")]
    pub has_all_roles: bool,
    #[prost(string, tag = "9")]
    pub method: String,
    #[prost(bytes = "vec", tag = "10")]
    pub request: Vec<u8>,
    #[prost(bytes = "vec", tag = "11")]
    pub response: Vec<u8>,
    #[prost(message, optional, tag = "12")]
    pub refusal: Option<RefusalMessage>,
}

/// A request that has recorded no events.
#[derive(Debug, Clone, Copy)]
pub struct Unlogged<'u> {
    /// The method.
    pub method: MethodId,
    /// The encoded request.
    pub body: &'u [u8],
    /// The environment in which the request ran.
    pub context: &'u Context<'u>,
    /// The encoded response, or the failure.
    pub result: &'u Result<Vec<u8>, Failure>,
}

/// The samples that wait for an upload. A replica shares the buffer with its readers.
#[derive(Debug)]
pub struct SampleBuffer {
    quota: u32,
    /// The samples of this interval, for each method and kind of result.
    counts: Vec<AtomicU32>,
    /// The samples, and their size in bytes.
    waiting: Mutex<(Vec<Sample>, usize)>,
}

/// The counts for the methods of later pushes. Further methods share their quota with others.
const SPARE_COUNTS: usize = 4_096;

/// Returns the number of kinds of results: a response, each code, and each declared refusal.
fn kinds(schema: &Schema) -> usize {
    1 + Code::Unauthenticated as usize + schema.refusals.len()
}

impl SampleBuffer {
    pub(crate) fn new(service: &dyn Service, quota: u32) -> SampleBuffer {
        let (schema, spare) = (service.schema(), service.pushed().map_or(0, |_| SPARE_COUNTS));
        let counts =
            (0..schema.methods.len() * kinds(schema) + spare).map(|_| AtomicU32::new(0)).collect();
        SampleBuffer { quota, counts, waiting: Mutex::default() }
    }

    /// Offers a read of the committed state as of an entry.
    pub fn offer_read(&self, service: &dyn Service, read: Unlogged<'_>, index: LogIndex) {
        // The build that replays the read may need its caller.
        if !read.context.caller.is_withheld()
            && let Some(sample) = self.select(service, read)
        {
            self.push(sample, index);
        }
    }

    /// Returns a sample without a position, if the quota has room. Takes no lock.
    fn select(&self, service: &dyn Service, request: Unlogged<'_>) -> Option<Sample> {
        let (Unlogged { method, body, context, result }, schema) = (request, service.schema());
        let panicked = Refusal::from(Code::Internal);
        let (response, refusal) = match result {
            Ok(response) => (&response[..], None),
            Err(Failure::Refused(refusal)) if function::is_compiling(refusal) => return None,
            Err(Failure::Refused(refusal)) if Reason::IndexLoading.explains(refusal) => {
                return None;
            }
            Err(Failure::Refused(refusal)) => (&[][..], Some(refusal)),
            Err(Failure::Bug(_)) => (&[][..], Some(&panicked)),
            Err(Failure::Fault(_)) => return None,
        };
        let kind = refusal.map_or(0, |refusal| {
            let declared = schema.refusals.iter().position(|info| info.name == refusal.kind);
            declared.map_or(refusal.code as usize, |position| kinds(schema) - 1 - position)
        });
        let count =
            &self.counts[(usize::from(method.0) * kinds(schema) + kind) % self.counts.len()];
        let refusal_bytes =
            refusal.map_or(0, |refusal| refusal.message.len() + refusal.detail.len());
        if count.load(Ordering::Relaxed) >= self.quota
            || body.len() + response.len() + refusal_bytes > SAMPLE_BYTES_MAX
            || count.fetch_add(1, Ordering::Relaxed) >= self.quota
            || has_secrets(service, method, body)
            || service.personal_fields().is_some_and(|fields| {
                let info = schema.info(method);
                [info.request, refusal.map_or(info.response, |it| it.kind)]
                    .into_iter()
                    .any(|name| fields.has(name))
            })
        {
            return None;
        }
        Some(Sample {
            index: 0,
            offset: AFTER_ENTRY,
            tenant: context.tenant.0,
            time: context.now.0,
            seed: context.seed,
            caller: context.caller.name.clone(),
            roles: context.caller.roles.clone(),
            has_all_roles: context.caller.has_all_roles,
            method: schema.info(method).name.to_owned(),
            request: body.to_vec(),
            response: service.redact_response(method, response).into_owned(),
            refusal: refusal.cloned().map(|mut refusal| {
                // The text can quote a row, and a replay does not compare it.
                if service.personal_fields().is_some() {
                    refusal.message.clear();
                }
                RefusalMessage::from(refusal)
            }),
        })
    }

    fn push(&self, sample: Sample, LogIndex(index): LogIndex) {
        let (samples, bytes) = &mut *self.lock();
        if *bytes + sample.encoded_len() <= SAMPLES_BYTES_MAX {
            *bytes += sample.encoded_len();
            samples.push(Sample { index, ..sample });
        }
    }

    pub(crate) fn renew_quotas(&self) {
        self.counts.iter().for_each(|count| count.store(0, Ordering::Relaxed));
    }

    pub(crate) fn take(&self) -> Vec<Sample> {
        std::mem::take(&mut *self.lock()).0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lock().0.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, (Vec<Sample>, usize)> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns true if the type of a request has secret fields.
pub fn has_secrets(service: &dyn Service, method: MethodId, body: &[u8]) -> bool {
    matches!(service.redact_request(method, body), Cow::Owned(_))
}

/// Holds the samples of a leader until the entries that their requests saw are committed.
#[derive(Debug, Default)]
pub(crate) struct Sampler {
    /// `None` if the replica takes no samples.
    pub(crate) buffer: Option<Arc<SampleBuffer>>,
    open: Vec<Sample>,
    /// Each sample with the hash chain after its entry.
    sealed: Vec<(Chain, Sample)>,
}

impl Sampler {
    /// Offers a write that ran after `offset` bytes of the open entry's records.
    pub(crate) fn offer(
        &mut self,
        service: &dyn Service,
        write: Unlogged<'_>,
        state: &State,
        offset: usize,
    ) {
        let Some(buffer) = &self.buffer else { return };
        let Some(sample) = buffer.select(service, write) else { return };
        if offset > 0 {
            self.open.push(Sample { offset: offset as u32, ..sample });
        } else if state.entries_in_flight() > 0 {
            self.sealed.push((state.chain(), sample));
        } else {
            buffer.push(sample, state.applied().index);
        }
    }

    pub(crate) fn seal(&mut self, chain: Chain) {
        self.sealed.extend(self.open.drain(..).map(|sample| (chain, sample)));
    }

    pub(crate) fn commit(&mut self, index: LogIndex, chain: Chain) {
        let Some(buffer) = &self.buffer else { return };
        for (_, sample) in self.sealed.extract_if(.., |(after, _)| *after == chain) {
            buffer.push(sample, index);
        }
    }

    /// Discards all held samples, because an entry was undone.
    pub(crate) fn undo(&mut self) {
        self.open.clear();
        self.sealed.clear();
    }
}
