//! Finds the requests whose stored timers a new schema could no longer replace, cancel or execute.
//! A push and the start of a Rust build both use this comparison.
//!
//! Invariant: if two schemas give a key the same layout, equal values in its fields select the same
//! timer.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use onebox_service::Schema;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage, ServiceDescriptor, Value,
};

/// The key of the timers of one method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TimerKey {
    pub(crate) method: String,
    /// The full name of the request.
    pub(crate) request: String,
    /// One word. FORMAT.md describes it.
    pub(crate) layout: String,
    /// The method has the option `timer`, so its build can set timers.
    pub(crate) is_declared: bool,
}

/// The reason why a schema does not fit the stored timers of a method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Conflict {
    pub(crate) method: String,
    pub(crate) change: Change,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Change {
    /// The schema does not know the method, so it may be an older one.
    Missing,
    Retired,
    RequestRenamed,
    /// Has the names of a key that would fit, if there is one.
    OtherKey(Option<Vec<String>>),
}

/// The methods of a schema.
pub(crate) struct TimerKeys {
    schema: &'static Schema,
    /// A service that is written by hand has no descriptors.
    service: Option<ServiceDescriptor>,
}

impl TimerKeys {
    pub(crate) fn of(schema: &'static Schema) -> TimerKeys {
        let pool = DescriptorPool::decode(schema.descriptors).unwrap_or_default();
        TimerKeys { schema, service: pool.get_service_by_name(schema.service) }
    }

    /// Returns the key of each method that a timer can execute.
    pub(crate) fn all(&self) -> Vec<TimerKey> {
        self.features().map(|method| key_of(&method)).collect()
    }

    /// Returns true if code can schedule a method.
    pub(crate) fn has_timers(&self) -> bool {
        self.features().any(|method| declared_key(&method).is_some())
    }

    /// Compares the keys of another schema with this one. Returns the conflicts by request.
    pub(crate) fn conflicts(&self, stored: &[TimerKey]) -> BTreeMap<String, Conflict> {
        let conflict = |old: &TimerKey| {
            let conflict = Conflict { method: old.method.clone(), change: self.change(old)? };
            Some((old.request.clone(), conflict))
        };
        stored.iter().filter_map(conflict).collect()
    }

    fn features(&self) -> impl Iterator<Item = MethodDescriptor> {
        let methods = self.service.iter().flat_map(ServiceDescriptor::methods);
        methods.filter(|it| self.schema.feature_of_request(it.input().full_name()).is_some())
    }

    fn change(&self, old: &TimerKey) -> Option<Change> {
        if let Some(method) = self.features().find(|it| it.input().full_name() == old.request) {
            let is_changed = key_of(&method).layout != old.layout;
            return is_changed.then(|| Change::OtherKey(names_of(&old.layout, &method.input())));
        }
        let options = self.service.as_ref().and_then(|it| option(&it.options(), "onebox.service"));
        Some(if self.schema.method(&old.method).is_some() {
            Change::RequestRenamed
        } else if options.is_some_and(|it| texts(&it, "retired_methods").contains(&old.method)) {
            Change::Retired
        } else {
            Change::Missing
        })
    }
}

impl fmt::Display for Conflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const OTHER_KEY: &str = "would have another key, so `schedule` would double them and \
                                 `cancel` would miss them";
        write!(f, "the stored timers of {} ", self.method)?;
        match &self.change {
            Change::Missing | Change::Retired => f.write_str(
                "would have no method; keep it until `timers` lists none, and let it cancel its \
                 own timer if that repeats",
            ),
            Change::RequestRenamed => {
                f.write_str("would have no method; keep the name of its request with `public_name`")
            }
            Change::OtherKey(Some(names)) => write!(
                f,
                "{OTHER_KEY}; give the method `option (onebox.method) = {{ timer: {{ key: \
                 {names:?} }} }};`"
            ),
            Change::OtherKey(None) => write!(
                f,
                "{OTHER_KEY}; keep the fields of the key, and add another method for the new timers"
            ),
        }?;
        f.write_str(" (see docs/build/timers.md#change-a-timer)")
    }
}

/// Returns the names in the option `timer`, if the method has it.
fn declared_key(method: &MethodDescriptor) -> Option<Vec<String>> {
    let options = option(&method.options(), "onebox.method");
    let options = options.filter(|it| it.has_field_by_name("timer"))?;
    let timer = options.get_field_by_name("timer")?;
    timer.as_message().map(|timer| texts(timer, "key"))
}

fn key_of(method: &MethodDescriptor) -> TimerKey {
    let (request, names) = (method.input(), declared_key(method));
    let is_in_key = |field: &FieldDescriptor| {
        names.as_ref().is_none_or(|names| names.iter().any(|name| name == field.name()))
    };
    let layout = layout_of(request.fields().filter(is_in_key).collect());
    TimerKey {
        method: method.name().to_owned(),
        request: request.full_name().to_owned(),
        layout,
        is_declared: declared_key(method).is_some(),
    }
}

/// Describes these fields, and then each message below them once.
fn layout_of(mut fields: Vec<FieldDescriptor>) -> String {
    let (mut layout, mut messages) = (String::new(), Vec::<MessageDescriptor>::new());
    for next in 0.. {
        fields.sort_by_key(FieldDescriptor::number);
        for field in &fields {
            // Only a field with presence encodes its default.
            let mark = if field.supports_presence() { "?" } else { "" };
            let _ = write!(layout, "{}{mark},", field.number());
            if let Kind::Message(message) = field.kind()
                && !messages.contains(&message)
            {
                messages.push(message);
            }
        }
        layout.push(';');
        let Some(message) = messages.get(next) else { break };
        fields = message.fields().collect();
    }
    layout
}

/// Returns the fields of a request whose declaration as a key has this layout.
fn names_of(layout: &str, request: &MessageDescriptor) -> Option<Vec<String>> {
    let numbers = layout.split(';').next()?.split_terminator(',');
    let fields = numbers.map(|it| request.get_field(it.trim_end_matches('?').parse().ok()?));
    let fields: Vec<FieldDescriptor> = fields.collect::<Option<_>>()?;
    let names = fields.iter().map(|field| field.name().to_owned()).collect();
    (layout_of(fields) == layout).then_some(names)
}

fn option(options: &DynamicMessage, name: &str) -> Option<DynamicMessage> {
    let extension = options.descriptor().get_extension_by_full_name(name)?;
    options.get_extension(&extension).as_message().cloned()
}

fn texts(message: &DynamicMessage, field: &str) -> Vec<String> {
    let value = message.get_field_by_name(field);
    let list = value.as_deref().and_then(Value::as_list).unwrap_or_default();
    list.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}
