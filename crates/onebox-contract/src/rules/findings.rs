//! Lists the rules of a schema that have no effect, so that the build can report their lines.

use prost_reflect::{
    DynamicMessage, FieldDescriptor, FileDescriptor, MessageDescriptor, ServiceDescriptor,
};

use super::{are_enforced, has_callers, read};
use crate::options::{self, items};

const BEHAVIOR: &str = "google.api.field_behavior";
/// These behaviors demand nothing.
const DESCRIPTIONS: [&str; 4] =
    ["FIELD_BEHAVIOR_UNSPECIFIED", "OPTIONAL", "UNORDERED_LIST", "NON_EMPTY_DEFAULT"];
const UNSUPPORTED: &str =
    "onebox does not support it; remove it, and check this in the service's code";
const DISABLED: &str = "remove `validate: false` from the option (onebox.service)";
const OUTSIDE_OF_REQUESTS: &str = "onebox checks only the requests of callers";

const UNCHECKED_INPUT: &str =
    "onebox cannot refuse a response; remove it, and check this in the code";

/// A rule that has no effect.
#[derive(Debug, Clone)]
pub struct Finding {
    /// The file with the rule.
    pub file: FileDescriptor,
    /// The path of the declaration or its option in the descriptor of the file.
    pub path: Vec<i32>,
    /// The rule, the cause and the remedy.
    pub message: String,
    /// True if the rule is wrong, or if data could enter the service without it.
    pub is_error: bool,
}

/// A declaration with rules.
pub(super) struct Place {
    file: FileDescriptor,
    path: Vec<i32>,
}

/// Returns the findings in the package of a service, and in the messages of its requests.
pub fn findings(service: &ServiceDescriptor) -> Vec<Finding> {
    let (plan, mut all) = read::plan(service.methods().filter(has_callers).map(|it| it.input()));
    let in_requests = (!are_enforced(service)).then_some(DISABLED);
    if in_requests.is_some() {
        all.retain(|finding| !finding.is_error);
    }
    let incoming = call_responses(service);
    for message in service.parent_pool().all_messages() {
        let cause = if plan.messages.iter().any(|it| it.descriptor == message) {
            in_requests
        } else if are_enforced(service) && incoming.contains(&message) {
            Some(UNCHECKED_INPUT)
        } else if message.package_name() == service.package_name() && !is_copied(&message, service)
        {
            Some(OUTSIDE_OF_REQUESTS)
        } else {
            continue;
        };
        all.extend(Place::of_message(&message).ignored_options(&message.options(), cause));
        for oneof in message.oneofs() {
            let place = Place { file: oneof.parent_file(), path: oneof.path().to_vec() };
            all.extend(place.ignored_options(&oneof.options(), cause));
        }
        for field in message.fields() {
            let cause = read::is_from_platform(&field).then_some(OUTSIDE_OF_REQUESTS).or(cause);
            all.extend(Place::of_field(&field).ignored_options(&field.options(), cause));
        }
    }
    all
}

/// Returns the responses of the service's outside calls, and the messages in them.
fn call_responses(service: &ServiceDescriptor) -> Vec<MessageDescriptor> {
    let pool = service.parent_pool();
    let response = |request: MessageDescriptor| {
        let options = request.options();
        let name =
            options::member(options::message(&options, "onebox.call")?, "returns")?.as_str()?;
        pool.get_message_by_name(&format!("{}.{name}", service.package_name()))
    };
    let (plan, _) = read::plan(pool.all_messages().filter_map(response));
    plan.messages.into_iter().map(|it| it.descriptor).collect()
}

/// The build replaces a request that several methods share by copies, which have its rules.
fn is_copied(message: &MessageDescriptor, service: &ServiceDescriptor) -> bool {
    let line = |message: &MessageDescriptor| {
        let lines = &message.parent_file_descriptor_proto().source_code_info.as_ref()?.location;
        lines.iter().find(|it| it.path == message.path()).map(|it| it.span.clone())
    };
    let names = |it: &MessageDescriptor| Vec::from_iter(it.fields().map(|it| it.name().to_owned()));
    service.methods().map(|method| method.input()).any(|request| {
        names(&request) == names(message)
            && (request.parent_file() != message.parent_file() || line(&request) == line(message))
    })
}

/// Returns the names of the values of `google.api.field_behavior`.
pub(super) fn behaviors(options: &DynamicMessage) -> Vec<String> {
    let Some((option, values)) = options.extensions().find(|(it, _)| it.full_name() == BEHAVIOR)
    else {
        return Vec::new();
    };
    let kind = option.kind();
    let values = items(Some(values)).iter();
    let values = values.filter_map(|it| kind.as_enum()?.get_value(it.as_enum_number()?));
    values.map(|value| value.name().to_owned()).collect()
}

impl Place {
    pub(super) fn of_field(field: &FieldDescriptor) -> Place {
        Place { file: field.parent_file(), path: field.path().to_vec() }
    }

    pub(super) fn of_message(message: &MessageDescriptor) -> Place {
        const OPTIONS: i32 = 7;
        Place { file: message.parent_file(), path: [message.path(), &[OPTIONS]].concat() }
    }

    pub(super) fn unsupported(&self, rule: &str) -> Finding {
        let finding = self.ignored(&format!("the rule {rule} of buf.validate"), UNSUPPORTED);
        Finding { is_error: true, ..finding }
    }

    pub(super) fn invalid(&self, rule: &str, problem: &str) -> Finding {
        let message = format!("the rule {rule} of buf.validate {problem}");
        Finding { file: self.file.clone(), path: self.path.clone(), message, is_error: true }
    }

    fn ignored(&self, rule: &str, cause: &str) -> Finding {
        let message = format!("{rule} is not enforced: {cause}");
        Finding { file: self.file.clone(), path: self.path.clone(), message, is_error: false }
    }

    /// `cause` states why even the supported rules have no effect here.
    fn ignored_options(&self, options: &DynamicMessage, cause: Option<&str>) -> Vec<Finding> {
        let mut all = Vec::new();
        for (option, _) in options.extensions() {
            let is_error = matches!(cause, None | Some(UNCHECKED_INPUT));
            let cause = match option.package_name() {
                "buf.validate" => cause,
                "validate" | "validator" => Some("write the rule with buf.validate"),
                _ => None,
            };
            let finding = cause.map(|it| self.ignored(&format!("({})", option.full_name()), it));
            all.extend(finding.map(|it| Finding { is_error, ..it }));
        }
        for behavior in behaviors(options) {
            let cause = match behavior.as_str() {
                name if DESCRIPTIONS.contains(&name) => None,
                "REQUIRED" => cause,
                "INPUT_ONLY" => Some(UNSUPPORTED),
                // No caller can set the field.
                _ if matches!(cause, Some(OUTSIDE_OF_REQUESTS | UNCHECKED_INPUT)) => None,
                "OUTPUT_ONLY" => cause,
                _ => Some(UNSUPPORTED),
            };
            all.extend(cause.map(|it| self.ignored(&format!("({BEHAVIOR}) = {behavior}"), it)));
        }
        all
    }
}
