//! Runs features, queries and events on the generated tables.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use expect_test::expect;
use onebox::{Event, MethodId, Read, Refusal, Service};
use onebox_service::added_index;
use onebox_service::execute::{RecordedEvents, execute, query, with_reader};
use onebox_service::keyspace::EachRow;
use onebox_service::{
    Budget, Bytes, Context, Failure, Fault, Keyspace, KeyspaceMut, TenantId, Time,
};
use prost::Message;

use crate::*;

#[derive(Default)]
struct Memory(BTreeMap<Vec<u8>, Bytes>);

impl Keyspace for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        for (key, value) in self.0.range(from.to_vec()..to.to_vec()) {
            if let ControlFlow::Break(()) = each(key, value) {
                break;
            }
        }
        Ok(())
    }
}

impl KeyspaceMut for Memory {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.0.insert(key.to_vec(), Arc::from(value));
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.0.remove(key);
        Ok(())
    }
}

fn context() -> Context<'static> {
    let budget = Budget {
        rows_read_max: 1000,
        rows_written_max: 1000,
        scan_steps_max: 1000,
        bytes_max: 100_000,
        events_max: 100,
        new_ids_max: 100,
        key_bytes_max: 1000,
    };
    Context {
        tenant: TenantId::DEFAULT,
        now: Time(0),
        seed: 0,
        budget,
        caller: &onebox_service::ANONYMOUS,
        trigger: onebox_service::Trigger::None,
    }
}

fn part(name: &str) -> register_request::Part {
    register_request::Part { name: name.to_owned(), count: -7, inner: BTreeMap::new() }
}

fn register(space: &mut Memory, names: &[&str]) -> Result<RegisterResponse, Failure> {
    let parts = names.iter().map(|name| part(name)).collect();
    let request = RegisterRequest {
        shelf: 4,
        parts,
        r#type: "a \"b\"".to_owned(),
        colour: Colour::Red.into(),
        raw: Vec::new(),
    };
    let method = SCHEMA.method("Register").unwrap();
    let response = execute(
        &Everything,
        method,
        &request.encode_to_vec(),
        space,
        &context(),
        &mut RecordedEvents::default(),
    )?;
    Ok(RegisterResponse::decode(&response[..]).unwrap())
}

/// Calls `read` with an implementation of the trait `Read` that this test defines.
fn reading<T>(space: &Memory, read: impl Fn(&dyn Read) -> T) -> T {
    struct Direct<'m>(&'m Memory);
    impl Read for Direct<'_> {
        fn tenant(&self) -> TenantId {
            TenantId::DEFAULT
        }
        fn now(&self) -> Time {
            Time(0)
        }
        fn is_filling(&self, _: &added_index::AddedIndex) -> bool {
            false
        }
        fn version(&self) -> u32 {
            onebox_service::version::FIRST_VERSION
        }
        fn get(&self, table: u32, index: u32, fields: &dyn Fn(&mut Vec<u8>)) -> Option<Bytes> {
            let mut key = Vec::new();
            onebox_service::keyspace::pack_head(self.tenant(), table, index, &mut key);
            fields(&mut key);
            self.0.get(&key).unwrap()
        }
        fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) {
            self.0.scan(from, to, each).unwrap();
        }
    }
    read(&Direct(space))
}

#[test]
fn ids_tables_and_indexes() {
    let mut space = Memory::default();
    assert_eq!(register(&mut space, &["pot", "kettle"]).unwrap().things, [2, 3]);
    assert_eq!(register(&mut space, &["pan"]).unwrap().things, [5]);
    let red = Colour::Red as i32;
    reading(&space, |read| {
        let names =
            |things: onebox::Scan<'_, Thing>| things.map(|thing| thing.name).collect::<Vec<_>>();
        assert_eq!(read.things().get(3).unwrap().name, "kettle");
        assert!(read.things().get(1).is_none());
        assert_eq!(read.things().at(4, "pan", red).unwrap().id, 5);
        assert!(read.things().at(4, "pan", 0).is_none());
        assert_eq!(names(read.things().by_shelf(4)), ["kettle", "pan", "pot"]);
        assert_eq!(names(read.things().by_shelf_name(4, "pot")), ["pot"]);
        assert_eq!(names(read.things().by_colour_big(red, true)), ["kettle"]);
        assert_eq!(names(read.things().by_colour(red)), ["pot", "pan", "kettle"]);
        assert_eq!(names(read.things().by_raw(b"pan")), ["pan"]);
        assert_eq!(names(read.things().all()), ["pot", "kettle", "pan"]);
    });
}

