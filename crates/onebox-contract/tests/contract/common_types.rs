//! The rules that follow from the types of `google.type`.

use onebox_contract::rules::Rules;

use super::{check, encoded, method};

const NO_NUMBER: &str =
    "must have a value like \"-1234.50\", with a point and without spaces or commas";

#[test]
fn a_malformed_decimal_is_found_at_any_depth_despite_all_options() {
    let request =
        "message R { google.type.Decimal one = 1; map<string, google.type.Decimal> by_name = 2;
        repeated R inner_lists = 3 [$.ignore = IGNORE_ALWAYS]; oneof o { R chosen = 4; } }";
    let disabled = "service S { option (onebox.service).validate = false; rpc Do(R) returns (R); }";
    for schema in [request.to_owned(), format!("{disabled} {request}")] {
        check(
            &schema,
            &[
                ("one {} by_name { key: 'a' } chosen { one { value: '-.5e3' } }", "ok"),
                ("one { value: '19,90' }", &format!("one {NO_NUMBER}")),
                ("by_name { key: 'a' value { value: ' 1' } }", &format!("byName.a {NO_NUMBER}")),
                (
                    "inner_lists {} inner_lists { chosen { one { value: '1e100' } } }",
                    "innerLists[1].chosen.one must have at most 100 digits when written without an \
                     exponent",
                ),
            ],
        );
    }
}

#[test]
fn a_secret_is_checked_before_prepare_and_an_output_is_dropped() {
    let method = method(
        "message R { google.type.Decimal pin = 1 [(onebox.field).secret = true];
           bytes hash = 2 [(onebox.field).prepared = true];
           google.type.Decimal total = 3 [!OUTPUT_ONLY]; }",
    );
    let rules = Rules::of_method(&method).unwrap();
    let secret = encoded(&method, "pin { value: 'x' }");
    assert_eq!(rules.check_secrets(secret).unwrap_err().field, "pin");
    assert_eq!(rules.admit(&encoded(&method, "total { value: 'x' }"), 0), Ok(Some(Vec::new())));
}

#[test]
fn money_and_days_have_the_ranges_of_their_contracts() {
    let method = method("message R { google.type.Money m = 1; google.type.Date d = 2; }");
    let rules = Rules::of_method(&method).unwrap();
    for (request, expected) in [
        ("m {} d {}", "ok"),
        ("m { currency_code: 'EUR' nanos: -999999999 }", "ok"),
        ("m { currency_code: 'EUR' units: -9223372036854775808 nanos: -1 }", "ok"),
        ("m { currency_code: 'EUR' nanos: 1000000000 }", "must have nanos"),
        ("m { currency_code: 'EUR' units: 1 nanos: -1 }", "must have nanos"),
        ("m { currency_code: 'eur' }", "must have a currencyCode"),
        ("m { currency_code: 'EURO' }", "must have a currencyCode"),
        ("m { units: 1 }", "must have a currencyCode"),
        ("d { year: 2028 month: 2 day: 29 }", "ok"),
        ("d { month: 2 day: 29 }", "ok"),
        ("d { year: 9999 month: 12 }", "ok"),
        ("d { year: 1 }", "ok"),
        ("d { year: 2100 month: 2 day: 29 }", "must be a day"),
        ("d { year: 2028 day: 1 }", "must be a day"),
        ("d { year: 2028 month: 13 }", "must be a day"),
        ("d { month: 1 }", "must be a day"),
        ("d { year: 10000 }", "must be a day"),
        ("d { year: -1 month: 1 day: 1 }", "must be a day"),
    ] {
        let result = rules.admit(&encoded(&method, request), 0);
        let got = result.map_or_else(|it| it.problem, |_| "ok".to_owned());
        assert!(got.starts_with(expected), "{request}: {got}");
    }
}
