//! Decimals and money: their grammar, their arithmetic, and their form in keys.

use onebox_service::amount_keys::{
    DecimalKey, append_decimal, append_money, has_malformed, take_amount,
};
use onebox_service::decimal::{self, AmountError, Operator, parse};
use onebox_service::key_fields::{KeyFields, elements};
use onebox_service::keyspace::describe_fields;
use onebox_service::money::Money;

use crate::property_checks::check;

fn text_of(result: Result<String, AmountError>) -> String {
    result.unwrap_or_else(|error| format!("{error:?}"))
}

fn operator(sign: &str) -> Operator {
    match sign {
        "+" => Operator::Add,
        "-" => Operator::Subtract,
        "*" => Operator::Multiply,
        _ => Operator::Divide,
    }
}

#[test]
fn a_decimal_follows_the_grammar_and_has_at_most_100_digits() {
    let read = |text: &str| text_of(parse(text).and_then(|it| decimal::write(&it)));
    for (text, expected) in [
        ("", "0"),
        ("-0.00", "0.00"),
        ("+007.50", "7.50"),
        (".5", "0.5"),
        ("5.", "5"),
        ("-2.5E+3", "-2500"),
        ("25e-4", "0.0025"),
        ("0e999", "0"),
    ] {
        assert_eq!(read(text), expected, "{text}");
    }
    for text in "19,90|1 000| 1|.|-|e5|1e|1e+|--1|+-1|1.2.3|1e2e3|1_0|NaN|0x10|１|1e1.5".split('|')
    {
        assert_eq!(read(text), "NotANumber", "{text}");
    }
    assert_eq!(["1e99", "1e-99"].map(|it| read(it).len()), [100, 101]);
    for text in ["1e100", "1e-100", "0e-100", "10.0e99", "1e-2147483648", "1e99999999999999999999"]
    {
        assert_eq!(read(text), "TooManyDigits", "{text}");
    }
}

#[test]
fn only_a_quotient_is_rounded() {
    for case in [
        "1.15 * 3 3.45",
        "1.00 * 2.5 2.500",
        "0.00 * 7.5 0.000",
        "0.1 + 0.2 0.3",
        "0.000 + 5 5.000",
        "5 - 0.00 5.00",
        "1.5 - 1.50 0.00",
        "9e99 + 1e99 TooManyDigits",
        "10.00 / 4 2.50",
        "10 / 4 2.5",
        "1000 / 0.01 100000",
        "0.0 / 3 0.0",
        "2 / -3 -0.666666666666666667",
        "-0.000000000000000001 / 2 -0.000000000000000001",
        "1.00000000000000000049 / 1 1.000000000000000000",
        "1e-19 / 1e-40 1000000000000000000000.000000000000000000",
        "1 / 0.0 DivisionByZero",
        "2.345 round 2 2.35",
        "-2.345 round 2 -2.35",
        "-0.004 round 2 0.00",
        "0.5 round 0 1",
        "0.005 round 2 0.01",
        "1.5 round 2 1.50",
        "1 round 4000000000 TooManyDigits",
    ] {
        let [left, sign, right, expected] = case.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{case}")
        };
        let left = parse(left).unwrap();
        let result = match sign {
            "round" => decimal::round(&left, right.parse().unwrap()),
            _ => decimal::calculate(&left, operator(sign), &parse(right).unwrap()),
        };
        assert_eq!(text_of(result.and_then(|it| decimal::write(&it))), expected, "{case}");
    }
}

#[test]
fn money_keeps_its_currency_and_nine_places() {
    let money = |currency, amount| Money::new(currency, &parse(amount).unwrap());
    let euros = |amount| money("EUR", amount).unwrap();
    let scaled = |amount, sign, by| euros(amount).scale(operator(sign), &parse(by).unwrap());
    let add = |one: Money, other| one.combine(Operator::Add, &other);
    for (result, expected) in [
        (money("EUR", "-1.75"), "EUR -1 -750000000"),
        (add(euros("0.75"), euros("-2")), "EUR -1 -250000000"),
        (add(Money::default(), euros("1")), "EUR 1 0"),
        (add(euros("1"), money("USD", "0").unwrap()), "TwoCurrencies"),
        (add(euros("9223372036854775807"), euros("1")), "TooMuchMoney"),
        (add(euros("1"), Money { nanos: -1, ..euros("1") }), "Nanos"),
        (money("", "1"), "Currency"),
        (scaled("0.000000001", "*", "-0.5"), "EUR 0 -1"),
        (scaled("2", "/", "3"), "EUR 0 666666667"),
        // Rounding to 18 places first would give 1 nano.
        (scaled("0.000000001", "/", "2.0000000000001"), "EUR 0 0"),
        (euros("-2.345").round(2), "EUR -2 -350000000"),
    ] {
        let text = result.map(|it| format!("{} {} {}", it.currency_code, it.units, it.nanos));
        assert_eq!(text_of(text), expected);
    }
}

#[test]
fn keys_have_the_order_and_the_equality_of_amounts() {
    let amount = || ("EUR|USD", "-?[019]{1,3}(\\.[019]{0,3})?(e-?(1|2|95))?");
    check(4_096, (amount(), amount()), |(one, other)| {
        let [one, other] = [one, other].map(|(currency, text)| {
            let (value, mut key) = (parse(&text).unwrap(), Vec::new());
            append_money(&currency, &text, &mut key).unwrap();
            assert_eq!(take_amount(&mut &key[..]), Some((&currency[..], value.clone())));
            append_decimal(&text, &mut key).unwrap();
            7_u32.append_to(&mut key);
            assert_eq!(elements(&key).count(), 3);
            ((currency, value), key)
        });
        assert_eq!(one.1.cmp(&other.1), one.0.cmp(&other.0));
    });
}

/// Stored keys have these bytes.
#[test]
fn a_key_has_its_bytes_and_its_description() {
    let price = Money { currency_code: "EUR".to_owned(), units: 120, nanos: 0 };
    let mut key = Vec::new();
    (DecimalKey("-0.0120"), DecimalKey(""), price, "a").append_to(&mut key);
    assert_eq!(key, b"@\x01\x8187:\0@\x02\0@EUR\x03\x8312\0\x02a\0");
    assert!(!has_malformed(&key));
    DecimalKey("19,90").append_to(&mut key);
    assert!(has_malformed(&key));
    assert_eq!(describe_fields(&key), "(-0.012, 0, 120 EUR, \"a\", malformed)");
}
