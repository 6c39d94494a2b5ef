//! Requests between a mark and the sealing of their rows. No leader runs here, so the rows wait.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use onebox_service::execute::{self, RecordedEvents};
use onebox_service::keyspace::EachRow;
use onebox_service::personal::{RowSealing, SealingLimits};
use onebox_service::{
    ANONYMOUS, Bytes, Context, Failure, Fault, Format, Keyspace, KeyspaceMut, PersonErased,
    Service, TenantId, Time, format,
};
use onebox_typescript::Version;
use serde_json::{Value, json};

use super::{MARKED, Source, member};

const TENANT: TenantId = TenantId::DEFAULT;

#[derive(Clone, Default, PartialEq)]
struct Rows(BTreeMap<Vec<u8>, Bytes>);

impl Keyspace for Rows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let mut rows = self.0.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        let _ = rows.try_for_each(|(key, value)| each(key, value));
        Ok(())
    }
}

impl KeyspaceMut for Rows {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.0.insert(key.to_vec(), value.into());
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.0.remove(key);
        Ok(())
    }
}

struct Club {
    service: Arc<Version>,
    rows: Rows,
}

impl Club {
    /// The members 1 to 4 are from before the mark.
    fn new() -> Club {
        let load = |source: Source| Version::load(&source.bundle()).unwrap();
        let mut club = Club { service: load(Source::default()), rows: Rows::default() };
        format::set_active(&mut club.rows, Format::NEWEST).unwrap();
        for id in 1..=4 {
            club.call("Save", member(id)).unwrap();
        }
        Club { service: load(MARKED), ..club }
    }

    fn call(&mut self, method: &str, request: Value) -> Result<Value, Failure> {
        let service = &*self.service;
        let method = service.schema().method(method).unwrap();
        let request =
            service.request_from_json(method, request.to_string().as_bytes(), &[]).unwrap();
        let budget = onebox_node::Settings::default().limits().budget;
        let context = Context {
            tenant: TENANT,
            now: Time(1),
            seed: 0,
            budget,
            caller: &ANONYMOUS,
            trigger: onebox_service::Trigger::None,
        };
        let mut rows = self.rows.clone();
        let recorded = &mut RecordedEvents::default();
        let response = execute::execute(service, method, &request, &mut rows, &context, recorded)?;
        self.rows = rows;
        Ok(serde_json::from_slice(&service.response_to_json(method, &response).unwrap()).unwrap())
    }

    fn find(&mut self, request: Value) -> Value {
        self.call("Find", request).unwrap()
    }

    /// Seals one row in each step, and checks that a follower can copy the steps.
    fn seal(&mut self) {
        let service = &*self.service;
        let sealing = RowSealing::of(service, &self.rows).unwrap().unwrap();
        let limits = SealingLimits { rows_max: 1, bytes_max: 1 << 20, row_bytes_max: 1 << 20 };
        let mut follower = self.rows.clone();
        loop {
            let step = sealing.step(service, &mut self.rows, (TENANT, Time(1)), limits).unwrap();
            let written = step.written.rows().unwrap();
            execute::copy_rows(service, std::iter::empty(), written, &mut follower).unwrap();
            if step.progress.ended_at.is_some() {
                assert_eq!(step.progress.unnamed, BTreeMap::from([("notes".to_owned(), 1)]));
                break;
            }
        }
        assert!(follower == self.rows);
    }

    fn stores(&self, text: &str) -> bool {
        let has = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(text);
        self.rows.0.iter().any(|(key, value)| has(key) || has(value))
    }
}

#[test]
fn requests_have_the_same_results_before_and_after_the_sealing() {
    for is_sealed in [false, true] {
        let mut club = Club::new();
        PersonErased::of_kind("member", 4).write_rows(&mut club.rows, TENANT, Time(1)).unwrap();
        if is_sealed {
            club.seal();
        }
        assert_eq!(club.stores("-of-3!") || club.stores("-of-4!"), !is_sealed);

        // `apply` compares a value of the event with that of a row.
        club.call("Drop", json!({ "id": 2, "aliases": ["first-of-3!"] })).unwrap();
        assert_eq!(club.find(json!({ "id": 2 })), member(2));
        for id in [1, 3] {
            club.call("Drop", json!({ "id": id, "aliases": [format!("first-of-{id}!")] })).unwrap();
            let found = club.find(json!({ "mail": format!("mail-of-{id}!") }));
            assert_eq!(
                found["aliases"],
                json!([format!("second-of-{id}!"), format!("third-of-{id}!")])
            );
        }

        assert_eq!(
            club.find(json!({ "id": 4 })),
            json!({ "id": 4, "mail": "", "aliases": ["", "", ""] })
        );
        assert_eq!(club.find(json!({ "mail": "mail-of-4!" }))["id"], 0);
        club.call("Save", json!({ "id": 5, "mail": "mail-of-4!" })).unwrap();
        assert_eq!(club.find(json!({ "mail": "mail-of-4!" }))["id"], 5);
        let taken = club.call("Save", json!({ "id": 6, "mail": "mail-of-2!" }));
        assert!(matches!(taken, Err(Failure::Refused(_))), "{taken:?}");

        if !is_sealed {
            club.seal();
        }
        assert!(!club.stores("-of-3!") && !club.stores("-of-4!"));
    }
}
