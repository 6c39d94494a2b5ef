//! Kafka consumers in cases that the simulator rarely or never meets: restored producers, seeks,
//! panics and limits.

use onebox_replica::Limits;
use onebox_service::Code;
use onebox_service::kafka::{
    CONSUMER_SERIES_MAX, CONSUMERS_MAX, Consumer, ConsumerAction, FetchedRecord, FetchedRecords,
    PARKED_RECORDS_MAX, RecordContent, RecordId, SeriesMark,
};
use onebox_service::timer::AnyRequest;
use prost::Message;

use crate::capabilities::deliveries::execute;
use crate::harness::Harness;
use crate::service::{PANICS, REFUSED, Request};

fn with_consumer() -> Harness {
    let mut harness = Harness::new(Limits::default());
    act(&mut harness, ConsumerAction::Create(Consumer::default()));
    harness
}

fn act(harness: &mut Harness, action: ConsumerAction) -> Consumer {
    execute(harness, &action.command("in")).unwrap().consumers.remove(0)
}

fn record(key: &str) -> FetchedRecord {
    let body = Request { key: key.to_owned(), ..Request::default() }.encode_to_vec();
    let content = Some(RecordContent::Request(AnyRequest::new("Request", body)));
    FetchedRecord { content, ..FetchedRecord::default() }
}

/// Consumes a topic with one partition, until its end or an error.
fn consume(harness: &mut Harness, topic: &[FetchedRecord]) -> (Consumer, Option<Code>) {
    loop {
        let row = act(harness, ConsumerAction::Get(()));
        let next = row.offsets.get(&0).map_or(0, |offset| *offset as usize);
        if next == topic.len() {
            return (row, None);
        }
        let records = (0..).zip(topic).skip(next).take(300).map(|(offset, record)| FetchedRecord {
            id: RecordId { partition: 0, offset },
            ..record.clone()
        });
        let fetched =
            FetchedRecords { epoch: row.epoch, records: records.collect(), ..Default::default() };
        if let Err(code) = execute(harness, &ConsumerAction::Consume(fetched).command("in")) {
            return (row, Some(code));
        }
    }
}

#[test]
fn a_restored_producer_repeats_old_events_and_reuses_lost_numbers() {
    let events =
        [(1, 1, 10), (1, 2, 20), (1, 3, 30), (2, 1, 10), (2, 2, 40), (2, 3, 40), (2, 3, 40)];
    let topic = events.map(|(timeline, sequence, time)| FetchedRecord {
        mark: Some(SeriesMark { series: 7, sequence, timeline, time }),
        ..record("a")
    });
    let harness = &mut with_consumer();
    let executed = (1..=7).map(|count| consume(harness, &topic[..count]).0.executed);
    assert_eq!(Vec::from_iter(executed), [1, 2, 3, 3, 4, 5, 5]);
    act(harness, ConsumerAction::Seek(RecordId::default()));
    assert_eq!(consume(harness, &topic).0.executed, 10);
}

#[test]
fn a_panic_blocks_a_consumer_until_a_seek_but_a_refusal_does_not() {
    let (harness, topic) = (&mut with_consumer(), [REFUSED, "a", PANICS, "b"].map(record));
    let (row, error) = consume(harness, &topic);
    assert_eq!((row.offsets[&0], error), (2, Some(Code::Internal)));
    act(harness, ConsumerAction::Seek(RecordId { partition: 0, offset: 3 }));
    let row = consume(harness, &topic).0;
    assert_eq!((row.executed, row.parked), (2, 1));
}

#[test]
fn too_many_parked_records_block_a_consumer() {
    let content = Some(RecordContent::Unreadable("invalid".to_owned()));
    let topic = vec![FetchedRecord { content, ..Default::default() }; PARKED_RECORDS_MAX + 1];
    let harness = &mut with_consumer();
    assert_eq!(consume(harness, &topic).1, Some(Code::ResourceExhausted));
    act(harness, ConsumerAction::Discard(()));
    assert_eq!(consume(harness, &topic).0.parked, 1);
}

#[test]
fn too_many_series_block_a_consumer() {
    let offset = CONSUMER_SERIES_MAX as u64;
    let marks = (0..=offset).map(|series| Some(SeriesMark { series, ..Default::default() }));
    let topic = Vec::from_iter(marks.map(|mark| FetchedRecord { mark, ..Default::default() }));
    let harness = &mut with_consumer();
    assert_eq!(consume(harness, &topic).1, Some(Code::ResourceExhausted));
    act(harness, ConsumerAction::Seek(RecordId { partition: 0, offset }));
    assert_eq!(consume(harness, &topic).0.marks, 1);
}

#[test]
fn a_tenant_has_a_limited_number_of_consumers() {
    let harness = &mut with_consumer();
    for number in 1..=CONSUMERS_MAX {
        let create = ConsumerAction::Create(Consumer::default()).command(&number.to_string());
        assert_eq!(execute(harness, &create).is_ok(), number < CONSUMERS_MAX);
    }
}