#[test]
fn composite_keys_sort_as_their_values() {
    let mut space = Memory::default();
    let request = LoginRequest { user: "ann".to_owned(), ..LoginRequest::default() };
    let method = SCHEMA.method("Login").unwrap();
    execute(
        &Everything,
        method,
        &request.encode_to_vec(),
        &mut space,
        &context(),
        &mut RecordedEvents::default(),
    )
    .unwrap();
    reading(&space, |read| {
        let offsets =
            |visits: onebox::Scan<'_, Visit>| visits.map(|visit| visit.offset).collect::<Vec<_>>();
        assert_eq!(offsets(read.visits().by_user("ann")), [-1, 2]);
        assert_eq!(offsets(read.visits().by_user_type("ann", -5)), [-1, 2]);
        assert!(offsets(read.visits().by_user("an")).is_empty());
        assert!(read.visits().get(("ann", -5, 2)).is_some());
        assert!(read.visits().get(("ann", -5, 10)).is_none());
    });
}

#[test]
fn a_newer_field_needs_its_version_when_it_is_set() {
    let old = Terminal { name: "phone".to_owned(), system: None };
    let new = Terminal { system: Some(String::new()), ..old.clone() };
    let event = |device: &Terminal| LoggedIn {
        user: "ann".to_owned(),
        device: Some(device.clone()),
        others: vec![device.clone()],
        named: [("mine".to_owned(), device.clone())].into(),
        is_guest: false,
    };
    assert_eq!(event(&old).needed_version(), 1);
    for newer in [
        LoggedIn { device: Some(new.clone()), ..event(&old) },
        LoggedIn { others: vec![old.clone(), new.clone()], ..event(&old) },
        LoggedIn { named: [("mine".to_owned(), new.clone())].into(), ..event(&old) },
        LoggedIn { is_guest: true, ..event(&old) },
    ] {
        assert_eq!(newer.needed_version(), 2, "{newer:?}");
    }
}

#[test]
fn an_added_index_is_readable_after_its_fill() {
    let names = |space: &Memory| {
        with_reader(&Everything, space, &context(), |reader| {
            reader.things().by_name_range(..).map(|thing| thing.name).collect::<String>()
        })
    };
    let is_complete = |space: &Memory| {
        with_reader(&Everything, space, &context(), |reader| reader.things().by_name_is_complete())
            .unwrap()
    };
    let mut space = Memory::default();
    register(&mut space, &["d", "b", "a"]).unwrap();
    register(&mut space, &["e"]).unwrap();
    assert!(!is_complete(&space));
    assert!(matches!(names(&space), Err(Failure::Bug(why)) if why.contains("from version 2 on")));
    added_index::activate_version(&SCHEMA, &mut space, 2).unwrap();
    for (rows_max, bytes_max, rows) in [(2, 1000, 2), (9, 1, 1), (9, 1000, 1)] {
        let message =
            "cannot read index by_name of table things: it is still being filled; retry later";
        let refusal = Refusal::platform(onebox_service::Code::Unavailable, message);
        assert_eq!((is_complete(&space), names(&space)), (false, Err(Failure::Refused(refusal))));
        let (index, tenant) = added_index::next_fill(&SCHEMA, &space).unwrap().unwrap();
        assert_eq!(index.fill(&mut space, tenant, index.step(rows_max, bytes_max)), Ok(rows));
    }
    register(&mut space, &["c"]).unwrap();
    assert_eq!(names(&space).unwrap(), "abcde");

    // New clusters and specs begin with an empty state, which needs no fill.
    let mut empty = Memory::default();
    added_index::activate_version(&SCHEMA, &mut empty, 2).unwrap();
    assert!(is_complete(&empty));
}

