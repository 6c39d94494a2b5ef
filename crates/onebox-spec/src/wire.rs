//! The protocol `onebox.spec.v1`, which runs specs on other implementations of a service. Messages
//! are encoded as protobuf or JSON.

use std::sync::Arc;

use onebox_service::dialogue::SpecStep;
use onebox_service::spec::{Given, SPEC_TIME, Spec, Then, empty_spec};
use onebox_service::{
    BadRequest, Code, Duration, EncodedEvent, Event, Fault, MethodId, Refusal, Service,
};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, ReflectMessage};
use prost_types::Any;

use crate::catalogue::{Catalogue, DURATION, Role};
use crate::run::{Runner, SpecFailure, SpecResult, compare};
use crate::{Mode, dialogue, text};

/// The generated messages of the protocol.
#[allow(missing_docs, clippy::all, clippy::pedantic, unreachable_pub)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/onebox.spec.v1.rs"));
}

use v1::{AboutResponse, RunRequest, RunResponse, Status};

/// The encoded `FileDescriptorSet` of the protocol.
pub static DESCRIPTORS: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/onebox.spec.v1.descriptors"));

/// The prefix of type names in `google.protobuf.Any`.
const TYPE_URL: &str = "type.googleapis.com/";

/// The encoding of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// Canonical proto3 JSON.
    Json,
    /// Binary protobuf.
    Binary,
}

/// Encodes and decodes the messages of the protocol, which contain messages of the service.
#[derive(Debug, Clone)]
pub struct Codec {
    catalogue: Catalogue,
    pool: DescriptorPool,
}

impl Codec {
    /// Creates a codec for the messages of a service.
    ///
    /// # Panics
    /// Panics if the generated descriptors are invalid.
    #[must_use]
    pub fn new(catalogue: &Catalogue) -> Codec {
        let mut pool = catalogue.pool().clone();
        pool.decode_file_descriptor_set(DESCRIPTORS)
            .expect("the descriptors of the protocol are valid");
        Codec { catalogue: catalogue.clone(), pool }
    }

    /// Encodes the message `name` of the protocol.
    ///
    /// # Errors
    /// Returns a description if the message contains an unknown message type.
    pub fn write(
        &self,
        form: Encoding,
        name: &str,
        message: &impl Message,
    ) -> Result<Vec<u8>, String> {
        match form {
            Encoding::Binary => Ok(message.encode_to_vec()),
            Encoding::Json => {
                let mut dynamic = self.dynamic(name);
                dynamic
                    .transcode_from(message)
                    .map_err(|error| format!("cannot encode {name}: {error}"))?;
                serde_json::to_vec(&dynamic)
                    .map_err(|error| format!("cannot encode {name} as JSON: {error}"))
            }
        }
    }

    /// Decodes the message `name` of the protocol.
    ///
    /// # Errors
    /// Returns the reason and the position if the bytes are invalid.
    pub fn read<M: Message + Default>(
        &self,
        form: Encoding,
        name: &str,
        bytes: &[u8],
    ) -> Result<M, BadRequest> {
        let bad = |problem: String, at| BadRequest { problem, field: String::new(), at };
        match form {
            Encoding::Binary => M::decode(bytes)
                .map_err(|error| bad(format!("cannot decode {name}: {error}"), None)),
            Encoding::Json => {
                let mut json = serde_json::Deserializer::from_slice(bytes);
                let failed = |error: serde_json::Error| {
                    let (line, column) = (error.line(), error.column());
                    let words = error.to_string();
                    let words = words
                        .strip_suffix(&format!(" at line {line} column {column}"))
                        .unwrap_or(&words);
                    bad(words.to_owned(), (line > 0).then_some((line, column.max(1))))
                };
                let dynamic =
                    DynamicMessage::deserialize(self.dynamic(name).descriptor(), &mut json)
                        .map_err(failed)?;
                json.end().map_err(failed)?;
                dynamic
                    .transcode_to()
                    .map_err(|error| bad(format!("cannot decode {name}: {error}"), None))
            }
        }
    }

    fn dynamic(&self, name: &str) -> DynamicMessage {
        let full = format!("onebox.spec.v1.{name}");
        let descriptor = self.pool.get_message_by_name(&full);
        DynamicMessage::new(
            descriptor.unwrap_or_else(|| panic!("the protocol has no message {name}")),
        )
    }

