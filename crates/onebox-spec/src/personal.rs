//! Lets specs state personal values in clear text, and finds fields that lack their mark.

use std::borrow::Cow;

use onebox_service::dialogue::SpecStep;
use onebox_service::journal::Entry;
use onebox_service::personal::{Opener, PersonalFields, Sealer, Stored};
use onebox_service::spec::{Given, Spec, Then};
use onebox_service::{
    EncodedEvent, Event, EventId, Failure, Fault, Keyspace, PersonErased, Sealed, Service,
    TenantId, keyspace, person,
};
use prost::Message;

use crate::sandbox::TenantRows;

/// Returns a given event as the log would store it.
pub(crate) fn sealed<'e>(
    service: &dyn Service,
    space: &dyn Keyspace,
    tenant: TenantId,
    (id, clear): (EventId, Cow<'e, [u8]>),
) -> Result<(EventId, Cow<'e, [u8]>), Failure> {
    let Some(fields) = service.personal_fields() else { return Ok((id, clear)) };
    if id == PersonErased::ID
        && let Ok(PersonErased { person, .. }) = PersonErased::decode(&clear[..])
    {
        let (kind, id) = person::kind_and_id(&person);
        let kind = (id != person || fields.kinds().len() > 1).then_some(kind);
        let person = fields.person(kind, id).map_err(Failure::Refused)?;
        return Ok((PersonErased::ID, Cow::Owned(PersonErased::new(person).encode_to_vec())));
    }
    let sealed = Sealer::new(fields, tenant).seal_event(space, id, &clear)?;
    Ok((id, Cow::Owned(sealed.into_owned())))
}

/// Returns a recorded event as a spec states it: in clear text, and without the only kind of person.
pub(crate) fn opened(
    fields: &'static PersonalFields,
    space: &dyn Keyspace,
    tenant: TenantId,
    (id, stored): (EventId, &[u8]),
) -> Result<Vec<u8>, Fault> {
    if id != PersonErased::ID {
        return open(fields, space, tenant, Stored::Event(id), stored);
    }
    let mut erased = PersonErased::decode(stored).unwrap_or_default();
    if fields.kinds().len() == 1 {
        erased.person = person::kind_and_id(&erased.person).1.to_owned();
    }
    Ok(erased.encode_to_vec())
}

/// Returns rows that are equal in all tenants: in clear text, and without the index entries of
/// tables with personal fields.
pub(crate) fn opened_rows(
    fields: &'static PersonalFields,
    space: &dyn Keyspace,
    tenant: TenantId,
    rows: TenantRows,
) -> Result<TenantRows, Fault> {
    let mut opened = Vec::new();
    for (key, value) in rows {
        let mut rest = &key[..];
        let [table, index]: [u32; 2] =
            [(); 2].map(|()| keyspace::unpack_first(&mut rest).unwrap_or_default());
        match fields.row_name(table).filter(|name| fields.has(name)) {
            None => opened.push((key, value)),
            Some(name) if index == 0 => {
                opened.push((key, open(fields, space, tenant, Stored::Row(name), &value)?));
            }
            Some(_) => {}
        }
    }
    Ok(opened)
}

fn open(
    fields: &'static PersonalFields,
    space: &dyn Keyspace,
    tenant: TenantId,
    kind: Stored<'_>,
    stored: &[u8],
) -> Result<Vec<u8>, Fault> {
    let opener = Opener::with_fields(Some(fields), space, tenant).for_service();
    Ok(opener.open(kind, Sealed::from_stored(stored))?.into_owned())
}

/// Fails if a value of a personal field also stands in a field without the mark. `results` are
/// those of transactions, as they are stored.
pub(crate) fn check_marks(
    service: &dyn Service,
    spec: &Spec,
    (got, results): (&Then, &[Entry]),
) -> Result<(), String> {
    let Some(fields) = service.personal_fields() else { return Ok(()) };
    let schema = service.schema();
    let method = schema.info(spec.method);
    let mut messages = vec![(method.request.to_owned(), spec.request.clone())];
    for given in &spec.given {
        match given {
            Given::Event(event) => add_event(fields, event, &mut messages),
            Given::Request(id, body) => {
                messages.push((schema.info(*id).request.to_owned(), body.clone()));
            }
            Given::Wait(_) => {}
        }
    }
    match got {
        Then::Refused(refusal) => messages.push((refusal.kind.to_owned(), refusal.detail.clone())),
        Then::Returns { response, events } => {
            messages.push((method.response.to_owned(), response.clone()));
            events.iter().for_each(|event| add_event(fields, event, &mut messages));
        }
    }
    let field = fields.find_missing_mark(&messages).map(|field| format!("the field {field}"));
    let of_result = || {
        let result = results.iter().find(|it| fields.has_clear_copy(&messages, &it.data))?;
        Some(format!("a field in the result of the transaction `{}`", result.name))
    };
    field.or_else(of_result).map_or(Ok(()), |field| {
        Err(format!(
            "{field} has the value of a personal field, and an erasure could miss it; \
             mark it `[(onebox.field).personal = true]`, or use another value in this spec"
        ))
    })
}

fn add_event(fields: &PersonalFields, event: &EncodedEvent, into: &mut Vec<(String, Vec<u8>)>) {
    into.extend(fields.event_name(event.event).map(|name| (name.to_owned(), event.bytes.clone())));
    let request = SpecStep::of(event).and_then(|step| step.request);
    into.extend(request.map(|request| (request.name().to_owned(), request.value)));
    // The run has decoded the event already.
    let _ = fields.edit_messages(event.event, &event.bytes, &mut |name, message| {
        into.push((name.to_owned(), message.clone()));
        Ok(())
    });
}
