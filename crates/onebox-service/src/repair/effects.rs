//! Compares the effects of a repair with those of its preview.
//!
//! An `apply` that stores the log time never writes the same row twice. A preview therefore runs at
//! two times, and the comparison omits the fields in which these runs differ.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use prost::encoding::{DecodeContext, bytes, decode_key, skip_field, uint32, uint64};
use xxhash_rust::xxh3::xxh3_64;

use crate::Bytes;

/// A row of the service. `None` is a row that does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedRow {
    /// The id of the table.
    pub table: u32,
    /// The row before the first event.
    pub before: Option<Bytes>,
    /// The row after the last event.
    pub after: Option<Bytes>,
}

/// The result of the events of a repair.
#[derive(Debug, Default)]
pub struct Effects {
    /// The changed rows.
    pub rows: Vec<ChangedRow>,
    /// The highest id, if the events have raised the tenant's counter.
    pub new_id: Option<u64>,
}

/// The fields of one row that depend on the log time.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TimedFields {
    /// Their numbers.
    #[prost(uint32, repeated, tag = "1")]
    pub numbers: Vec<u32>,
}

/// The effects that a preview has shown.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Expectation {
    /// The hash of the new id, and of the table and the kind of each change.
    #[prost(fixed64, tag = "1")]
    pub outline: u64,
    /// The hash of the old and the new rows. `None` accepts any values.
    #[prost(fixed64, optional, tag = "2")]
    pub values: Option<u64>,
    /// One item for each row.
    #[prost(message, repeated, tag = "3")]
    pub timed: Vec<TimedFields>,
}

impl Effects {
    /// Takes the effects of the same events at another time. Returns `None` if they change other
    /// rows.
    #[must_use]
    pub fn expectation(&self, later: &Effects) -> Option<Expectation> {
        let differing = |(one, other): (&ChangedRow, &ChangedRow)| {
            let [one, other] = [one, other].map(new_fields);
            let numbers = BTreeSet::from_iter(one.keys().chain(other.keys()).copied()).into_iter();
            TimedFields { numbers: numbers.filter(|it| one.get(it) != other.get(it)).collect() }
        };
        let timed = Vec::from_iter(self.rows.iter().zip(&later.rows).map(differing));
        let values = Some(self.values(&timed));
        Some(Expectation { outline: self.outline(), values, timed }).filter(|it| later.meet(it))
    }

    /// Returns true if these are the expected effects.
    #[must_use]
    pub fn meet(&self, Expectation { outline, values, timed }: &Expectation) -> bool {
        self.outline() == *outline && values.is_none_or(|hash| hash == self.values(timed))
    }

    fn outline(&self) -> u64 {
        let mut all = Vec::new();
        uint64::encode(1, &self.new_id.unwrap_or(0), &mut all);
        for ChangedRow { table, before, after } in &self.rows {
            let kind = [*table, before.is_some().into(), after.is_some().into()];
            uint32::encode_packed(2, &kind, &mut all);
        }
        xxh3_64(&all)
    }

    fn values(&self, timed: &[TimedFields]) -> u64 {
        let mut all = Vec::new();
        for (row, TimedFields { numbers }) in self.rows.iter().zip(timed) {
            bytes::encode(1, &row.before.as_deref().unwrap_or_default().to_vec(), &mut all);
            uint32::encode_packed(2, numbers, &mut all);
            for (_, field) in new_fields(row).iter().filter(|it| !numbers.contains(it.0)) {
                bytes::encode(3, field, &mut all);
            }
        }
        xxh3_64(&all)
    }
}

/// Returns the encoding of each field of the new row, by number.
fn new_fields(row: &ChangedRow) -> BTreeMap<u32, Vec<u8>> {
    let mut fields = BTreeMap::<u32, Vec<u8>>::new();
    let mut rest = row.after.as_deref().unwrap_or_default();
    while !rest.is_empty() {
        let start = rest;
        let (number, wire_type) = decode_key(&mut rest).expect("apply has encoded the row");
        skip_field(wire_type, number, &mut rest, DecodeContext::default())
            .expect("apply has encoded the row");
        fields.entry(number).or_default().extend(&start[..start.len() - rest.len()]);
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effects(before: Option<u8>, amount: u8, time: u8) -> Effects {
        let before = before.map(|amount| Bytes::from([8, amount]));
        let row = ChangedRow { table: 1, before, after: Some([8, amount, 16, time].into()) };
        Effects { rows: vec![row], new_id: None }
    }

    #[test]
    fn only_a_field_with_the_time_may_differ_from_the_preview() {
        let shown = effects(Some(1), 2, 10).expectation(&effects(Some(1), 2, 11)).unwrap();
        assert!(effects(Some(1), 2, 12).meet(&shown));
        assert!(!effects(Some(1), 3, 10).meet(&shown));
        assert!(!effects(Some(3), 2, 10).meet(&shown));
        let any_values = Expectation { values: None, ..shown };
        assert!(effects(Some(3), 4, 10).meet(&any_values));
        assert!(!effects(None, 2, 10).meet(&any_values));
        assert_eq!(effects(Some(1), 2, 10).expectation(&effects(None, 2, 11)), None);
    }
}
