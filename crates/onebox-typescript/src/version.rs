//! One bundle as a service. Like a Rust build, it runs its own code on any data.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use onebox_quickjs::Limits;
use onebox_service::function::services::Serving;
use onebox_service::function::{ModuleId, registry};
use onebox_service::personal::PersonalFields;
use onebox_service::prepare::LoadedStep;
use onebox_service::request_rules::RequestRules;
use onebox_service::webhook::WebhookInfo;
use onebox_service::workflow::{self, Wake, untyped};
use onebox_service::{
    BadRequest, Code, EventId, Fault, FaultKind, Keyspace, MethodId, Outcome, Reader, Refusal,
    Rows, Schema, Service, Spec, TableScript, TenantId, Tx,
};

use crate::bundle::Bundle;
use crate::engine::host::Scope;
use crate::engine::program::Program;
use crate::engine::rules::Rules;
use crate::engine::session::Session;
use crate::limits::{FINISH, GENEROUS, PREPARE, REQUEST};
use crate::message::Message;
use crate::schema::method::{Body, Method, redact};
use crate::schema::{LoadedSchema, fill};

/// A loaded bundle. Its script is compiled at its first use, and never if it is outdated.
pub struct Version {
    pub(crate) id: ModuleId,
    pub(crate) code: Vec<u8>,
    pub(crate) loaded: &'static LoadedSchema,
    pub(crate) program: Arc<Program>,
    specs: OnceLock<Result<Vec<Spec>, String>>,
    step_results: OnceLock<Option<BTreeSet<String>>>,
}

impl Version {
    /// Loads the schema of a bundle.
    ///
    /// # Errors
    /// The bundle is invalid.
    pub fn load(code: &[u8]) -> Result<Arc<Version>, String> {
        let Bundle { schema, script, source_map, lookups, .. } = Bundle::from_code(code)?;
        let loaded = LoadedSchema::of(&schema, None)?;
        let program = Program::new(loaded, script, source_map);
        let added = program.lookups().add_stored(&lookups);
        added.map_err(|error| format!("the bundle is damaged: {error}; build it again"))?;
        Ok(Arc::new(Version {
            id: ModuleId::of(code),
            code: code.to_vec(),
            loaded,
            program,
            specs: OnceLock::new(),
            step_results: OnceLock::new(),
        }))
    }

    /// Like [`Service::specs`], with the error of a spec that cannot be read.
    pub(crate) fn checked_specs(&self) -> Result<Vec<Spec>, String> {
        self.specs.get_or_init(|| self.program.test_session()?.0.specs()).clone()
    }

    /// Returns the messages that the transactions of its workflows return, unless the code hides them.
    pub(crate) fn step_results(&self) -> Option<&BTreeSet<String>> {
        let find = || onebox_javascript::step_result_types(&self.program.script);
        self.step_results.get_or_init(find).as_ref()
    }

    fn method(&self, id: MethodId) -> &'static Method {
        &self.loaded.methods[usize::from(id.0)]
    }

    fn schema_and_method(&self, id: MethodId) -> (&'static LoadedSchema, &'static Method) {
        (self.loaded, self.method(id))
    }

    fn session(&self, limits: Limits) -> Outcome<Rc<Session>> {
        self.check_is_runnable()?;
        let failed = |why| {
            Refusal::platform(
                Code::Unavailable,
                format!("this node cannot run version {}: {why}", self.id),
            )
        };
        self.program.session(limits).map_err(failed)
    }
}