    /// Converts a spec to a request.
    #[must_use]
    pub fn request(&self, spec: &Spec) -> RunRequest {
        let of_request =
            |method: MethodId, bytes: &[u8]| any(self.catalogue.schema.info(method).request, bytes);
        let given = spec.given.iter().map(|given| match given {
            Given::Event(event) => self.event(event),
            Given::Request(method, bytes) => of_request(*method, bytes),
            Given::Wait(duration) => any(DURATION, &duration.encode_to_vec()),
        });
        RunRequest {
            given: given.collect(),
            inputs: dialogue::inputs(&spec.then).map(|(_, it)| self.event(&it.into())).collect(),
            when: Some(of_request(spec.method, &spec.request)),
            next_id: spec.next_id,
            tenant: if spec.tenant == "default" { String::new() } else { spec.tenant.clone() },
            caller: spec.caller.clone(),
            at: (spec.at != SPEC_TIME).then(|| text::protobuf_time(spec.at)),
        }
    }

    fn event(&self, event: &EncodedEvent) -> Any {
        let name = self
            .catalogue
            .event(event.event)
            .map_or_else(String::new, |event| event.full_name().to_owned());
        any(&name, &event.bytes)
    }

    /// Converts a request to a spec. The expected result has only the inputs of the dialogue.
    fn spec(&self, request: RunRequest) -> Result<Spec, BadRequest> {
        let bad = |field: String, problem: String| BadRequest { problem, field, at: None };
        let mut given = Vec::with_capacity(request.given.len());
        for (position, message) in request.given.into_iter().enumerate() {
            let field = format!("given[{position}]");
            given.push(
                match self.role(&message).map_err(|problem| bad(field.clone(), problem))? {
                    Role::Event(event) => {
                        Given::Event(EncodedEvent { event, bytes: message.value })
                    }
                    Role::Request(method) => Given::Request(method, message.value),
                    Role::Wait => Given::Wait(
                        Duration::decode(&message.value[..])
                            .map_err(|error| bad(field, error.to_string()))?,
                    ),
                    Role::Response | Role::Refusal(_) | Role::Other => {
                        return Err(bad(
                            field,
                            format!("{} is neither an event nor a request", name_of(&message)),
                        ));
                    }
                },
            );
        }
        let when = request
            .when
            .ok_or_else(|| bad("when".to_owned(), "the request to run is missing".to_owned()))?;
        let Role::Request(method) =
            self.role(&when).map_err(|problem| bad("when".to_owned(), problem))?
        else {
            return Err(bad(
                "when".to_owned(),
                format!("{} is not the request of a method", name_of(&when)),
            ));
        };
        let input = |(position, input): (usize, &Any)| match SpecStep::decode(&input.value[..]) {
            Ok(step) if name_of(input) == SpecStep::NAME && step.is_input() => Ok(step.into()),
            Ok(_) | Err(_) => Err(bad(
                format!("inputs[{position}]"),
                "expected a onebox.SpecStep that is an input".to_owned(),
            )),
        };
        let events = request
            .inputs
            .iter()
            .enumerate()
            .map(input)
            .collect::<Result<Vec<EncodedEvent>, _>>()?;
        let at = match request.at {
            None => SPEC_TIME,
            Some(at) => text::log_time(at).ok_or_else(|| {
                bad("at".to_owned(), "the time is before 1970 or too far in the future".to_owned())
            })?,
        };
        Ok(Spec {
            tenant: if request.tenant.is_empty() { "default".to_owned() } else { request.tenant },
            caller: request.caller,
            at,
            next_id: request.next_id,
            given,
            method,
            request: when.value,
            then: Then::Returns { response: Vec::new(), events },
            ..empty_spec("", ("", 0))
        })
    }

    fn role(&self, message: &Any) -> Result<Role, String> {
        let found = self.catalogue.pool().get_message_by_name(name_of(message));
        found
            .map(|message| self.catalogue.role(&message))
            .ok_or_else(|| format!("unknown message type {:?}", message.type_url))
    }

    fn response(&self, method: MethodId, then: Then) -> RunResponse {
        match then {
            Then::Returns { response, events } => RunResponse {
                response: Some(any(self.catalogue.schema.info(method).response, &response)),
                events: events.iter().map(|event| self.event(event)).collect(),
                status: Some(Status::default()),
            },
            Then::Refused(Refusal { code, kind, message, detail }) => {
                let details = if kind.is_empty() { Vec::new() } else { vec![any(kind, &detail)] };
                RunResponse {
                    response: None,
                    events: Vec::new(),
                    status: Some(Status { code: code as i32, message, details }),
                }
            }
        }
    }

