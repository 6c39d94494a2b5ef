//! A contract with well-known types, a shared package and awkward names works in both languages,
//! and in the generated clients.

use std::process::Command;

use onebox::private::descriptors_of;
use onebox::private::prost::Message;
use onebox::{Apply, Feature, Method, MethodId, Outcome, Query, Reader, Rows, Service, Spec, Tx};
use onebox_typescript::{Bundle, SchemaSource, Version};
use serde_json::{Value, json};

use self::generated::google_protobuf::{Empty, FieldMask, Int64Value};
use self::generated::{
    Constructor, EchoTypes, Foreign, Import, NamesMethod, Quote, SeatTaken, Store, StoreRequest,
};
use super::{Project, run};
use crate::setup::client::Request;
use crate::setup::programs::{self, installed};

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("foreign.v1");
}

macro_rules! echoes {
    ($role:ident, $access:ty: $($method:ident),+) => {$(
        impl $role for $method {
            fn run(_: $access, request: Self::Request) -> Outcome<Self::Response> {
                Ok(request.into())
            }

            fn specs() -> Vec<Spec> {
                Vec::new()
            }
        }
    )+};
}
echoes!(Feature, &mut Tx<'_>: Store, NamesMethod, Constructor, Import, Quote);
echoes!(Query, &Reader<'_>: EchoTypes);

impl Apply for SeatTaken {
    fn apply(self, _: &mut Rows<'_>) {}
}

const TYPES: &str = r#"{
    "empty": {}, "mask": "ownPrice.text,day", "double": 1.5, "float": 0.1, "int64": "-7",
    "uint64": "18446744073709551615", "int32": 0, "uint32": 7, "flag": false, "text": "",
    "data": "AAH/", "numbers": ["0", "1"], "texts": {"a": "", "b": "c"}, "value": null,
    "values": [1, null, {"a": []}], "members": {"a": null, "b": 1.5},
    "day": {"year": 2030, "month": 1, "day": 31}, "decimal": {"value": "12.50"},
    "price": {"net": {"currencyCode": "EUR", "units": "12", "nanos": 5}, "taxes": {"a": {"rate": 0.5}}},
    "ownPrice": {"text": "a"}, "color": "COLOR_RED", "ownColor": "BLUE", "anyValue": null
}"#;
const NAMES: &str = r#"{
    "self": "a", "gen": "b", "constructor": "c", "Proto": "d", "URLPath": "e", "1": "f",
    "x-dashed": "g", "list": ["E_SELF", "ERROR", "E_ERROR", "_2", "lower"],
    "dict": {"a": "ITERATOR_ON"}, "longIDs": ["1"], "named": {"f1": {}, "f9": {}},
    "nested": {"gen": {"result": "NONE", "kinds": {"a": "PLAIN"}}, "seatID": 0.5}
}"#;
const VALUES: &str = r#"null 0 -1 0.5 1e3 4294967296 9007199254740993 true "" "7" "Infinity" "AAH/"
    "aB.c_d,e" "a_1" [] [0] [null] {} {"value":1} {"paths":["a"]} {"a":null} {"a":""}
    [[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]"#;

fn parsed(json: &str) -> Value {
    serde_json::from_str(json).unwrap()
}

#[test]
fn both_languages_have_the_canonical_json_and_equal_bytes() {
    let files = [
        ("foreign.proto", include_str!("contracts/typescript/foreign.proto")),
        ("common.proto", include_str!("contracts/typescript/imports/common.proto")),
    ];
    let files = files.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
    let schema = SchemaSource { main: "foreign.proto".to_owned(), files, lock: None };
    let version =
        Version::load(&Bundle { schema, ..Bundle::default() }.to_code().unwrap()).unwrap();
    let both: [&dyn Service; 2] = [&Foreign, &*version];
    let echo = |method: MethodId, body: &str| {
        let [rust, script] = both.map(|service| {
            let bytes = service.request_from_json(method, body.as_bytes(), &[]).ok()?;
            assert_eq!(service.request_from_binary(method, &bytes).unwrap(), bytes, "{body}");
            let json = String::from_utf8(service.response_to_json(method, &bytes).unwrap());
            Some((json.unwrap(), bytes))
        });
        assert_eq!(rust, script, "{body}");
        rust.map(|(json, _)| parsed(&json))
    };
    assert_eq!(echo(Store::ID, TYPES), Some(parsed(TYPES)));
    assert_eq!(echo(NamesMethod::ID, NAMES), Some(parsed(NAMES)));
    assert_eq!(echo(Import::ID, r#"{"value": 7}"#), Some(json!("7")));
    for name in parsed(TYPES).as_object().unwrap().keys() {
        for value in VALUES.split_whitespace() {
            echo(Store::ID, &format!("{{{name:?}: {value}}}"));
        }
    }

    let mask = Some(FieldMask { paths: vec!["day".into(), "ownPrice".into()] });
    let request = StoreRequest { mask, ..StoreRequest::default() }.encode_to_vec();
    for service in both {
        assert_eq!(service.check_times(Store::ID, &request).unwrap_err().field, "mask.paths[1]");
    }
}

#[test]
fn the_json_of_a_provider_keeps_values_and_fills_wrappers() {
    let types = descriptors_of(Foreign.schema()).get_message_by_name("foreign.v1.Types").unwrap();
    let mut json =
        json!({ "value": { "a": 1 }, "values": [], "anyValue": null, "text": 7, "new": 1 });
    onebox_node::outgoing_http::keep_declared(&types, &mut json).unwrap();
    assert_eq!(json, json!({ "value": { "a": 1 }, "values": [], "anyValue": null, "text": "7" }));
}

#[test]
fn a_copied_request_converts_to_its_original() {
    let int64 = Some(Int64Value { value: 7 });
    let request = StoreRequest { int64, empty: Some(Empty {}), ..StoreRequest::default() };
    let types = generated::Types::from(request);
    assert_eq!((types.int64, types.empty), (int64, Some(Empty {})));
}

#[test]
#[ignore = "needs esbuild, tsc and mypy; run tests/all"]
fn the_service_its_clients_and_its_readers_work() {
    let project = Project::of("tests/system/typescript/contracts", "contracts");
    project.run("check").unwrap();
    let server = project.serve(&[], &[]);
    let url = server.url();
    let wheels = installed("clients", "wheels").read_dir().unwrap().map(|it| it.unwrap().path());
    let python_path =
        std::env::join_paths(wheels.chain([project.path("foreign-client/src")])).unwrap();
    let call = |mut tool: Command, words: &str| {
        tool.env("PYTHONPATH", &python_path);
        run(tool.args(words.split(' ')).current_dir(project.path(""))).unwrap();
    };

    project.run("client typescript --out .").unwrap();
    let mut tsc = Command::new(installed("clients", "node_modules/.bin/tsc"));
    tsc.arg("--typeRoots").arg(installed("clients", "node_modules/@types"));
    call(tsc, "--ignoreConfig --strict --module nodenext --types node program.mts");
    call(programs::command("node"), &format!("program.mjs {url}"));
    let query =
        r#"SELECT "class" || seatID || ' ' || (count + 1) || ' ' || value || '!' FROM seats"#;
    let selected = run(project.command(&[]).args(["sql", query, "--at", &url])).unwrap();
    assert!(selected.contains("first7 3 17!"), "{selected}");

    project.run("client pip").unwrap();
    call(Command::new(installed("clients", "bin/mypy")), "--strict program.py");
    call(Command::new(installed("clients", "bin/python")), &format!("program.py {url}"));

    let mut connection = server.connect();
    for (path, body) in [("/types", TYPES), ("/names", NAMES)] {
        assert_eq!(connection.succeed(&Request::post_text(path, body)), parsed(body));
    }
    // prost-reflect writes the events, so this compares the JSON with another implementation.
    let events = connection.succeed(&Request::get("/onebox/v1/events"));
    let mut stored = events["events"].as_array().unwrap().iter().map(|it| &it["data"]["types"]);
    let mut stored = stored.find(|types| types["int64"] == "-7").unwrap().clone();
    assert_eq!(stored["float"].as_f64().map(|it| it as f32), Some(0.1));
    stored["float"] = json!(0.1);
    assert_eq!(stored, parsed(TYPES));

    let schemas = &connection.succeed(&Request::get("/openapi.json"))["components"]["schemas"];
    assert_eq!(schemas["Types"]["properties"]["int64"]["format"], "int64");
    assert_eq!(schemas["google.protobuf.Int64Value"]["type"], "string");
    assert_eq!(schemas["ProblemMessage"]["properties"], json!({}));
    assert!(schemas["common.v1.Price"]["properties"]["net"].is_object());
}
