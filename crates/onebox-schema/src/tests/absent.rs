//! Tests of indexed fields that can be absent.

use super::compile_text;
use crate::model::contract_rules::warnings;

const SCHEMA: &str = "import 'google/protobuf/timestamp.proto';
    service S { option (onebox.service) = { edition: 2026 }; rpc Ask(Q) returns (A); }
    message Q {} message A {}
    message Voucher {
      option (onebox.table) = { id: 1 name: 'vouchers' key: ['issued']
        index: [{ fields: ['code'] unique: true }, { fields: ['issued', 'expires'] }] };
      google.protobuf.Timestamp issued = 1;
      google.protobuf.Timestamp expires = 2;
      optional string code = 3;
    }";

#[test]
fn only_edition_2026_stores_an_absent_time_as_1970_and_warns() {
    let old = compile_text(SCHEMA, None).unwrap();
    assert!(old.rust.contains("NullSince { version: 4294967295, times: &[(0, 1), (2, 2)] }"));
    assert!(!old.rust.contains("AbsentKey"));
    let found = warnings(&old.descriptors);
    for (line, words) in
        [(7, "`issued` counts as 1970-01-01 in the key"), (8, "`expires` counts as 1970-01-01")]
    {
        assert!(found.iter().any(|it| it.line == line && it.message.contains(words)), "{found:?}");
    }
    let new = compile_text(&SCHEMA.replace("2026", "2027"), None).unwrap();
    assert!(!new.rust.contains("NullSince"));
    assert!(new.rust.contains("AbsentKey { field: \"issued\", since_version: 1 }"));
    assert!(warnings(&new.descriptors).is_empty());
}

#[test]
fn an_indexed_field_cannot_gain_or_lose_optional() {
    let plain = SCHEMA.replace("optional ", "");
    for (before, after) in [(SCHEMA, &plain[..]), (&plain[..], SCHEMA)] {
        let lock = compile_text(before, None).unwrap().lock;
        let error = compile_text(after, Some(&lock)).unwrap_err().to_string();
        assert!(error.contains("`code` changed from"), "{error}");
    }
}
