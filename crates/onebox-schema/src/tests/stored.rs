//! The schemas of stored bundles, which load whatever rules they break.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::Path;

use flate2::read::ZlibDecoder;
use onebox_input::schema_lock::predates_edition;
use prost::Message;

use super::release;
use crate::load::Checked;
use crate::lock::{Lock, LockFile};
use crate::model::declared;

/// A schema as release 0.3.0 accepted it: with a row and a response without a person, with whole
/// rows in a `get`, and with a time in an index.
const CLUB: &str = "import 'google/protobuf/timestamp.proto';
    service Club {
      option (onebox.service) = { newest_version: 1 };
      rpc Join(JoinRequest) returns (Joined);
      rpc Get(GetRequest) returns (Member) { option (onebox.method).get = { table: 'members' }; }
    }
    message JoinRequest { uint64 id = 1; }
    message GetRequest { uint64 id = 1; }
    message Joined {
      option (onebox.event).id = 1;
      uint64 id = 1 [(onebox.field).person = true];
      string name = 2 [(onebox.field).personal = true];
    }
    message Member {
      option (onebox.table) = { id: 3 name: 'members' key: 'id' index: { fields: 'left' } };
      uint64 id = 1;
      string name = 2 [(onebox.field).personal = true];
      google.protobuf.Timestamp left = 3;
    }";

/// The lock of that release for [`CLUB`].
const LOCK: &str = "version 2
draft 4
newest_version 1
service club.v1.Club
event 1 Joined
table 3 members Member
  key id
  index 1 many left
message GetRequest
  1 id uint64 single
message JoinRequest
  1 id uint64 single
message Joined
  1 id uint64 single
  2 name string single personal
message Member
  1 id uint64 single
  2 name string single personal
  3 left google.protobuf.Timestamp single
message google.protobuf.Timestamp
  1 seconds int64 single
  2 nanos int32 single
method Join JoinRequest Joined
method Get GetRequest Member read_only
";

fn texts(text: &str) -> BTreeMap<String, String> {
    let head = "syntax = 'proto3'; package club.v1; import 'onebox/options.proto'; \
                import 'google/api/annotations.proto';";
    [("club.proto".to_owned(), format!("{head} {text}"))].into()
}

