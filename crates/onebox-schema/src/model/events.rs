//! Reads and checks events: their ids, and the fields marked `new_id`.

use prost_reflect::{Kind, MessageDescriptor};

use super::{Event, Model, is_optional};
use crate::declaration::Declaration;
use crate::options::{self, EventOptions};
use crate::{SchemaError, keep};

/// The smallest id of an event of onebox itself, such as those of timers.
const PLATFORM_EVENT_ID_MIN: u32 = 1 << 27;

/// Returns all events, sorted by id.
pub(super) fn read(messages: &[MessageDescriptor]) -> Vec<Event> {
    let mut events = Vec::from_iter(messages.iter().filter_map(|message| {
        let EventOptions { id, since_version, .. } = options::event(message)?;
        Some(Event { id, since_version: since_version.max(1), message: message.clone() })
    }));
    events.sort_by_key(|event| event.id);
    events
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    let newest_version = model.versions.1;
    for message in model.own_messages() {
        keep(check_newer_fields(message, newest_version), errors);
        keep(check_new_ids(message), errors);
        let Some(EventOptions { id, since_version, .. }) = options::event(message) else {
            continue;
        };
        let mut fail = |problem: String| {
            let text = format!("event {} {problem}", message.name());
            errors.push(message.option_error(options::EVENT, text));
        };
        if since_version > newest_version {
            fail(format!(
                "has since_version {since_version}, but the newest version of apply is \
                 {newest_version}; add `option (onebox.service) = {{ newest_version: \
                 {since_version} }};` to the service"
            ));
        }
        if id == 0 {
            let problem = "has no id; add `(onebox.event) = { id: N }` with an N from 1 that no \
                           event has ever used";
            fail(problem.to_owned());
            continue;
        }
        if id >= PLATFORM_EVENT_ID_MIN {
            fail(format!(
                "has id {id}; ids from {PLATFORM_EVENT_ID_MIN} on are reserved for onebox"
            ));
        }
        let first = model.events.iter().find(|event| event.id == id);
        if let Some(other) = first.filter(|event| event.message != *message) {
            fail(format!(
                "has id {id}, which event {} already uses; choose an id that no event has ever \
                 used",
                other.message.name()
            ));
        }
    }
}

fn check_newer_fields(message: &MessageDescriptor, newest: u32) -> Result<(), SchemaError> {
    for field in message.fields() {
        let (name, since) = (field.name(), options::field(&field).since_version);
        if since > newest {
            return Err(field.error(format!(
                "field `{name}` has since_version {since}, but the newest version of apply is \
                 {newest}; add `option (onebox.service) = {{ newest_version: {since} }};` to the \
                 service"
            )));
        }
        if since > 1 && field.containing_oneof().is_some() && !is_optional(&field) {
            return Err(field.error(format!(
                "field `{name}` has a since_version, which is not supported in a oneof; move the field \
                 out of the oneof"
            )));
        }
    }
    Ok(())
}

fn check_new_ids(message: &MessageDescriptor) -> Result<(), SchemaError> {
    for field in message.fields().filter(|field| options::field(field).new_id) {
        let name = field.name();
        if options::event(message).is_none() {
            return Err(field.error(format!(
                "field `{name}` is marked new_id, but {} is not an event; declare the field in the \
                 event itself, as `repeated uint64` if there can be several ids",
                message.name()
            )));
        }
        let plain = !field.is_map() && !is_optional(&field) && super::messages::is_singular(&field)
            || field.is_list();
        if field.kind() != Kind::Uint64 || !plain {
            return Err(field.error(format!(
                "field `{name}` is marked new_id; declare it as `uint64` or \
                                     `repeated uint64`, not optional and not in a oneof"
            )));
        }
    }
    Ok(())
}