#[test]
fn times_are_keys_and_events_need_their_version() {
    let mut space = Memory::default();
    let book = |space: &mut Memory, from: &str| {
        let from = Some(from.parse().unwrap());
        let request = BookRequest { room: "R1".to_owned(), from, ..BookRequest::default() };
        let (method, recorded) = (SCHEMA.method("Book").unwrap(), &mut RecordedEvents::default());
        execute(&Everything, method, &request.encode_to_vec(), space, &context(), recorded)
    };
    let early = book(&mut space, "2026-12-24T18:00:00Z");
    assert!(
        matches!(&early, Err(Failure::Bug(why)) if why.contains("Booked has this content from version 2 on")),
        "{early:?}"
    );
    onebox_service::version::set_active(&mut space, 2).unwrap();
    book(&mut space, "2026-12-24T18:00:00Z").unwrap();
    assert!(matches!(book(&mut space, "2026-12-24T18:59:59Z"), Err(Failure::Refused(_))));
    book(&mut space, "2026-12-24T19:00:01Z").unwrap();
    book(&mut space, "1969-12-31T23:00:00Z").unwrap();
    reading(&space, |read| {
        let time = |text: &str| text.parse::<onebox::Timestamp>().unwrap();
        let ids = |rows: onebox::Scan<'_, Booking>| rows.map(|row| row.id).collect::<Vec<_>>();
        let evening = time("2026-12-24T18:00:00Z");
        assert_eq!(ids(read.bookings().by_from_range(..)), [3, 1, 2]);
        assert_eq!(ids(read.bookings().by_from_range(..evening)), [3]);
        assert_eq!(ids(read.bookings().by_from_range(..=evening)), [3, 1]);
        assert_eq!(ids(read.bookings().by_room_from_range("R1", evening..)), [1, 2]);
        assert_eq!(ids(read.bookings().by_room_from_range("R2", ..)), [0; 0]);
        assert_eq!(ids(read.bookings().range(2..=3)), [2, 3]);
        #[allow(clippy::reversed_empty_ranges, reason = "the range is empty")]
        let reversed = ids(read.bookings().range(3..2));
        assert_eq!(reversed, [0; 0]);
    });
}

