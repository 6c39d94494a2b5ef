//! The steps of a feature that run outside the writer: slow work, secrets and entropy.
//!
//! ```text
//!  read ──► prepare ──► run ──► finish
//!  reader   gateway     writer  gateway
//! ```
//!
//! Invariants: only `prepare` receives the secret fields of a request. Its output replaces any
//! value from the caller. Only `run` can refuse, so each decision has a place in the log's order.

use prost::Message;

use crate::interfaces::function_runtime::ModuleId;
use crate::values::failure::{Failure, guarded};
use crate::{Code, Feature, Method, MethodId, Outcome, Reader, Refusal, Service};

/// The steps before and after a feature whose request has a field marked `prepared`.
pub trait Prepare: Feature + PreparedMethod {
    /// The data that `prepare` needs from the tables: any message, or `()`.
    type Input: Message + Default;

    /// Reads tables, like a linearizable query. The rows can change before the feature runs, so
    /// the feature must check that the output of `prepare` still applies.
    fn read(reader: &Reader<'_>, request: Self::Request) -> Self::Input;

    /// Computes the `prepared` field. Runs again when a caller repeats an idempotency key.
    fn prepare(
        request: &Self::Request,
        input: Self::Input,
        entropy: &mut Entropy,
        signer: &Signer,
    ) -> Self::Output;

    /// Completes the response, for example with a token. onebox does not store the changes. Runs
    /// on a network thread, and must take only microseconds.
    ///
    /// After a repeated idempotency key, `response` belongs to the first request, and `output` to
    /// the repetition. Until format 7 is active, the two requests can have different secret fields.
    fn finish(_response: &mut Self::Response, _output: Self::Output, _signer: &Signer) {}
}

/// A method whose request has a field marked `prepared`. Generated code implements this trait.
pub trait PreparedMethod: Method {
    /// The message of the field.
    type Output;
    /// Returns the field.
    fn output(request: &mut Self::Request) -> &mut Option<Self::Output>;
}

/// Random bytes for one request. On a node they are unpredictable, and the log has no seed.
pub struct Entropy(blake3::OutputReader);

impl Entropy {
    /// Returns the stream of a seed.
    pub fn new(seed: &[u8]) -> Entropy {
        Entropy(blake3::Hasher::new().update(seed).finalize_xof())
    }

    /// Returns the entropy of the request under test in every spec.
    pub fn of_specs() -> Entropy {
        Entropy::new(&[])
    }

    /// Returns the next bytes.
    pub fn bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.0.fill(&mut bytes);
        bytes
    }
}

/// Computes MACs with a key of the tenant. All nodes of a cluster have the key. The log, the
/// archive and backups do not.
#[derive(Clone, Copy)]
pub struct Signer([u8; 32]);

impl Signer {
    /// Derives the key of a tenant.
    pub fn new(cluster_key: &[u8; 32], tenant: &str) -> Signer {
        let mut key = blake3::Hasher::new_derive_key("onebox signer of a tenant, version 1");
        Signer(key.update(cluster_key).update(tenant.as_bytes()).finalize().into())
    }

    /// Returns the signer of every spec.
    pub fn of_specs() -> Signer {
        Signer([0; 32])
    }

    /// Returns the MAC of a message (keyed BLAKE3). Compare MACs in constant time.
    pub fn sign(&self, message: &[u8]) -> [u8; 32] {
        blake3::keyed_hash(&self.0, message).into()
    }
}

/// The steps of a [`Prepare`] for encoded messages.
#[derive(Clone, Copy)]
pub struct Preparation {
    method: MethodId,
    steps: Steps,
}

#[derive(Clone, Copy)]
enum Steps {
    Compiled(&'static dyn EncodedSteps),
    /// [`Service::run_loaded_step`] has the code. The module is known after `read`.
    Loaded(&'static dyn PreparedField, Option<ModuleId>),
}

/// The `prepared` field of a request.
#[doc(hidden)]
pub trait PreparedField: Sync {
    /// Returns the request without the field, if it has the field.
    fn remove_output(&self, request: &[u8]) -> Option<Vec<u8>>;
}

/// The step `prepare` or `finish` of a service whose code is loaded at run time.
#[doc(hidden)]
pub struct LoadedStep<'a> {
    pub method: MethodId,
    /// The module that has run `read`. The result of `read` begins with this id.
    pub module: Option<ModuleId>,
    pub request: &'a [u8],
    /// The result of `read`, or the response.
    pub input: &'a [u8],
    /// Only `prepare` has it.
    pub entropy: Option<&'a mut Entropy>,
    pub signer: &'a Signer,
}

impl Preparation {
    /// Returns the steps of a method.
    pub fn of<P: Prepare + Sync>(steps: &'static P) -> Preparation {
        Preparation { method: P::ID, steps: Steps::Compiled(steps) }
    }

    #[doc(hidden)]
    pub fn loaded(method: MethodId, field: &'static dyn PreparedField) -> Preparation {
        Preparation { method, steps: Steps::Loaded(field, None) }
    }

