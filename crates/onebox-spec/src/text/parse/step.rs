//! Parses a step of a dialogue.

use onebox_service::MethodId;
use onebox_service::dialogue::{SpecStep, StepKind};
use onebox_service::timer::AnyRequest;
use prost_reflect::MessageDescriptor;

use super::{Reader, TextError};
use crate::catalogue::DURATION;
use crate::text::step::KEYWORDS;

impl Reader<'_> {
    /// Returns `None` if the line begins no step.
    pub(super) fn step(&mut self) -> Result<Option<SpecStep>, TextError> {
        let (at, line) = (self.at, self.peek_line().unwrap_or(""));
        let (first, rest) = first_word(line);
        let (second, rest) = first_word(rest);
        if !["EXPECT", "ON"].contains(&first) || second.starts_with('{') {
            return Ok(None);
        }
        let found = KEYWORDS.into_iter().find(|(_, it)| first_word(it) == (first, second));
        let Some((kind, _)) = found else {
            let all = KEYWORDS.map(|(_, it)| it).join(", ");
            return Err(self.error(at, format!("expected one of {all}")));
        };
        let mut step = SpecStep { kind: kind.into(), ..SpecStep::default() };
        let workflow = self.arguments(&mut step, rest).map_err(|it| self.error(at, it))?;
        self.next_line();
        let data = match kind {
            StepKind::Call | StepKind::Refusal | StepKind::Request | StepKind::Response => {
                let request = self.request(&mut step)?;
                (kind == StepKind::Response).then_some(request)
            }
            StepKind::Wait => Some(self.catalogue.message(DURATION)),
            StepKind::Completion => workflow.and_then(|it| self.catalogue.output(it)),
            StepKind::Failure | StepKind::Parking => None,
        };
        if let Some(expected) = data {
            self.skip_blank();
            let (at, message, bytes) = self.message()?;
            if message != expected {
                let problem = format!("expected {}", self.catalogue.short_name(&expected));
                return Err(self.message_error(at, &message, problem));
            }
            step.data = bytes;
        }
        Ok(Some(step))
    }

    /// Reads the text after the keywords. Returns the workflow that it names.
    fn arguments(&self, step: &mut SpecStep, mut rest: &str) -> Result<Option<MethodId>, String> {
        let (kind, schema, mut workflow) = (step.kind(), self.catalogue.schema, None);
        if matches!(kind, StepKind::Call | StepKind::Request) {
            rest.clone_into(&mut step.party);
            return Ok(None);
        }
        if !step.is_input() {
            let name;
            (name, rest) = first_word(rest);
            workflow = schema.method(name).filter(|it| self.catalogue.output(*it).is_some());
            let method = workflow.ok_or_else(|| format!("the schema has no workflow {name:?}"))?;
            step.request = Some(AnyRequest::new(schema.info(method).request, Vec::new()));
        }
        if matches!(kind, StepKind::Refusal | StepKind::Failure) {
            let name;
            (name, rest) = first_word(rest);
            if !name.starts_with(char::is_alphabetic) {
                return Err("expected the name of a refusal, for example http.402".to_owned());
            }
            let declared = self.catalogue.find(name);
            declared.as_ref().map_or(name, |it| it.full_name()).clone_into(&mut step.refusal);
        }
        if !rest.is_empty() {
            step.reason = serde_json::from_str(rest)
                .map_err(|_| "expected a text in quotes or the end of the line")?;
        }
        Ok(workflow)
    }

    /// Reads the request of a step, and returns the type of its response.
    fn request(&mut self, step: &mut SpecStep) -> Result<MessageDescriptor, TextError> {
        self.skip_blank();
        let (at, message, bytes) = self.message()?;
        step.request = Some(AnyRequest::new(message.full_name(), bytes));
        let problem = "expected the request of a method or of an endpoint";
        self.catalogue
            .response_to(&message)
            .ok_or_else(|| self.message_error(at, &message, problem))
    }
}

fn first_word(text: &str) -> (&str, &str) {
    let (word, rest) = text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
    (word, rest.trim())
}
