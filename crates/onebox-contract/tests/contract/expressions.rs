//! The rules in CEL.

use onebox_contract::rules::Rules;
use prost::Message;
use prost_reflect::DynamicMessage;

use crate::method;

const SCHEMA: &str = r#"
    message R {
      option (buf.validate.message).cel = {
        message: "ends too early" expression: "!has(this.end) || this.end - this.start >= duration('1h')"
      };
      option (buf.validate.message).cel_expression = "this.parent.cents < 9 ? '' : 'rich parent'";
      optional int32 cents = 1 [$.cel = { message: "must be positive" expression: "this > 0" }];
      repeated uint64 parts = 2 [$.cel_expression = "this.all(a, this.all(b, 100u / a > 0u))"];
      google.protobuf.Timestamp start = 3 [$.cel_expression = "this <= now"];
      google.protobuf.Timestamp end = 4;
      R parent = 5;
      option (buf.validate.message).cel_expression = "this.count == null || this.count > 0";
      option (buf.validate.message).cel_expression = "this.size != R.Size.HUGE";
      google.protobuf.Int32Value count = 7;
      google.protobuf.Struct extra = 8 [$.cel_expression = "!has(this.admin) && this.kind == 'a'"];
      enum Size { SMALL = 0; HUGE = 1; }
      Size size = 9;
      map<string, string> tags = 6 [$.cel_expression = "!has(this.x) || this.x.matches(r'^a+\\d?\\z')"];
    }"#;

#[test]
fn expressions_see_presence_times_lists_and_maps() {
    let method = method(SCHEMA);
    let rules = Rules::of_method(&method).unwrap();
    let many = format!(r#"{{"parts": {:?}}}"#, vec![1; 1_000]);
    for (json, expected) in [
        ("{}", ""),
        (r#"{"cents": 1, "parts": [1, 2], "tags": {"x": "aa"}}"#, ""),
        (r#"{"cents": 0}"#, "cents: must be positive"),
        (r#"{"parent": {"cents": -1}}"#, "parent.cents: must be positive"),
        (r#"{"parent": {"cents": 9}}"#, ": rich parent"),
        (r#"{"parts": [0]}"#, "parts: must satisfy"),
        (&many, "parts: must satisfy"),
        (&format!(r#"{{"parts": {:?}}}"#, vec![1; 10_000]), "parts: has more than"),
        (r#"{"tags": {"x": "a١"}}"#, "tags: must satisfy"),
        (r#"{"count": 0}"#, ": must satisfy this.count"),
        (r#"{"size": "HUGE"}"#, ": must satisfy this.size"),
        (r#"{"extra": {"kind": "a"}}"#, ""),
        (r#"{"extra": {"kind": "a", "admin": null}}"#, "extra: must satisfy"),
        (r#"{"end": "1970-01-01T00:59:00Z"}"#, ": ends too early"),
        (r#"{"end": "1970-01-01T01:00:00Z"}"#, ""),
        (r#"{"start": "2000-01-01T00:00:00Z"}"#, "start: must satisfy"),
    ] {
        let request =
            DynamicMessage::deserialize(method.input(), json.parse::<serde_json::Value>().unwrap());
        let broken = rules.admit(&request.unwrap().encode_to_vec(), 1).err();
        let got = broken.map(|it| format!("{}: {}", it.field, it.problem)).unwrap_or_default();
        assert!(
            got.starts_with(expected) && got.is_empty() == expected.is_empty(),
            "{json}: {got}"
        );
    }
}
