//! Adds 1 to a counter.

use onebox::prelude::*;

use crate::{Count, CountRequest, Counted, Counter, Tables};

impl Feature for Count {
    fn run(tx: &mut Tx<'_>, CountRequest { name }: CountRequest) -> Outcome<Counter> {
        tx.record(Counted { name: name.clone() });
        Ok(tx.counters().get(&name).expect("the event has written the counter"))
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a counter grows by 1")
                .given([Counted { name: "a".into() }])
                .when(CountRequest { name: "a".into() })
                .returns(Counter { name: "a".into(), value: 2 })
                .records([Counted { name: "a".into() }]),
        ]
    }
}

impl Apply for Counted {
    fn apply(self, rows: &mut Rows<'_>) {
        let value = rows.counters().get(&self.name).unwrap_or_default().value + 1;
        rows.put(&Counter { name: self.name, value });
    }
}
