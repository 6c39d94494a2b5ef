//! A consumer at the end of its topic downloads nothing, and still notices a new topic.

use std::ops::Range;

use onebox_replica::capabilities::deliveries::dispatcher::{Failure, Fetch};
use onebox_replica::capabilities::deliveries::topic_reader::{
    Backlog, Broker, ByPartition, Polled, TopicReader,
};
use onebox_service::kafka::{Anchor, Consumer, FetchedRecord, Fingerprint, RecordId};

const END: u64 = 5;
const MINUTE: u64 = 60_000_000;

/// One partition, whose records all have the same timestamp.
struct Topic {
    end: u64,
    time_ms: u64,
    /// The last offset has a marker with a later timestamp.
    has_marker: bool,
    downloads: u32,
}

impl Topic {
    fn fingerprint(&self, offset: u64) -> Fingerprint {
        Fingerprint { offset, time_ms: self.time_ms, key_hash: 0 }
    }
}

impl Broker for Topic {
    fn bounds(&mut self) -> Result<ByPartition<Range<u64>>, Failure> {
        Ok([(0, 0..self.end)].into())
    }
    fn leaderless(&self) -> &[u32] {
        &[]
    }
    fn first_after(&mut self, times_ms: &ByPartition<u64>) -> Result<ByPartition<u64>, Failure> {
        let marker = self.has_marker.then_some(self.end - 1);
        let first = |time_ms: u64| if time_ms < self.time_ms { Some(0) } else { marker };
        Ok(times_ms.iter().filter_map(|it| Some((*it.0, first(*it.1)?))).collect())
    }
    fn fingerprints(
        &mut self,
        ranges: &ByPartition<Range<u64>>,
    ) -> Result<ByPartition<Vec<Fingerprint>>, Failure> {
        self.downloads += ranges.len() as u32;
        let read = |range: &Range<u64>| {
            (range.start..range.end.min(self.end - u64::from(self.has_marker)))
                .map(|it| self.fingerprint(it))
                .collect()
        };
        Ok(ranges.iter().map(|(partition, range)| (*partition, read(range))).collect())
    }
    fn record(&mut self, _: RecordId) -> Result<Option<FetchedRecord>, Failure> {
        unreachable!("no record is parked")
    }
    fn assign(&mut self, _: &ByPartition<u64>) -> Result<(), Failure> {
        Ok(())
    }
    fn poll(&mut self) -> Result<Option<Polled>, Failure> {
        Ok(Some(Polled::default()))
    }
    fn backlog(&self, _: &ByPartition<u64>) -> ByPartition<Backlog> {
        ByPartition::new()
    }
}

#[test]
fn only_the_first_checks_download_a_record_until_the_topic_is_replaced() {
    for (end, time_ms, has_marker) in [(END - 1, 7, false), (END, 8, false), (END, 8, true)] {
        let mut topic = Topic { end: END, time_ms: 7, has_marker, downloads: 0 };
        let last = Some(topic.fingerprint(END - 1 - u64::from(has_marker)));
        let anchor = Anchor { from: 0, last, time_ms_max: 7 };
        let (offsets, anchors) = ([(0, END)].into(), [(0, anchor)].into());
        let row = Consumer { offsets, anchors, ..Consumer::default() };
        let fetch = Fetch { consumer: "in".to_owned(), row, limit: 1 };
        let mut reader = TopicReader::new(MINUTE);
        for minute in 0..5 {
            let fetched = reader.read(minute * MINUTE, &fetch, &mut topic).unwrap();
            assert!(fetched.lost_offsets.is_empty(), "{fetched:?}");
        }
        assert_eq!(topic.downloads, 1 + u32::from(has_marker));
        (topic.end, topic.time_ms) = (end, time_ms);
        assert_eq!(reader.read(5 * MINUTE, &fetch, &mut topic).unwrap().lost_offsets.len(), 1);
    }
}
