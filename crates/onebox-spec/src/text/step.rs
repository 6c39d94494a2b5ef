//! Formats a step of a dialogue: a line with its keywords, and then its messages.

use onebox_service::dialogue::{SpecStep, StepKind};

use super::encoded;
use crate::catalogue::{Catalogue, DURATION};

pub(super) const KEYWORDS: [(StepKind, &str); 8] = [
    (StepKind::Call, "EXPECT CALL"),
    (StepKind::Completion, "EXPECT COMPLETION"),
    (StepKind::Failure, "EXPECT FAILURE"),
    (StepKind::Parking, "EXPECT PARKING"),
    (StepKind::Response, "ON RESPONSE"),
    (StepKind::Refusal, "ON REFUSAL"),
    (StepKind::Request, "ON REQUEST"),
    (StepKind::Wait, "ON WAIT"),
];

/// Returns `None` if the schema lacks a message of the step.
pub(super) fn print(catalogue: &Catalogue, step: &SpecStep) -> Option<String> {
    let (kind, keywords) = KEYWORDS.into_iter().find(|(kind, _)| *kind == step.kind())?;
    let request = step.request.clone().unwrap_or_default();
    let (message, schema) = (catalogue.find(request.name()), catalogue.schema);
    let method = schema.feature_of_request(request.name());
    let (workflow, message, data) = match kind {
        StepKind::Call | StepKind::Refusal | StepKind::Request => ("", Some(message?), None),
        StepKind::Response => ("", message.clone(), Some(catalogue.response_to(&message?)?)),
        StepKind::Wait => ("", None, Some(catalogue.message(DURATION))),
        StepKind::Completion => (schema.info(method?).name, None, Some(catalogue.output(method?)?)),
        StepKind::Failure | StepKind::Parking => (schema.info(method?).name, None, None),
    };
    let reason = match &step.reason[..] {
        "" => String::new(),
        reason => serde_json::Value::from(reason).to_string(),
    };
    let words = [keywords, workflow, &step.party, &step.refusal, &reason];
    let mut parts = vec![Vec::from_iter(words.into_iter().filter(|it| !it.is_empty())).join(" ")];
    parts.extend(message.map(|it| encoded(catalogue, it, &request.value)));
    parts.extend(data.map(|it| encoded(catalogue, it, &step.data)));
    Some(parts.join("\n").replace('\n', "\n  "))
}
