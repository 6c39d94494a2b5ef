//! A loaded schema with a script reads and writes the same bytes as generated Rust code.

use std::collections::BTreeMap;

use onebox::prelude::*;
use onebox_service::execute::{self, Context, RecordedEvents};
use onebox_service::keyspace::EachRow;
use onebox_service::{
    ANONYMOUS, Budget, Bytes, Fault, Keyspace, KeyspaceMut, MethodId, Service, TenantId,
};
use onebox_typescript::Version;

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("kinds.v1");
}
use generated::{Check, Everything, Kinds, Part, Ruled, Store, Stored};

impl Feature for Store {
    fn run(tx: &mut Tx<'_>, row: Everything) -> Outcome<Everything> {
        let id = tx.new_id();
        tx.record(Stored { id, row: Some(row.clone()) });
        Ok(row)
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Check {
    fn run(_: &mut Tx<'_>, _: Ruled) -> Outcome<Part> {
        Ok(Part::default())
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Stored {
    fn apply(self, rows: &mut Rows<'_>) {
        match self.row.unwrap() {
            row if self.id.is_multiple_of(5) => {
                rows.delete::<Everything>(&(row.flag, row.size, row.f1))
            }
            row => rows.put(&row),
        }
    }
}

const SCRIPT: &str = r#"
    onebox.feature("kinds.v1.Everything", (tx, row) =>
      (tx.record("kinds.v1.Stored", { id: tx.newId(), row }), row));
    onebox.apply("kinds.v1.Stored", ({ rows }, { id, row }) =>
      id % 5n ? rows.put(row) : rows.delete(row.flag, row.size, row.f1));
"#;

const VALUES: &str = r#"null 0 1 -1 -0.0 0.1 1e3 "7" 2147483648 -2147483648 4294967295 true false
    "18446744073709551615" "-9223372036854775808" 9007199254740993 "NaN" "-Infinity" "" "ä😀\u0000"
    "AAH/" "SIZE_LARGE" "SIZE_BIG" "1969-12-31T23:59:59.000000001Z" "9999-01-01T00:00:00Z" "-1.5s"
    "1970-01-01T00:00:00Z" [] [0,1] [1,0,-1] [null] {} {"n":1} {"n":-1} [{},{"n":2}] [{"n":-2}]
    {"b":0,"":2,"a":"3"} {"10":{},"-2":{"n":1},"0":{}} {"1":{"n":-1}} {"z":[1.5,null],"a":{"b":"c"}}"#;
const BUDGET: Budget = Budget {
    rows_read_max: 99,
    rows_written_max: 99,
    scan_steps_max: 99,
    bytes_max: 99_999,
    events_max: 1,
    new_ids_max: 1,
    key_bytes_max: 999,
};
const STORE: MethodId = MethodId(0);

#[derive(Default)]
struct Space {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    writes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Keyspace for Space {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.rows.get(key).map(|row| row[..].into()))
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        _ = self.rows.range(from.to_vec()..to.to_vec()).try_for_each(|(key, row)| each(key, row));
        Ok(())
    }
}

impl KeyspaceMut for Space {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.rows.insert(key.to_vec(), value.to_vec());
        self.writes.push((key.to_vec(), Some(value.to_vec())));
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.rows.remove(key);
        self.writes.push((key.to_vec(), None));
        Ok(())
    }
}

#[test]
fn requests_responses_events_rows_and_pages_are_equal_byte_for_byte() {
    let version =
        Version::load(&super::bundle(include_str!("encoding/kinds.proto"), SCRIPT)).unwrap();
    let both: [&dyn Service; 2] = [&Kinds, &*version];
    let parse = |method, body: &str, variables: &[(&str, &str)]| {
        let [rust, script] = both.map(|it| {
            it.request_from_json(method, body.as_bytes(), variables).map_err(|it| it.field)
        });
        assert_eq!(rust, script, "{body} {variables:?}");
        rust.ok()
    };
    let names = (1..=25)
        .map(|n| format!("f{n}"))
        .chain(["text", "flag", "size", "data", "at"].map(String::from));
    let mut valid = Vec::new();
    for name in names {
        for value in VALUES.split_whitespace() {
            parse(STORE, "", &[(&name, value.trim_matches('"'))]);
            let member = format!("{name:?}:{value}");
            parse(MethodId(2), &format!("{{{member}}}"), &[]);
            valid.extend(
                parse(STORE, &format!("{{{member}}}"), &[]).map(|_| (name.clone(), member)),
            );
        }
    }
    let (mut random, mut spaces) =
        (fastrand::Rng::with_seed(1), [Space::default(), Space::default()]);
    let (mut executed, mut previous) = (0, Vec::new());
    for _ in 0..1_000 {
        let members =
            BTreeMap::from_iter((0..20).map(|_| valid[random.usize(..valid.len())].clone()));
        let body = format!("{{{}}}", Vec::from_iter(members.into_values()).join(","));
        let Ok(mut request) = Kinds.request_from_json(STORE, body.as_bytes(), &[]) else {
            assert!(version.request_from_json(STORE, body.as_bytes(), &[]).is_err(), "{body}");
            continue;
        };
        parse(STORE, &body, &[]);
        let [rust, script] = [0, 1].map(|it| effects(both[it], &mut spaces[it], &request));
        assert_eq!(rust, script, "{body}");
        executed += 1;

        // Two messages in a row are one message, with fields that repeat and are out of order.
        let joined = [&previous[..], &request].concat();
        // A script refuses a `Struct` that occurs twice.
        if !body.contains("\"f16\":") {
            previous.clone_from(&request);
        }
        let [rust, script] = both.map(|it| it.response_to_json(STORE, &joined).ok());
        assert_eq!(rust, script, "{joined:?}");
        let [rust, script] = [0, 1].map(|it| effects(both[it], &mut spaces[it], &joined));
        assert_eq!(rust, script, "{joined:?}");

        let position = random.usize(..request.len());
        request[position] = random.u8(..);
        // A NaN loses its payload.
        if <Everything as onebox::private::prost::Message>::decode(&request[..])
            .is_ok_and(|it| it.f11.is_nan())
        {
            continue;
        }
        let [rust, script] = both.map(|it| {
            it.request_from_binary(STORE, &request)
                .ok()
                .map(|bytes| (it.check_times(STORE, &bytes), bytes))
        });
        assert_eq!(rust, script, "{request:?}");
        let [rust, script] = both.map(|it| it.response_to_json(STORE, &request).ok());
        assert_eq!(rust, script, "{request:?}");
    }
    assert!(executed > 500, "{executed}");
}

fn effects(service: &dyn Service, space: &mut Space, request: &[u8]) -> String {
    let context = Context {
        tenant: TenantId::DEFAULT,
        now: Time(1),
        seed: 1,
        budget: BUDGET,
        caller: &ANONYMOUS,
        trigger: onebox_service::Trigger::None,
    };
    let mut events = RecordedEvents::default();
    let response = execute::execute(service, STORE, request, space, &context, &mut events).unwrap();
    let json = String::from_utf8(service.response_to_json(STORE, &response).unwrap()).unwrap();
    let page = execute::query(service, MethodId(1), &[8, 2], space, &context).unwrap();
    format!(
        "{json} {response:?} {:?} {:?} {page:?}",
        Vec::from_iter(events.iter()),
        std::mem::take(&mut space.writes)
    )
}