fn stored(text: &str, lock: Option<&str>) -> Checked {
    Checked::of_stored(texts(text), "club.proto", lock).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Makes the edits of `onebox upgrade` of release 0.4.0.
fn upgraded() -> (String, String) {
    let schema = CLUB
        .replace("newest_version: 1", "newest_version: 2 edition: 2027")
        .replace("person = true", "person_kind = 'person'")
        .replace("table: 'members'", "table: 'members' fields: ['id', 'name', 'left']");
    (schema, LOCK.replace("newest_version 1", "edition 2027 since_version 2\nnewest_version 1"))
}

/// The part of a bundle with its schema. FORMAT.md of `onebox-typescript` has the encoding.
#[derive(Clone, PartialEq, Message)]
struct Bundle {
    #[prost(message, required, tag = "1")]
    schema: Source,
}

#[derive(Clone, PartialEq, Message)]
struct Source {
    #[prost(string, tag = "1")]
    main: String,
    #[prost(btree_map = "string, string", tag = "2")]
    files: BTreeMap<String, String>,
    #[prost(string, tag = "3")]
    lock: String,
}

fn source_of(bundle: &Path) -> Source {
    let code = fs::read(bundle).unwrap();
    let compressed = code.splitn(2, |byte| *byte == b'\n').nth(1).unwrap();
    let mut content = Vec::new();
    ZlibDecoder::new(compressed).read_to_end(&mut content).unwrap();
    Bundle::decode(&content[..]).unwrap().schema
}

#[test]
fn the_bundles_of_the_releases_load_as_their_locks_describe_them() {
    let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
    let paths =
        |folder: &Path| fs::read_dir(folder).into_iter().flatten().map(|it| it.unwrap().path());
    let bundles = Vec::from_iter(paths(&releases).flat_map(|it| paths(&it.join("frozen/bundles"))));
    assert!(bundles.len() >= 5, "{bundles:?}");
    for bundle in bundles {
        let Source { main, files, lock } = source_of(&bundle);
        let stored = Checked::of_stored(files, &main, Some(&lock)).unwrap();
        assert_eq!(stored.model.predates_edition(), predates_edition(&lock), "{bundle:?}");
        let described = LockFile::parse(&lock).unwrap().built;
        let since = described.absent_times_since_version;
        assert_eq!(Lock { absent_times_since_version: since, ..stored.locked.built }, described);
    }
}

#[test]
fn a_schema_of_edition_2026_has_its_tables_marks_and_methods() {
    for lock in [LOCK, "version 1\ndraft 4\nmethod Get\n"] {
        assert!(Checked::of_texts(texts(CLUB), "club.proto", Some(lock)).is_err());
        let club = stored(CLUB, Some(lock));
        let Checked { model, public, .. } = &club;
        assert!(model.predates_edition());
        assert_eq!((club.draft(), model.tables[0].id, model.events[0].id), (4, 3, 1));
        assert_eq!([model, public].map(|it| it.absent_times_since_version), [u32::MAX; 2]);
        assert_eq!(model.tables[0].indexes[0].former_times(), [(0, 3)]);
        assert_eq!(Vec::from_iter(model.person_kinds()), ["person"]);
        assert_eq!(model.methods[0].timer_key(), None);
        assert_eq!(
            declared::read(model, &model.methods[1]).unwrap().unwrap().item.name(),
            "Member"
        );
    }
}

#[test]
fn the_upgraded_project_replaces_its_stored_schema() {
    let (schema, lock) = upgraded();
    let released = LOCK.replace("newest_version", "released 1\nnewest_version");
    for (old, new) in [(LOCK.to_owned(), lock.clone()), (released, release(&lock))] {
        let running = stored(CLUB, Some(&old));
        let pushed = Checked::of_texts(texts(&schema), "club.proto", Some(&new)).unwrap();
        pushed.check_replaces(&running).unwrap();
        assert_eq!(stored(&schema, Some(&pushed.lock)).model.absent_times_since_version, 2);
    }
    let retyped = schema.replace("JoinRequest { uint64", "JoinRequest { string");
    let lock = lock.replace("JoinRequest\n  1 id uint64", "JoinRequest\n  1 id string");
    let pushed = Checked::of_texts(texts(&retyped), "club.proto", Some(&lock)).unwrap();
    let error = pushed.check_replaces(&stored(CLUB, Some(LOCK))).unwrap_err().to_string();
    assert!(error.contains("would be misread"), "{error}");
}

#[test]
fn a_stored_table_keeps_the_id_that_its_lock_has_assigned() {
    let (schema, lock) = upgraded();
    let rekeyed = schema
        .replace("{ fields: 'left' }", "{ fields: 'id' }")
        .replace("uint64 id = 1;\n", "uint64 id = 1 [(onebox.field).person_kind = 'person'];\n");
    let pushed = Checked::of_texts(texts(&rekeyed), "club.proto", Some(&lock)).unwrap();
    let table = &stored(&rekeyed, Some(&pushed.lock)).model.tables[0];
    assert_eq!((table.id, table.declared_id), (255, 3));
}

#[test]
fn no_rule_for_a_new_schema_keeps_a_stored_one_from_loading() {
    let (valid, lock) = upgraded();
    let join = |options: &str| format!("returns (Joined) {{ {options} }}");
    let more = |message: &str| format!("{message} message GetRequest");
    for (old, new) in [
        ("name: 'members'", "name: 'members' public_name: 'Scan All'".to_owned()),
        ("{ fields: 'left' }", "{ fields: 'left' name: 'a b' }".to_owned()),
        ("key: 'id'", "key: ['id', 'name']".to_owned()),
        ("(onebox.event).id = 1", "(onebox.event) = { id: 1 since_version: 9 }".to_owned()),
        ("fields: ['id', 'name', 'left']", String::new()),
        ("GetRequest { uint64 id = 1;", "GetRequest { uint64 id = 1; bool unused = 2;".to_owned()),
        ("person_kind = 'person'", "person_kind = 'Not Valid'".to_owned()),
        ("newest_version: 2", "newest_version: 1".to_owned()),
        ("returns (Joined);", join("option (google.api.http).post = '/console/join';")),
        ("returns (Joined);", join("option (onebox.method) = { public: true allow: 'a' };")),
        ("returns (Joined);", join("option (onebox.method).timer = { key: ['id', 'id'] };")),
        ("returns (Joined);", join("option (onebox.method).webhook.scheme = STRIPE;")),
        ("message GetRequest", more("message R { option (onebox.refusal).code = NOT_FOUND; }")),
        ("message GetRequest", more("message H { option (onebox.hook).returns = 'H'; }")),
        (
            "message GetRequest",
            more("message C { option (onebox.call) = { post: '/..' returns: 'C' }; }"),
        ),
    ] {
        let text = valid.replace(old, &new);
        assert!(Checked::of_texts(texts(&text), "club.proto", Some(&lock)).is_err(), "{new}");
        let model = stored(&text, Some(&lock)).model;
        assert_eq!([model.tables.len(), model.events.len(), model.methods.len()], [1, 1, 2]);
        assert!(declared::read(&model, &model.methods[1]).is_ok(), "{new}");
        assert_eq!(model.methods[0].webhook().is_some(), new.contains("webhook"));
    }
}