    /// Binds the later steps to the version of a pushed service that has run `read`.
    #[doc(hidden)]
    pub fn after_read(mut self, input: &[u8]) -> Preparation {
        if let Steps::Loaded(_, module) = &mut self.steps {
            *module = input.first_chunk().copied().map(ModuleId);
        }
        self
    }

    fn remove_output(self, request: &[u8]) -> Option<Vec<u8>> {
        match self.steps {
            Steps::Compiled(steps) => steps.remove_output(request),
            Steps::Loaded(field, _) => field.remove_output(request),
        }
    }

    /// Returns true if a request has its `prepared` field.
    pub fn has_output(self, request: &[u8]) -> bool {
        self.remove_output(request).is_some()
    }

    /// Returns a request without its secret fields and its `prepared` field. This part is the
    /// request of `read`, and identifies the request under an idempotency key.
    pub fn public_part(self, service: &dyn Service, request: &[u8]) -> Vec<u8> {
        let request = service.redact_request(self.method, request);
        self.remove_output(&request).unwrap_or_else(|| request.into_owned())
    }

    /// Runs `prepare` on the result of `read`. Returns the request for the feature.
    ///
    /// # Errors
    /// INTERNAL after a panic.
    pub fn prepare(
        self,
        service: &dyn Service,
        request: &[u8],
        input: &[u8],
        mut entropy: Entropy,
        signer: &Signer,
    ) -> Outcome<Vec<u8>> {
        let prepared = guarded(|| match self.after_read(input).steps {
            Steps::Compiled(steps) => Ok(steps.prepare(request, input, &mut entropy, signer)),
            Steps::Loaded(_, module) => {
                let step = LoadedStep {
                    method: self.method,
                    module,
                    request,
                    input,
                    entropy: Some(&mut entropy),
                    signer,
                };
                service.run_loaded_step(step).map(Some).map_err(Failure::Refused)
            }
        });
        match prepared {
            Err(Failure::Refused(refusal)) => Err(refusal),
            Ok(Some(request)) => Ok(service.redact_request(self.method, &request).into_owned()),
            Ok(None) | Err(_) => Err(self.failure(service, "prepare", Code::Internal)),
        }
    }

    /// Runs `finish`. `request` is the result of [`prepare`](Self::prepare).
    ///
    /// # Errors
    /// UNKNOWN after a panic, because the feature may have recorded events.
    pub fn finish(
        self,
        service: &dyn Service,
        request: &[u8],
        response: &[u8],
        signer: &Signer,
    ) -> Outcome<Vec<u8>> {
        // The result must not depend on whether the response is a stored one.
        let response = service.redact_response(self.method, response);
        let finished = guarded(|| match self.steps {
            Steps::Compiled(steps) => Ok(steps.finish(request, &response, signer)),
            Steps::Loaded(_, module) => {
                let step = LoadedStep {
                    method: self.method,
                    module,
                    request,
                    input: &response,
                    entropy: None,
                    signer,
                };
                Ok(service.run_loaded_step(step).ok())
            }
        });
        finished.ok().flatten().ok_or_else(|| self.failure(service, "finish", Code::Unknown))
    }

    /// Omits the message of the panic, which may quote a secret.
    fn failure(self, service: &dyn Service, step: &str, code: Code) -> Refusal {
        let name = service.schema().info(self.method).name;
        Refusal::platform(code, format!("the step {step} of {name} failed; see the node's output"))
    }
}

/// Each function returns `None` if a message cannot be decoded, or lacks a needed output.
trait EncodedSteps: Sync {
    fn remove_output(&self, request: &[u8]) -> Option<Vec<u8>>;
    fn prepare(&self, request: &[u8], input: &[u8], _: &mut Entropy, _: &Signer)
    -> Option<Vec<u8>>;
    fn finish(&self, request: &[u8], response: &[u8], _: &Signer) -> Option<Vec<u8>>;
}

impl<P: Prepare + Sync> EncodedSteps for P {
    fn remove_output(&self, request: &[u8]) -> Option<Vec<u8>> {
        let mut request = P::Request::decode(request).ok()?;
        P::output(&mut request).take().map(|_| request.encode_to_vec())
    }

    fn prepare(
        &self,
        request: &[u8],
        input: &[u8],
        entropy: &mut Entropy,
        signer: &Signer,
    ) -> Option<Vec<u8>> {
        let (mut request, input) =
            (P::Request::decode(request).ok()?, P::Input::decode(input).ok()?);
        *P::output(&mut request) = None;
        let output = <P as Prepare>::prepare(&request, input, entropy, signer);
        *P::output(&mut request) = Some(output);
        Some(request.encode_to_vec())
    }

    fn finish(&self, request: &[u8], response: &[u8], signer: &Signer) -> Option<Vec<u8>> {
        let output = P::output(&mut P::Request::decode(request).ok()?).take()?;
        let mut response = P::Response::decode(response).ok()?;
        <P as Prepare>::finish(&mut response, output, signer);
        Some(response.encode_to_vec())
    }
}