impl Service for Version {
    fn schema(&self) -> &'static Schema {
        &self.loaded.info
    }

    fn versions(&self) -> RangeInclusive<u32> {
        self.loaded.versions.clone()
    }

    fn personal_fields(&self) -> Option<&'static PersonalFields> {
        self.loaded.personal
    }

    fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
        &self.loaded.followed
    }

    fn query_of_runs(&self, method: MethodId) -> Option<MethodId> {
        self.method(method).query_of_runs.map(|position| MethodId(position as u16))
    }

    fn request_rules(&self, method: MethodId) -> Option<&'static dyn RequestRules> {
        // An idempotency key can store the refusal of a rule.
        self.check_is_runnable().ok()?;
        self.loaded.rules.as_ref()?.of_method(method)
    }

    fn check_is_runnable(&self) -> Outcome<()> {
        self.loaded.ancestry.check_is_runnable()
    }

    fn unfilled_tables(&self, space: &dyn Keyspace) -> Result<Option<Vec<u32>>, Fault> {
        let Some(id) = Serving::read(space)?.map(|serving| serving.module().0) else {
            return Ok(Some(Vec::new()));
        };
        let unusable = |why| {
            Fault::new(FaultKind::Version, "load", format!("version {id} of the service"), why)
        };
        let logged = Bundle::from_code(&registry::code(space, id)?).map_err(unusable)?;
        let logged = LoadedSchema::of(&logged.schema, None).map_err(unusable)?;
        Ok(Some(fill::unfilled_tables(logged, self.loaded)))
    }

    fn can_read_result(&self, call: &str, result: &[u8]) -> bool {
        let target = self.loaded.targets.values().find(|it| it.request.public_full_name == call);
        target.is_none_or(|it| it.response.decode(result).is_ok())
    }

    fn execute(&self, id: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let (method, position, session) =
            (self.method(id), usize::from(id.0), self.session(REQUEST)?);
        let result = match (&method.body, Wake::of(request)) {
            (Body::Workflow { output, fields }, wake) => {
                Ok(session.with_workflow(position, *output, |workflow| match wake {
                    Some(wake) => {
                        untyped::resume_run(workflow, tx, wake);
                        Ok(Vec::new())
                    }
                    None => {
                        let run = untyped::start_run(
                            workflow,
                            tx,
                            method.request.encode(&decode(method, request)?),
                        );
                        canonical_response(method, &untyped::encode_response(*fields, &run))
                    }
                }))
            }
            (_, Some(wake)) => Ok(workflow::resume_without_code(tx, &wake).map(|()| Vec::new())),
            (_, None) => session.run(position, request, &mut Scope::Feature(tx)),
        };
        session.report_use(tx);
        result.unwrap_or_else(|stopped| {
            session.unwind_after(stopped, || onebox_service::untyped::note_limit(tx))
        })
    }

    fn query(&self, id: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.check_is_runnable()?;
        let method = self.method(id);
        match &method.body {
            Body::Declared(declared) => {
                let response = declared.run(
                    (method, &self.loaded.tables[declared.table]),
                    reader,
                    &decode(method, request)?,
                )?;
                Ok(method.response.encode(&response))
            }
            Body::Sql => canonical_response(method, &self.loaded.run_sql(id, reader, request)?),
            Body::GetRun { workflow, fields } => {
                let info = &self.schema().methods[*workflow];
                let run = untyped::visible_run(
                    reader,
                    (info.name, info.request),
                    decode(method, request)?[0].integer() as u64,
                )?;
                canonical_response(method, &untyped::encode_response(*fields, &run))
            }
            Body::Query => {
                let session = self.session(REQUEST)?;
                let result = session.run(id.0.into(), request, &mut Scope::Query(reader));
                result.unwrap_or_else(|stopped| session.unwind(stopped))
            }
            Body::Feature if method.prepared.is_some() => {
                decode(method, request)?;
                let session = self.session(REQUEST)?;
                let input = session.read_input(method, request, reader);
                Ok([&self.id.0[..], &input.unwrap_or_else(|stopped| session.unwind(stopped))]
                    .concat())
            }
            Body::Feature | Body::Workflow { .. } => onebox::private::not_read_only(&method.name),
        }
    }

    fn run_loaded_step(&self, step: LoadedStep<'_>) -> Outcome<Vec<u8>> {
        let LoadedStep { input, entropy, signer, .. } = step;
        let method = self.method(step.method);
        let request = decode(method, step.request)?;
        let session = self.session(if entropy.is_some() { PREPARE } else { FINISH })?;
        let result = match entropy {
            Some(entropy) => {
                session.prepare_request(method, request, &input[self.id.0.len()..], entropy, signer)
            }
            None => session.finish_response(method, &request, input, signer),
        };
        // As in Rust, only the output of the node has the error, which may quote a secret.
        Ok(result.unwrap_or_else(|stopped| panic!("{}", session.describe(stopped))))
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        let Some(position) = self.loaded.event_position(event) else {
            return onebox::private::no_such_event(event);
        };
        let (declared, session) = (&self.loaded.events[position], self.program.session(GENEROUS)?);
        let needed = declared.shape.needed_version(bytes).max(declared.since_version);
        onebox_service::untyped::note_needed_version(rows, &self.schema().events[position], needed);
        session.apply(position, bytes, rows).map_err(|stopped| session.describe(stopped))
    }

    fn compacts_by_script(&self, event: EventId) -> bool {
        self.loaded.event_position(event).is_some_and(|at| self.loaded.events[at].is_compacted)
    }

    fn table_script(
        &self,
        _: &dyn Keyspace,
        _: TenantId,
    ) -> Result<Option<Box<dyn TableScript>>, Fault> {
        Ok(Some(Box::new(Rules(Arc::clone(&self.program)))))
    }

    fn redact_request<'r>(&self, id: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        redact(&self.method(id).request, request)
    }

    fn redact_response<'r>(&self, id: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        redact(&self.method(id).response, response)
    }

    fn specs(&self) -> Vec<Spec> {
        self.checked_specs().unwrap_or_default()
    }

    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        self.loaded.refusal_to_json(kind, detail)
    }

    forward_to_method!();
}

/// Implements the functions of [`Service`] that need only the result of `self.method(id)`.
macro_rules! forward_to_method {
    () => {
        fn logs_rows(&self) -> bool {
            true
        }
        fn webhook(&self, id: MethodId) -> Option<&'static WebhookInfo> {
            self.method(id).webhook
        }
        fn preparation(&self, id: MethodId) -> Option<onebox_service::Preparation> {
            Some(onebox_service::Preparation::loaded(id, self.method(id).prepared.as_ref()?))
        }
        fn request_from_json(
            &self,
            id: MethodId,
            body: &[u8],
            variables: &[(&str, &str)],
        ) -> Result<Vec<u8>, BadRequest> {
            let (schema, method) = self.schema_and_method(id);
            schema.check_secrets(method, method.request_from_json(body, variables)?)
        }
        fn request_from_binary(&self, id: MethodId, body: &[u8]) -> Result<Vec<u8>, BadRequest> {
            let (schema, method) = self.schema_and_method(id);
            schema.check_secrets(method, method.request_from_binary(body)?)
        }
        fn check_times(&self, id: MethodId, request: &[u8]) -> Result<(), BadRequest> {
            self.method(id).check_times(request)
        }
        fn response_to_json(&self, id: MethodId, response: &[u8]) -> Result<Vec<u8>, String> {
            self.method(id).response_to_json(response)
        }
    };
}
pub(crate) use forward_to_method;

fn decode(method: &Method, request: &[u8]) -> Outcome<Message> {
    method.request.decode(request).map_err(|error| Refusal::platform(Code::InvalidArgument, error))
}

fn canonical_response(method: &Method, bytes: &[u8]) -> Outcome<Vec<u8>> {
    let response =
        method.response.decode(bytes).map_err(|it| Refusal::platform(Code::Internal, it))?;
    Ok(method.response.encode(&response))
}
