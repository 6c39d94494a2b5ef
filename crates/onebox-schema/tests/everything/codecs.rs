//! The generated codecs must write the bytes of prost, and read its values.

use std::fmt::Debug;

use onebox::private::prost::Message;
use onebox::private::wire::Codec;
use onebox::{Duration, Timestamp};
use proptest::prelude::*;

use crate::property_checks::{changed, changes, check};
use crate::register_request::Part;
use crate::{AllTypes, EchoRequest, RegisterRequest};

/// Any input that prost accepts is written like by prost. Returns true if the codec reads it.
fn compare<M: Codec + Debug + PartialEq>(bytes: &[u8]) -> bool {
    let expected = M::decode(bytes).ok();
    if let Some(message) = &expected {
        let mut written = vec![7];
        message.write(&mut written);
        assert_eq!(written[1..], message.encode_to_vec());
    }
    M::read(bytes).map(|read| assert_eq!(Some(read), expected)).is_some()
}

#[test]
fn codecs_agree_with_prost_also_on_damaged_input() {
    let number = || (any::<i64>(), 0..64).prop_map(|(number, shift)| number >> shift);
    let text = "[a-z]{0,30}|.{0,8}|x{110,140}";
    check(4_096, (number(), number(), text, changes()), |(first, second, text, changes)| {
        let time = Timestamp { seconds: first, nanos: second as i32 };
        let all = AllTypes {
            an_int32: first as i32,
            an_int64: second,
            an_uint32: second as u32,
            an_uint64: first as u64,
            a_sint32: first as i32,
            a_bool: first > 0,
            a_string: text.clone(),
            some_bytes: text.clone().into(),
            a_colour: second as i32,
            a_time: Some(time),
            a_duration: (second > 0).then(Duration::default),
            maybe_int64: (first < 0).then_some(second),
            blobs: vec![Vec::new(), vec![1]],
            ..AllTypes::default()
        };
        let echo = EchoRequest { all: Some(all), times: vec![time; 2], colours: Vec::new() };
        let parts = vec![Part::default(), Part { name: text, count: first, ..Part::default() }];
        let register = RegisterRequest { parts, ..RegisterRequest::default() };
        let (echo, register) = (echo.encode_to_vec(), register.encode_to_vec());
        assert!(compare::<EchoRequest>(&echo) && compare::<RegisterRequest>(&register));
        compare::<EchoRequest>(&changed(&echo, &changes));
        compare::<RegisterRequest>(&changed(&register, &changes));
    });
}

#[test]
fn prost_handles_a_message_with_a_rare_type_of_field() {
    let all = AllTypes { an_int32: 1, a_double: 0.5, a_bool: true, ..AllTypes::default() };
    assert!(!compare::<AllTypes>(&all.encode_to_vec()));
}
