//! Properties of entries, memberships, request ids and event ids: decoding returns what was
//! encoded, and other bytes cause no panic.

use onebox_replica::capabilities::events::{EventCursor, EventPosition};
use onebox_replica::entry::{Entry, EntryHeader, EntryWriter, NewRecord, RecordKind};
use onebox_replica::request_ids::{RequestIds, RequestOwner};
use onebox_replica::{Membership, TimelineId};
use onebox_service::attempt::{RequestId, Sequence, SessionId};
use onebox_service::execute::RecordedEvents;
use onebox_service::{Caller, Format, Sealed, TenantId, Time};
use onebox_store::LogIndex;
use proptest::collection::vec;
use proptest::prelude::*;
use prost::encoding::{bytes as bytes_field, uint64};

use crate::property_checks::{bytes, changed, changed_text, changes, check, number};

/// Decodes all parts of an entry. Returns the events of its valid records.
fn events_of(entry: &[u8]) -> Vec<Vec<u8>> {
    let Ok(entry) = Entry::decode(entry) else { return Vec::new() };
    assert_eq!(entry.chain_after().is_ok(), entry.records().all(|record| record.is_ok()));
    let mut events = Vec::new();
    for record in entry.records().map_while(Result::ok).filter(|record| !record.is_erased()) {
        let Ok(private) = record.private() else { continue };
        assert_eq!(private.caller(record.caller).name, record.caller);
        assert_eq!(private.events().count(), record.event_count as usize);
        events.extend(private.events().map(|event| event.data.as_stored().to_vec()));
    }
    events
}

#[test]
fn an_entry_returns_its_records_and_survives_changes() {
    let caller = (".{0,8}", vec(".{0,4}", 0..3), any::<bool>())
        .prop_map(|(name, roles, has_all_roles)| Caller { name, roles, has_all_roles });
    let record = (prop::array::uniform5(number()), caller, bytes(150), bytes(20), ".{0,8}");
    check(512, (number(), vec(record, 0..4), changes()), |(seed, records, changes)| {
        let mut writer = EntryWriter::default();
        for (numbers, caller, request, response, key) in &records {
            let [tenant, session, sequence, acknowledged_below, first_event] = *numbers;
            let record = NewRecord {
                kind: RecordKind::Call,
                tenant: TenantId(tenant),
                session,
                sequence,
                acknowledged_below,
                caller: &caller.name,
                method: ["", "Get", "Set"][request.len() % 3],
                first_event,
                rows_hash: u128::from(seed),
                request: Sealed::from_stored(request),
                response: Sealed::from_stored(response),
                idempotency_key: key,
                fingerprint: 1,
                hash_key: None,
                inputs: &[],
                roles: caller,
            };
            writer.push(&record, &RecordedEvents::default());
        }
        // An entry with nothing but its format.
        let empty = Entry::decode(&[0x10, Format::NEWEST.0 as u8]).expect("it is valid").header;
        let header = EntryHeader { time: Time(!seed), seed, chain_before: seed.into(), ..empty };
        let (encoded, chain) = writer.seal(&header);

        let entry = Entry::decode(&encoded).expect("it is valid");
        assert_eq!((entry.header, entry.chain_after()), (header, Ok(chain)));
        let decoded = entry.records().map(|record| {
            let it = record.expect("it is valid");
            let private = it.private().expect("it is valid");
            assert_eq!(it.method, ["", "Get", "Set"][private.request.len() % 3]);
            (
                [it.tenant.0, it.session, it.sequence, it.acknowledged_below, it.first_event],
                private.caller(it.caller),
                private.request.as_stored().to_vec(),
                private.response.as_stored().to_vec(),
                private.idempotency_key.to_owned(),
            )
        });
        assert_eq!(decoded.collect::<Vec<_>>(), records);
        events_of(&changed(&encoded, &changes));
    });
}

/// Protobuf allows any order of fields, although the writer has only one.
#[test]
fn other_fields_between_the_events_of_a_record_are_not_events() {
    check(512, (vec((bytes(8), bytes(8)), 0..4), changes()), |(fields, changes)| {
        let (mut private, mut record, mut entry) = (Vec::new(), Vec::new(), Vec::new());
        for (data, inputs) in &fields {
            let mut event = Vec::new();
            bytes_field::encode(2, data, &mut event);
            bytes_field::encode(2, &event, &mut private);
            bytes_field::encode(7, inputs, &mut private);
        }
        let events: Vec<Vec<u8>> = fields.into_iter().map(|(data, _)| data).collect();
        uint64::encode(10, &(events.concat().len() as u64), &mut record);
        uint64::encode(11, &(events.len() as u64), &mut record);
        bytes_field::encode(14, &private, &mut record);
        bytes_field::encode(9, &b"Set".to_vec(), &mut entry);
        bytes_field::encode(10, &record, &mut entry);
        assert_eq!(events_of(&entry), events);
        events_of(&changed(&entry, &changes));
    });
}

#[test]
fn a_membership_is_decoded_as_it_was_encoded() {
    let lists = prop::array::uniform4(vec(number(), 0..6));
    check(512, (lists, any::<bool>(), changes()), |(lists, auto_leave, changes)| {
        let [voters, learners, voters_outgoing, learners_next] = lists;
        let members = Membership { voters, learners, voters_outgoing, learners_next, auto_leave };
        assert_eq!(Membership::decode(&members.encode()).as_ref(), Some(&members));
        if let Some(other) = Membership::decode(&changed(&members.encode(), &changes)) {
            assert_eq!(Membership::decode(&other.encode()), Some(other));
        }
    });
}

#[test]
fn only_the_issued_text_is_a_request_id() {
    let inputs = (prop::array::uniform3(number()), any::<u32>(), ".{0,8}", ".{0,8}", changes());
    check(512, inputs, |([session, sequence, time], partition, tenant, caller, changes)| {
        let (ids, owner) = (RequestIds([7; 32]), RequestOwner { tenant: &tenant, caller: &caller });
        let (session, sequence) = (SessionId(session), Sequence(sequence));
        let id = RequestId { session, sequence, not_after: Time(time) };
        let text = ids.write(owner, partition, id);
        assert_eq!(ids.read(owner, &text), Some((partition, id)));
        let other = changed_text(&text, &changes);
        assert_eq!(ids.read(owner, &other).is_some(), other == text, "{other}");
    });
}

#[test]
fn the_id_of_an_event_has_one_spelling() {
    let inputs = (any::<[u32; 2]>(), prop::array::uniform3(number()), changes());
    check(1_024, inputs, |([timeline, partition], [tenant, entry, number], changes)| {
        let (timeline, tenant) = (TimelineId(timeline), TenantId(tenant));
        let position = EventPosition { entry: LogIndex(entry), number };
        let cursor = EventCursor { timeline, partition, tenant, position };
        let text = cursor.to_string();
        assert_eq!(EventCursor::parse(&text), Some(cursor));
        let other = changed_text(&text, &changes);
        assert_eq!(EventCursor::parse(&other) == Some(cursor), other == text, "{other}");
    });
}
