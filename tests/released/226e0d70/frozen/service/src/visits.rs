//! Counts the visits of places. Two methods share their request.

use onebox::prelude::*;

use crate::google_protobuf::Empty;
use crate::{GetVisits, GetVisitsRequest, Place, Tables, Visit, VisitRequest, Visited, Visits};

impl Feature for Visit {
    fn run(tx: &mut Tx<'_>, VisitRequest { name }: VisitRequest) -> Outcome<Empty> {
        tx.record(Visited { name, count: 1 });
        Ok(Empty {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a visit is recorded")
                .when(VisitRequest { name: "pool".into() })
                .returns(Empty {})
                .records([Visited { name: "pool".into(), count: 1 }]),
        ]
    }
}

impl Query for GetVisits {
    fn run(reader: &Reader<'_>, request: GetVisitsRequest) -> Outcome<Visits> {
        let count = reader.places().get(&request.name).unwrap_or_default().count;
        Ok(Visits { count, source: "places".into() })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Visited {
    fn apply(self, rows: &mut Rows<'_>) {
        let count = rows.places().get(&self.name).unwrap_or_default().count + self.count;
        rows.put(&Place { name: self.name, count });
    }
}

impl Compact for Visited {
    fn compact(self, stream: &mut Compactor<'_>) {
        let mut group = stream.group(1, &self.name);
        let count = group.last::<Visited>().unwrap_or_default().count + self.count;
        group.keep_only(&Visited { name: self.name.clone(), count });
    }
}
