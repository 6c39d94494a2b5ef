//! Reduces an event to the content that an older version of `apply` can record.

use onebox_service::EncodedEvent;
use prost::encoding::{DecodeContext, decode_key, decode_varint, encode_varint, skip_field};
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor};

use crate::Catalogue;

/// Returns the event without the fields of later versions, or `None` if the whole event is later.
pub(crate) fn in_version(
    catalogue: &Catalogue,
    event: &EncodedEvent,
    version: u32,
) -> Option<EncodedEvent> {
    let Some(message) = catalogue.event(event.event) else { return Some(event.clone()) };
    if since_version(&message.options(), "onebox.event") > version {
        return None;
    }
    let bytes = without_later_fields(&message, &event.bytes, version);
    Some(EncodedEvent { event: event.event, bytes: bytes.unwrap_or_else(|| event.bytes.clone()) })
}

/// Copies the other fields as they are, because a dynamic message would reorder its maps. Returns
/// `None` if the bytes are invalid.
fn without_later_fields(
    message: &MessageDescriptor,
    mut rest: &[u8],
    version: u32,
) -> Option<Vec<u8>> {
    let mut kept = Vec::new();
    while !rest.is_empty() {
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let (key, mut value) = start.split_at(start.len() - rest.len());
        skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        value = &value[..value.len() - rest.len()];
        let field = message.get_field(number)?;
        if since_version(&field.options(), "onebox.field") > version {
            continue;
        }
        kept.extend(key);
        if let Kind::Message(inner) = field.kind() {
            decode_varint(&mut value).ok()?;
            let inner = without_later_fields(&inner, value, version)?;
            encode_varint(inner.len() as u64, &mut kept);
            kept.extend(inner);
        } else {
            kept.extend(value);
        }
    }
    Some(kept)
}

fn since_version(options: &DynamicMessage, option: &str) -> u32 {
    let own = options.extensions().find(|(extension, _)| extension.full_name() == option);
    let since =
        own.and_then(|(_, own)| own.as_message()?.get_field_by_name("since_version")?.as_u32());
    since.unwrap_or(0)
}
