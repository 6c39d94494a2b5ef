//! An update changes some fields of an existing row, and never its key.

use onebox_service::{Apply, Event, EventId, Failure, Rows};
use prost::Message;

use crate::fixture::{Changed, Item, TestKeyspace, UNLIMITED, context, item, put, run, run_ok};

#[derive(Clone, PartialEq, Message)]
struct Recoded {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    new_id: u64,
}

impl Event for Recoded {
    const ID: EventId = Changed::ID;
    const NAME: &'static str = "Recoded";
    fn new_ids(&self, _: &mut dyn FnMut(u64)) {}
}

impl Apply for Recoded {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.update_row(&self.id, |item: &mut Item| {
            item.id = self.new_id;
            item.code = "new".to_owned();
        });
    }
}

fn with_code(code: &'static str) -> TestKeyspace {
    let mut keyspace = TestKeyspace::default();
    run_ok(&mut keyspace, move |tx| tx.record(put([item(1, code, "a", 7)])));
    keyspace
}

#[test]
fn an_update_keeps_the_other_fields_and_moves_the_index_entries() {
    let mut keyspace = with_code("old");
    run_ok(&mut keyspace, |tx| tx.record(Recoded { id: 1, new_id: 1 }));
    assert_eq!(keyspace.rows, with_code("new").rows);
}

#[test]
fn an_update_of_a_missing_row_or_of_a_key_is_a_bug() {
    for (id, expected) in [(2, "has no row to update"), (1, "cannot change the key")] {
        let ran = run(&mut with_code("old"), &context(UNLIMITED), move |tx| {
            tx.record(Recoded { id, new_id: 2 });
            Ok(Vec::new())
        });
        let outcome = ran.outcome;
        assert!(matches!(&outcome, Err(Failure::Bug(it)) if it.contains(expected)), "{outcome:?}");
    }
}
