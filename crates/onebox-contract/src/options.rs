//! Reads options by name, because a schema can bring any version of the file that declares them.

use prost_reflect::{DynamicMessage, ServiceDescriptor, Value};

/// Returns the custom option with this full name.
pub(crate) fn value<'o>(options: &'o DynamicMessage, name: &str) -> Option<&'o Value> {
    options.extensions().find(|(it, _)| it.full_name() == name).map(|(_, value)| value)
}

/// Returns a custom option whose value is a message.
pub(crate) fn message<'o>(options: &'o DynamicMessage, name: &str) -> Option<&'o DynamicMessage> {
    value(options, name)?.as_message()
}

/// Returns a field, if it is set.
pub(crate) fn member<'m>(message: &'m DynamicMessage, name: &str) -> Option<&'m Value> {
    message.fields().find(|(it, _)| it.name() == name).map(|(_, value)| value)
}

/// Returns a member of the option `onebox.service`, if it is set.
pub(crate) fn of_service(service: &ServiceDescriptor, name: &str) -> Option<Value> {
    member(message(&service.options(), "onebox.service")?, name).cloned()
}

/// Returns true if a member of a custom option is true.
pub(crate) fn flag(options: &DynamicMessage, option: &str, name: &str) -> bool {
    message(options, option).and_then(|it| member(it, name)) == Some(&Value::Bool(true))
}

/// Returns the elements of a list, or the single value.
pub(crate) fn items(value: Option<&Value>) -> &[Value] {
    value.map_or(&[], |it| it.as_list().unwrap_or(std::slice::from_ref(it)))
}