#[test]
fn a_refusal_has_a_message_a_code_and_fields() {
    let refused = |names: &[&str]| match register(&mut Memory::default(), names) {
        Err(Failure::Refused(refusal)) => refusal,
        other => panic!("not refused: {other:?}"),
    };
    let refusal = refused(&["a", "b", "c", "d"]);
    expect![[r#"ResourceExhausted everything.v1.TooMany: {only} 3 of "a "b"", final: true"#]]
        .assert_eq(&format!("{:?} {}: {}", refusal.code, refusal.kind, refusal.message));
    let json = Everything.refusal_to_json(refusal.kind, &refusal.detail).unwrap();
    expect![[r#"{"free":"3","type":"a \"b\"","last":true}"#]]
        .assert_eq(std::str::from_utf8(&json).unwrap());
    assert!(Everything.refusal_to_json("everything.v1.Unknown", &refusal.detail).is_none());
    let refusal: Refusal = NoColour {}.into();
    assert_eq!(refusal.message, "a thing has a colour");
}

#[test]
fn a_query_reads_rows() {
    let mut space = Memory::default();
    register(&mut space, &["pot"]).unwrap();
    let request = FindRequest { colour: 1, ..FindRequest::default() };
    let response = query(
        &Everything,
        SCHEMA.method("Find").unwrap(),
        &request.encode_to_vec(),
        &space,
        &context(),
    )
    .unwrap();
    assert_eq!(FindResponse::decode(&response[..]).unwrap().names, ["pot"]);
}

#[test]
fn running_a_method_the_wrong_way_is_a_bug() {
    let find = SCHEMA.method("Find").unwrap();
    let failure = execute(
        &Everything,
        find,
        &[],
        &mut Memory::default(),
        &context(),
        &mut RecordedEvents::default(),
    );
    assert_eq!(failure, Err(Failure::Bug("Find is read-only; use query, not execute".to_owned())));
    let failure =
        query(&Everything, SCHEMA.method("Login").unwrap(), &[], &Memory::default(), &context());
    assert_eq!(
        failure,
        Err(Failure::Bug("Login is not read-only; use execute, not query".to_owned()))
    );
    let failure = query(&Everything, MethodId(9), &[], &Memory::default(), &context());
    assert_eq!(
        failure,
        Err(Failure::Bug("everything.v1.Everything has 9 methods, but none with id 9".to_owned()))
    );
}

#[test]
fn redacted_messages_contain_no_secrets() {
    let device =
        |name: &str| Device { name: name.to_owned(), token: b"secret".to_vec(), parent: None };
    let nested = Device { parent: Some(Box::new(device("outer"))), ..device("inner") };
    let request = LoginRequest {
        user: "ann".to_owned(),
        password: "secret".to_owned(),
        device: Some(nested.clone()),
        devices: vec![device("one"), nested],
        named: BTreeMap::from([("two".to_owned(), device("two"))]),
    };
    let bytes = request.encode_to_vec();
    let logged = Everything.redact_request(SCHEMA.method("Login").unwrap(), &bytes);
    assert!(bytes.windows(6).any(|window| window == b"secret"));
    assert!(!logged.windows(6).any(|window| window == b"secret"));
    let logged = LoginRequest::decode(&logged[..]).unwrap();
    assert_eq!(
        (logged.user.as_str(), logged.devices.len(), logged.named["two"].name.as_str()),
        ("ann", 2, "two")
    );
    let response =
        LoginResponse { device: Some(device("phone")), ..LoginResponse::default() }.encode_to_vec();
    let logged = Everything.redact_response(SCHEMA.method("Login").unwrap(), &response);
    let kept = LoginResponse::decode(&logged[..]).unwrap().device.unwrap();
    assert_eq!((kept.name.as_str(), kept.token.len()), ("phone", 0));
    let plain = Everything.redact_request(SCHEMA.method("Find").unwrap(), b"anything");
    assert!(matches!(plain, std::borrow::Cow::Borrowed(b"anything")));
}

#[test]
fn messages_with_maps_implement_debug() {
    let part = register_request::Part {
        inner: BTreeMap::from([(
            "a".to_owned(),
            register_request::part::Inner { numbers: vec![1] },
        )]),
        ..part("p")
    };
    expect![[r#"Part { name: "p", count: -7, inner: {"a": Inner { numbers: [1] }} }"#]]
        .assert_eq(&format!("{part:?}"));
}

#[test]
fn schema_description() {
    expect![[r#"
        (
            [
                MethodInfo {
                    name: "Register",
                    read_only: false,
                    allow: [],
                    is_public: false,
                    routes: [
                        Route {
                            verb: Post,
                            path: "/v1/shelves/{shelf}:register",
                            body: true,
                        },
                        Route {
                            verb: Put,
                            path: "/v1/shelves/{shelf}",
                            body: true,
                        },
                    ],
                    request: "everything.v1.RegisterRequest",
                    response: "everything.v1.RegisterResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "Find",
                    read_only: true,
                    allow: [],
                    is_public: false,
                    routes: [
                        Route {
                            verb: Get,
                            path: "/v1/things/{colour}",
                            body: false,
                        },
                    ],
                    request: "everything.v1.FindRequest",
                    response: "everything.v1.FindResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "Book",
                    read_only: false,
                    allow: [
                        "clerk",
                    ],
                    is_public: false,
                    routes: [
                        Route {
                            verb: Post,
                            path: "/v1/bookings",
                            body: true,
                        },
                    ],
                    request: "everything.v1.BookRequest",
                    response: "everything.v1.BookResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "Login",
                    read_only: false,
                    allow: [],
                    is_public: false,
                    routes: [],
                    request: "everything.v1.LoginRequest",
                    response: "everything.v1.LoginResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "Echo",
                    read_only: true,
                    allow: [],
                    is_public: false,
                    routes: [
                        Route {
                            verb: Get,
                            path: "/v1/echo",
                            body: false,
                        },
                    ],
                    request: "everything.v1.EchoRequest",
                    response: "everything.v1.EchoResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "GetThing",
                    read_only: true,
                    allow: [],
                    is_public: true,
                    routes: [],
                    request: "everything.v1.GetThingRequest",
                    response: "everything.v1.Thing",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "GetMyThing",
                    read_only: true,
                    allow: [],
                    is_public: false,
                    routes: [],
                    request: "everything.v1.GetMyThingRequest",
                    response: "everything.v1.GetMyThingResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "ListThings",
                    read_only: true,
                    allow: [],
                    is_public: false,
                    routes: [],
                    request: "everything.v1.ListThingsRequest",
                    response: "everything.v1.ListThingsResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
                MethodInfo {
                    name: "ListMyVisits",
                    read_only: true,
                    allow: [],
                    is_public: false,
                    routes: [],
                    request: "everything.v1.ListMyVisitsRequest",
                    response: "everything.v1.ListMyVisitsResponse",
                    limits: MethodLimits {
                        rows_read: 4294967295,
                        rows_scanned: 4294967295,
                        rows_written: 4294967295,
                        bytes: 4294967295,
                        events: 4294967295,
                        pages: 4294967295,
                        fuel: 10000000,
                        memory_bytes: 4194304,
                    },
                    function: None,
                },
            ],
            [
                EventInfo {
                    id: EventId(
                        1,
                    ),
                    name: "LoggedIn",
                },
                EventInfo {
                    id: EventId(
                        2,
                    ),
                    name: "ThingsRegistered",
                },
                EventInfo {
                    id: EventId(
                        3,
                    ),
                    name: "Booked",
                },
            ],
            [
                RefusalInfo {
                    name: "everything.v1.TooMany",
                    code: ResourceExhausted,
                    message: "{{only}} {free} of \"{type}\", final: {last}",
                },
                RefusalInfo {
                    name: "everything.v1.NoColour",
                    code: InvalidArgument,
                    message: "a thing has a colour",
                },
            ],
            [
                TableInfo {
                    id: 1,
                    name: "things",
                    row: "everything.v1.Thing",
                    key: [
                        FieldInfo {
                            name: "id",
                        },
                    ],
                    indexes: [
                        IndexInfo {
                            name: "at",
                            fields: [
                                FieldInfo {
                                    name: "shelf",
                                },
                                FieldInfo {
                                    name: "name",
                                },
                                FieldInfo {
                                    name: "colour",
                                },
                            ],
                            unique: true,
                            personal: 0,
                            absence: Never,
                            list: None,
                        },
                        IndexInfo {
                            name: "by_colour_big",
                            fields: [
                                FieldInfo {
                                    name: "colour",
                                },
                                FieldInfo {
                                    name: "big",
                                },
                            ],
                            unique: false,
                            personal: 0,
                            absence: Never,
                            list: None,
                        },
                        IndexInfo {
                            name: "by_raw",
                            fields: [
                                FieldInfo {
                                    name: "raw",
                                },
                            ],
                            unique: false,
                            personal: 0,
                            absence: Never,
                            list: None,
                        },
                        IndexInfo {
                            name: "by_name",
                            fields: [
                                FieldInfo {
                                    name: "name",
                                },
                            ],
                            unique: false,
                            personal: 0,
                            absence: Never,
                            list: None,
                        },
                    ],
                    added_indexes: [
                        index by_name of table things since version 2,
                    ],
                    lifetime: Lifetime {
                        origin: Empty,
                        replaced_in: None,
                        conversion: None,
                        is_dropped: false,
                    },
                    is_canvas: false,
                },
                TableInfo {
                    id: 2,
                    name: "visits",
                    row: "everything.v1.Visit",
                    key: [
                        FieldInfo {
                            name: "user",
                        },
                        FieldInfo {
                            name: "type",
                        },
                        FieldInfo {
                            name: "offset",
                        },
                    ],
                    indexes: [],
                    added_indexes: [],
                    lifetime: Lifetime {
                        origin: Empty,
                        replaced_in: None,
                        conversion: None,
                        is_dropped: false,
                    },
                    is_canvas: false,
                },
                TableInfo {
                    id: 3,
                    name: "bookings",
                    row: "everything.v1.Booking",
                    key: [
                        FieldInfo {
                            name: "id",
                        },
                    ],
                    indexes: [
                        IndexInfo {
                            name: "by_room_from",
                            fields: [
                                FieldInfo {
                                    name: "room",
                                },
                                FieldInfo {
                                    name: "from",
                                },
                            ],
                            unique: false,
                            personal: 0,
                            absence: Null,
                            list: None,
                        },
                        IndexInfo {
                            name: "by_from",
                            fields: [
                                FieldInfo {
                                    name: "from",
                                },
                            ],
                            unique: false,
                            personal: 0,
                            absence: Null,
                            list: None,
                        },
                    ],
                    added_indexes: [],
                    lifetime: Lifetime {
                        origin: Empty,
                        replaced_in: None,
                        conversion: None,
                        is_dropped: false,
                    },
                    is_canvas: false,
                },
                TableInfo {
                    id: 4,
                    name: "labels",
                    row: "everything.v1.Label",
                    key: [
                        FieldInfo {
                            name: "id",
                        },
                    ],
                    indexes: [
                        IndexInfo {
                            name: "by_barcode",
                            fields: [
                                FieldInfo {
                                    name: "barcode",
                                },
                            ],
                            unique: true,
                            personal: 0,
                            absence: Null,
                            list: None,
                        },
                        IndexInfo {
                            name: "by_colour_raw_weight",
                            fields: [
                                FieldInfo {
                                    name: "colour",
                                },
                                FieldInfo {
                                    name: "raw",
                                },
                                FieldInfo {
                                    name: "weight",
                                },
                            ],
                            unique: false,
                            personal: 0,
                            absence: Null,
                            list: None,
                        },
                    ],
                    added_indexes: [],
                    lifetime: Lifetime {
                        origin: Empty,
                        replaced_in: None,
                        conversion: None,
                        is_dropped: false,
                    },
                    is_canvas: false,
                },
            ],
        )"#]]
    .assert_eq(&format!("{:#?}", (SCHEMA.methods, SCHEMA.events, SCHEMA.refusals, SCHEMA.tables)));
    assert_eq!((SCHEMA.name, SCHEMA.service), ("everything", "everything.v1.Everything"));
    let pool = prost_reflect::DescriptorPool::decode(SCHEMA.descriptors).unwrap();
    let message = pool.get_message_by_name("everything.v1.LoggedIn").unwrap();
    let event = pool.get_extension_by_name("onebox.event").unwrap();
    assert!(message.options().has_extension(&event), "the descriptors contain custom options");
}

#[test]
fn requests_and_events_list_the_keys_in_their_fields() {
    use onebox::private::{EachKey, Method};
    let listed = |list: &dyn Fn(&mut EachKey<'_>)| {
        let mut keys = Vec::new();
        list(&mut |table, field| {
            let mut packed = Vec::new();
            field(&mut packed);
            keys.push((table, packed));
        });
        keys
    };
    let key = |table: u32, id: u8| (table, vec![0x15, id]);
    let extra = |id| book_request::Extra { id, inner: None };
    let book = BookRequest { extras: vec![extra(7)], extra: Some(extra(8)), ..Default::default() };
    let expected = [key(1, 7), key(3, 7), key(1, 8), key(3, 8)];
    assert_eq!(listed(&|each| Book::request_keys(&book, each)), expected);
    let event = ThingsRegistered { things: vec![4, 5], ..Default::default() };
    assert_eq!(listed(&|each| Event::event_keys(&event, each)), [key(1, 4), key(1, 5)]);
}
