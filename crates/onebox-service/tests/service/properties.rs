//! Properties of times, durations and keys: their texts and bytes return the same values.

use onebox_service::{Duration, TenantId, Timestamp, keyspace};
use proptest::prelude::*;

use crate::property_checks::{bytes, changed, changed_text, changes, check, number};

/// Returns the times that protobuf allows: the years 1 to 9999.
fn timestamp() -> impl Strategy<Value = Timestamp> {
    let nanos = prop_oneof![Just(0), (0..1_000).prop_map(|ms| ms * 1_000_000), 0..1_000_000_000];
    (-62_135_596_800..=253_402_300_799_i64, nanos)
        .prop_map(|(seconds, nanos)| Timestamp { seconds, nanos })
}

#[test]
fn a_time_is_parsed_as_it_was_printed() {
    check(4_096, (timestamp(), changes()), |(time, changes)| {
        assert_eq!(time.to_string().parse(), Ok(time));
        if let Ok(other) = changed_text(&time.to_string(), &changes).parse::<Timestamp>() {
            assert_eq!(other.to_string().parse(), Ok(other));
        }
    });
}

#[test]
fn a_duration_is_parsed_as_it_was_printed() {
    check(4_096, (timestamp(), timestamp(), changes()), |(from, to, changes)| {
        let duration = to - from;
        assert_eq!((from + duration, duration.to_string().parse()), (to, Ok(duration)));
        if let Ok(other) = changed_text(&duration.to_string(), &changes).parse::<Duration>() {
            assert_eq!(other.to_string().parse(), Ok(other));
        }
    });
}

#[test]
fn keys_have_the_order_of_their_fields() {
    let fields = || (0..3_u64, -300..300_i64, "[\\x00a\u{e9}]{0,3}", timestamp());
    let key = |(tenant, number, text, time): &(u64, i64, String, Timestamp)| {
        keyspace::key(TenantId(*tenant), 1, 0, &(number % 2, text, time, number))
    };
    let order = |(tenant, number, text, time): &(u64, i64, String, Timestamp)| {
        (*tenant, number % 2, text.clone(), time.seconds, time.nanos, *number)
    };
    check(2_048, (fields(), fields()), |(one, other)| {
        assert_eq!(key(&one).cmp(&key(&other)), order(&one).cmp(&order(&other)));
    });
}

#[test]
fn the_head_of_a_key_names_its_tenant() {
    check(
        2_048,
        (number(), any::<[u32; 2]>(), bytes(8), changes()),
        |(id, head, field, changes)| {
            let key = keyspace::key(TenantId(id), head[0], head[1], &(field,));
            assert_eq!(keyspace::tenant_of(&key), Some(TenantId(id)));
            assert_eq!(keyspace::split(&key).map(|parts| parts.tenant), Some(TenantId(id)));
            let other = changed(&key, &changes);
            if let Some(parts) = keyspace::split(&other) {
                assert_eq!(keyspace::tenant_of(&other), Some(parts.tenant));
            }
        },
    );
}
