//! No rule is ignored without a finding.

use onebox_contract::rules::{Rules, findings};

use crate::method;

#[track_caller]
fn check(schema: &str, beginnings: &[&str]) {
    let all = findings(method(schema).parent_service()).into_iter();
    let all = Vec::from_iter(
        all.map(|it| if it.is_error { format!("error: {}", it.message) } else { it.message }),
    );
    assert_eq!(all.len(), beginnings.len(), "{all:#?}");
    assert!(all.iter().zip(beginnings).all(|(it, start)| it.starts_with(start)), "{all:#?}");
}

#[test]
fn with_validate_false_no_rule_applies_and_none_is_an_error() {
    let schema = "service S { option (onebox.service).validate = false; rpc Do(R) returns (R); }
        message R { string a = 1 [$.int32.gt = 0, !REQUIRED]; string b = 2 [!OPTIONAL]; }";
    assert!(Rules::of_method(&method(schema)).is_none());
    check(
        schema,
        &[
            "(buf.validate.field) is not enforced: remove `validate: false`",
            "(google.api.field_behavior) = REQUIRED is not enforced: remove",
        ],
    );
}

#[test]
fn unsupported_and_wrong_rules_are_named() {
    check(
        r"message R { option (buf.validate.message).cel = { expression: 'true' };
           repeated string a = 1 [$.repeated.items.cel_expression = 'true'];
           string b = 2 [$.string.ip_prefix = true, $.string.pattern = '\\pL', !IMMUTABLE];
           repeated string c = 3 [$.string.min_len = 1]; }
         message Response { string a = 1 [$.required = true]; string b = 2 [!OUTPUT_ONLY]; }",
        &[
            "error: the rule cel of buf.validate cannot apply to single items",
            "error: the rule string.ip_prefix of",
            "error: the rule string.pattern (Unicode",
            "error: the rule string of buf.validate does not fit the type; use rules for repeated",
            "(google.api.field_behavior) = IMMUTABLE is not enforced",
            "(buf.validate.field) is not enforced: onebox checks only the requests",
        ],
    );
}

#[test]
fn the_rules_of_protoc_gen_validate_are_named() {
    check(
        "package validate; extend google.protobuf.FieldOptions { bool rules = 1071; }
         message R { string a = 1 [(validate.rules) = true]; }",
        &["error: (validate.rules) is not enforced: write the rule with buf.validate"],
    );
}

#[test]
fn an_expression_that_cannot_work_is_an_error() {
    for (expression, problem) in [
        ("this >", ""),
        ("this.isEmail()", "onebox lacks the function isEmail"),
        ("[1].all(it, that == 'a')", "that is no variable"),
        ("this.matches('[a')", ""),
        ("this.matches(this)", "the pattern of"),
        ("this.size > 0", "only a message has"),
        ("duration('7 weeks') > duration('1h')", ""),
        ("this + 1 == 2", ""),
        ("size(this)", "its result must be"),
    ] {
        let schema = format!("message R {{ string a = 1 [$.cel_expression = {expression:?}]; }}");
        let start =
            format!("error: the rule cel of buf.validate ({expression}) is invalid: {problem}");
        check(&schema, &[&start]);
    }
}
