//! Tests of the binary form of `google.protobuf.Struct`.

use onebox_service::{Struct, StructValue};
use proptest::prelude::*;
use prost::Message;
use prost_types::value::Kind;

use crate::property_checks::check;

fn values() -> impl Strategy<Value = StructValue> {
    let leaves = prop_oneof![
        Just(StructValue::Null),
        any::<bool>().prop_map(StructValue::Bool),
        (-1e300..1e300).prop_map(StructValue::Number),
        ".{0,3}".prop_map(StructValue::String),
    ];
    leaves.prop_recursive(4, 32, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(StructValue::List),
            prop::collection::btree_map(".{0,2}", inner, 0..4)
                .prop_map(|fields| StructValue::Struct(Struct { fields })),
        ]
    })
}

#[test]
fn members_in_any_order_have_one_encoding() {
    check(64, (values(), values()), |(a, b)| {
        let whole = Struct::from([("a", a.clone()), ("b", b.clone())]);
        let [a, b] = [("a", a), ("b", b)].map(|member| Struct::from([member]).encode_to_vec());
        let decoded = Struct::decode(&[&b[..], &a[..]].concat()[..]).unwrap();
        assert_eq!(decoded, whole);
        assert_eq!(decoded.encode_to_vec(), [a, b].concat());
    });
}

#[test]
fn a_value_that_is_too_deep_or_not_finite_is_neither_decoded_nor_encoded() {
    let object = |kind| prost_types::Struct {
        fields: [("a".to_owned(), prost_types::Value { kind: Some(kind) })].into(),
    };
    let decode = |levels: usize, number| {
        let innermost = object(Kind::NumberValue(number));
        let nested = (1..levels).fold(innermost, |inner, _| object(Kind::StructValue(inner)));
        Struct::decode(&nested.encode_to_vec()[..]).map_err(|error| error.to_string())
    };
    assert!(decode(17, 1.0).unwrap_err().contains("at most 16 levels"));
    assert!(decode(1, f64::NAN).unwrap_err().contains("the number NaN"));
    for value in [decode(16, 1.0).unwrap().into(), f64::INFINITY.into()] {
        let invalid = Struct::from([("a", value)]);
        assert!(std::panic::catch_unwind(|| invalid.encode_to_vec()).is_err());
    }
}