    /// Compares the response of another implementation with the expected result of a spec. The
    /// response and the events must be equal. For a refusal the code must be equal, and also the
    /// fields if the other implementation sent them. Texts are not compared.
    ///
    /// # Errors
    /// Returns the differences.
    pub fn check_response(&self, spec: &Spec, answer: &RunResponse) -> SpecResult {
        let failure = |words: String| Box::new(SpecFailure::new(Mode::Plain, words));
        let status = answer.status.clone().unwrap_or_default();
        if status.code == 0 {
            let got = Then::Returns {
                response: self.decode_response(spec, answer).map_err(failure)?,
                events: self.decode_events(answer).map_err(failure)?,
            };
            return compare(&self.catalogue, Mode::Plain, spec, &spec.then, got);
        }
        let code = Code::ALL.into_iter().find(|code| *code as i32 == status.code);
        let code = code.ok_or_else(|| {
            failure(format!("the remote service returned the unknown status code {}", status.code))
        })?;
        if !answer.events.is_empty() {
            return Err(failure(
                "the remote service refused the request but recorded events".to_owned(),
            ));
        }
        let mut got = Refusal { code, kind: "", message: status.message, detail: Vec::new() };
        if let Some(detail) = status.details.first()
            && let Ok(Role::Refusal(info)) = self.role(detail)
        {
            (got.kind, got.detail) = (info.name, detail.value.clone());
        }
        let expected = match &spec.then {
            // The other implementation sent no fields, so only the code can be compared.
            Then::Refused(expected) if got.kind.is_empty() && expected.code == code => {
                return Ok(());
            }
            Then::Refused(expected) if expected.kind.is_empty() => {
                Then::Refused(Refusal { message: String::new(), ..expected.clone() })
            }
            Then::Refused(_) | Then::Returns { .. } => spec.then.clone(),
        };
        compare(&self.catalogue, Mode::Plain, spec, &expected, Then::Refused(got))
    }

    fn decode_response(&self, spec: &Spec, answer: &RunResponse) -> Result<Vec<u8>, String> {
        let expected = self.catalogue.schema.info(spec.method).response;
        match &answer.response {
            Some(response) if name_of(response) == expected => Ok(response.value.clone()),
            Some(response) => Err(format!(
                "the remote service returned a {}, expected a {expected}",
                name_of(response)
            )),
            None => Err(format!("the remote service returned no response, expected a {expected}")),
        }
    }

    fn decode_events(&self, answer: &RunResponse) -> Result<Vec<EncodedEvent>, String> {
        let event = |message: &Any| match self.role(message)? {
            Role::Event(event) => Ok(EncodedEvent { event, bytes: message.value.clone() }),
            Role::Request(_) | Role::Response | Role::Refusal(_) | Role::Wait | Role::Other => {
                Err(format!(
                    "the remote service recorded a {}, which is not an event",
                    name_of(message)
                ))
            }
        };
        answer.events.iter().map(event).collect()
    }
}

fn any(full_name: &str, bytes: &[u8]) -> Any {
    Any { type_url: format!("{TYPE_URL}{full_name}"), value: bytes.to_vec() }
}

fn name_of(message: &Any) -> &str {
    message.type_url.rsplit('/').next().unwrap_or("")
}

/// Runs the specs that clients send.
pub struct SpecServer {
    runner: Runner,
    codec: Codec,
}

impl SpecServer {
    /// Creates a server that runs specs on `service`.
    ///
    /// # Errors
    /// Returns a fault only in case of a bug in onebox.
    pub fn new(service: Arc<dyn Service>) -> Result<SpecServer, Fault> {
        let runner = Runner::new(service)?;
        let codec = Codec::new(runner.catalogue());
        Ok(SpecServer { runner, codec })
    }

    /// Returns an encoded `AboutResponse`, which describes the service.
    ///
    /// # Errors
    /// Returns an error if the response cannot be encoded.
    pub fn about(&self, form: Encoding) -> Result<Vec<u8>, BadRequest> {
        let schema = self.runner.catalogue().schema;
        let about = AboutResponse {
            service: schema.service.to_owned(),
            implementation: "onebox".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            methods: schema.methods.iter().map(|method| method.name.to_owned()).collect(),
        };
        self.codec
            .write(form, "AboutResponse", &about)
            .map_err(|problem| BadRequest { problem, ..BadRequest::default() })
    }

    /// Runs the spec in an encoded `RunRequest` and returns an encoded `RunResponse`.
    ///
    /// # Errors
    /// Returns the reason if the spec is invalid.
    pub fn run(&mut self, form: Encoding, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
        let request: RunRequest = self.codec.read(form, "RunRequest", body)?;
        let spec = self.codec.spec(request)?;
        let bad = |problem: String| BadRequest { problem, ..BadRequest::default() };
        let then = self.runner.sandbox().run(&spec).map_err(|invalid| bad(invalid.0))?;
        self.codec.write(form, "RunResponse", &self.codec.response(spec.method, then)).map_err(bad)
    }
}
