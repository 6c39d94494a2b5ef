//! Tests of indexed fields that can be absent.

use super::compile_text;

const SCHEMA: &str = "import 'google/protobuf/timestamp.proto';
    service S { option (onebox.service) = { newest_version: 2 }; rpc Ask(Q) returns (A); }
    message Q {} message A {}
    message Voucher {
      option (onebox.table) = { id: 1 name: 'vouchers' key: ['issued']
        index: [{ fields: ['code'] unique: true }, { fields: ['issued', 'expires'] }] };
      google.protobuf.Timestamp issued = 1;
      google.protobuf.Timestamp expires = 2;
      optional string code = 3;
    }";

#[test]
fn only_the_versions_before_an_upgrade_store_an_absent_time_as_1970() {
    let new = compile_text(SCHEMA, None).unwrap();
    assert!(!new.rust.contains("NullSince"));
    assert!(new.rust.contains("AbsentKey { field: \"issued\", since_version: 1 }"));
    let lock = new.lock.replace("since_version 1", "since_version 2");
    let upgraded = compile_text(SCHEMA, Some(&lock)).unwrap().rust;
    assert!(upgraded.contains("NullSince { version: 2, times: &[(0, 1), (2, 2)] }"));
    assert!(upgraded.contains("AbsentKey { field: \"issued\", since_version: 2 }"));
}

#[test]
fn a_table_is_copied_if_an_indexed_field_gains_or_loses_optional() {
    let plain = SCHEMA.replace("optional ", "");
    for (before, after) in [(SCHEMA, &plain[..]), (&plain[..], SCHEMA)] {
        let lock = compile_text(before, None).unwrap().lock;
        let next = compile_text(after, Some(&lock)).unwrap().lock;
        assert!(next.contains("\ntable 255 vouchers "), "{next}");
    }
}
