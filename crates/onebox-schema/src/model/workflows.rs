//! Validates the options `workflow` and `get_run`.
//!
//! Invariant: onebox fills every field of a workflow's response, and a journal stores no secret.

use prost_reflect::{Kind, MessageDescriptor};

use super::{Method, Model, ReplyFields, contains_secret, is_optional, is_singular};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::options;
use crate::public_names::{PublicName, declares_json_name};

/// The fields of a workflow's response.
pub struct RunFields {
    /// The type of the field `response`.
    pub output: MessageDescriptor,
    /// The numbers of `run`, `done`, `response`, `refusal` and `reason`.
    pub numbers: [u32; 5],
}

impl RunFields {
    pub fn of(response: &MessageDescriptor) -> Option<RunFields> {
        let ReplyFields { received, numbers: (result, refusal, reason) } =
            ReplyFields::of(response)?;
        let run = number_of(response, "run", &Kind::Uint64)?;
        let numbers = [run, number_of(response, "done", &Kind::Bool)?, result, refusal, reason];
        let has_no_other = response.fields().all(|field| numbers.contains(&field.number()));
        has_no_other.then_some(RunFields { output: received, numbers })
    }
}

impl Method {
    /// Returns the option `get_run`.
    pub fn workflow_of_runs(&self) -> String {
        options::method(&self.descriptor).get_run
    }

    pub fn is_workflow(&self) -> bool {
        options::method(&self.descriptor).workflow
    }
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    errors.extend(model.methods.iter().filter_map(|method| {
        let problem = check_workflow(method).and_then(|()| check_get_run(model, method)).err()?;
        let message = format!("method {}: {problem}", method.descriptor.name());
        Some(method.descriptor.option_error(options::METHOD, message))
    }));
}

fn check_workflow(method: &Method) -> Result<(), String> {
    let options = options::method(&method.descriptor);
    let (request, response) = (method.descriptor.input(), method.descriptor.output());
    if !options.workflow {
        Ok(())
    } else if options.read_only || options.function.is_some() || options.limits.is_some() {
        Err("a workflow cannot be read-only, be a `function`, or have `limits`".to_owned())
    } else if contains_secret(&request) || contains_secret(&response) || method.prepared().is_some()
    {
        Err("a workflow stores its request and its result; remove secret and prepared fields"
            .to_owned())
    } else if RunFields::of(&response).is_none() {
        Err(format!(
            "the response of a workflow describes its run; declare `message {} {{ uint64 run = 1; \
             bool done = 2; YourResult response = 3; string refusal = 4; string reason = 5; }}`",
            response.name()
        ))
    } else if response.fields().any(|field| declares_json_name(&field)) {
        Err(format!("a wait reads the fields of {} by name; remove `json_name`", response.name()))
    } else {
        Ok(())
    }
}

fn check_get_run(model: &Model, method: &Method) -> Result<(), String> {
    let options = options::method(&method.descriptor);
    let (name, request) = (&options.get_run, method.descriptor.input());
    if name.is_empty() {
        return Ok(());
    }
    let found = model.methods.iter().find(|it| it.is_workflow() && it.descriptor.name() == name);
    let workflow = found.ok_or_else(|| format!("no method {name} has the option `workflow`"))?;
    if options.get.is_some() || options.list.is_some() || options.function.is_some() {
        Err("keep only one of `get`, `list`, `get_run` and `function`".to_owned())
    } else if method.descriptor.output() != workflow.descriptor.output() {
        Err(format!("return {}, as {name} does", workflow.descriptor.output().name()))
    } else if request.fields().len() != 1 || number_of(&request, "run", &Kind::Uint64).is_none() {
        Err("the request must have the one field `uint64 run`".to_owned())
    } else {
        Ok(())
    }
}

fn number_of(message: &MessageDescriptor, name: &str, kind: &Kind) -> Option<u32> {
    let field = message.fields().find(|it| it.public_name() == name && it.kind() == *kind)?;
    (is_singular(&field) && !is_optional(&field)).then(|| field.number())
}
