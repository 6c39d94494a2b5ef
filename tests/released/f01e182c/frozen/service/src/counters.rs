//! Counters with their compaction and their pages, and notes.

use onebox::prelude::*;

use crate::google_protobuf::Empty;
use crate::*;

pub fn counted(name: &str) -> Counted {
    Counted { name: name.into(), by: 1 }
}

impl Feature for Count {
    fn run(tx: &mut Tx<'_>, CountRequest { name }: CountRequest) -> Outcome<Counter> {
        tx.record(counted(&name));
        Ok(tx.counters().get(&name).unwrap_or_default())
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a counter grows by 1")
                .given([counted("a")])
                .when(CountRequest { name: "a".into() })
                .returns(Counter { name: "a".into(), value: 2 })
                .records([counted("a")]),
        ]
    }
}

impl Query for ListCounters {
    fn run(reader: &Reader<'_>, request: ListCountersRequest) -> Outcome<ListCountersResponse> {
        let page = reader.counters().all().page(request.page_size, &request.page_token)?;
        Ok(ListCountersResponse { counters: page.rows, next_page_token: page.next_page_token.into() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Counted {
    fn apply(self, rows: &mut Rows<'_>) {
        match rows.counters().get(&self.name) {
            Some(_) => rows.update_row(&self.name, |it: &mut Counter| it.value += self.by),
            None => rows.put(&Counter { name: self.name, value: self.by }),
        }
    }
}

impl Compact for Counted {
    fn compact(self, stream: &mut Compactor<'_>) {
        let mut group = stream.group(1, &self.name);
        let by = group.last::<Counted>().unwrap_or_default().by + self.by;
        group.keep_only(&Counted { name: self.name.clone(), by });
    }
}

impl Apply for CounterDropped {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.delete::<Counter>(&self.name);
    }
}

impl Compact for CounterDropped {
    fn compact(self, stream: &mut Compactor<'_>) {
        stream.group(1, &self.name).clear();
    }
}

impl Feature for AddNote {
    fn run(tx: &mut Tx<'_>, AddNoteRequest { text }: AddNoteRequest) -> Outcome<Empty> {
        let author = tx.caller().name.as_str().into();
        tx.record(NoteAdded { text, author });
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for NoteAdded {
    fn apply(self, rows: &mut Rows<'_>) {
        rows.put(&Note { text: self.text, author: self.author });
    }
}
