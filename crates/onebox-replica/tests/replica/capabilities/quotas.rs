//! Tests of the quotas of tenants, and of the report of their usage.

use onebox_replica::limits::{CACHED_TENANTS_MAX, TENANT_IDLE_SECONDS_MAX};
use onebox_replica::{Input, Limits, PartitionCommand, Token};
use onebox_service::Code;
use onebox_service::attempt::Reply;
use onebox_service::delivery::{Subscription, SubscriptionAction};
use onebox_service::usage::{
    Quota, QuotaChange, REPORTED_TENANTS_MAX, TenantUsage, UsageQuery, UsageReport,
};
use prost::Message;

use crate::capabilities::deliveries::{act, send};
use crate::capabilities::dispatcher::Courier;
use crate::capabilities::tenants::with_tenants;
use crate::copies::replay::{record, replay};
use crate::harness::{
    Harness, SECOND, assert_refused, create_tenant, index, of_tenant, set, was_repeated, with_key,
};
use crate::service::Replay;

pub(crate) fn command<R: Message + Default>(
    harness: &mut Harness,
    input: impl FnOnce(Token) -> Input,
) -> R {
    let token = harness.token();
    harness.inputs.push(input(token));
    harness.run_until_idle();
    match harness.reply(token) {
        Some(Reply::Done { response, .. }) => R::decode(&response[..]).expect("responses decode"),
        other => panic!("{other:?}"),
    }
}

fn limit(harness: &mut Harness, tenant: Option<&str>, quota: Quota) -> Quota {
    let change = QuotaChange { tenant: tenant.map(str::to_owned), quota, reset: false };
    command(harness, |token| Input::command(token, PartitionCommand::ChangeQuota(change)))
}

fn usage(harness: &mut Harness, after: Option<&str>) -> Vec<TenantUsage> {
    let query = UsageQuery { after: after.map(str::to_owned), has_default_tenant: true };
    command::<UsageReport>(harness, |token| Input::command(token, PartitionCommand::Usage(query)))
        .tenants
}

fn bytes(max: u64) -> Quota {
    Quota { bytes: Some(max), ..Quota::default() }
}

#[test]
fn a_tenant_over_its_bytes_can_read_and_shrink_but_not_grow() {
    let (mut harness, session) = with_tenants(Limits::default());
    // The key has 8 bytes, and the value 5 bytes besides the content.
    harness.set(session, "a", &[1; 87]);
    limit(&mut harness, None, bytes(50));
    limit(&mut harness, Some("second"), bytes(0));
    let harness = &mut harness.restarted(Limits::default());
    let grow = |sequence| with_key("k", set(session, sequence, "a", &[1; 88]));
    let before = harness.replica.digests();
    let message = "tenant \"default\" would store 101 bytes, and its quota is 50";
    assert_refused(&harness.execute(grow(1)), Code::ResourceExhausted, message);
    assert_eq!(harness.replica.digests(), before);
    assert_eq!(was_repeated(&harness.execute(of_tenant("second", grow(2)))), Ok(false));
    let read = harness.read("a");
    harness.set(session, "a", &[2; 87]);
    harness.set(session, "a", &[2; 80]);
    assert!(harness.host.queries.contains_key(&read));
    assert_eq!(usage(harness, Some(""))[0].bytes, 93);
    limit(harness, None, bytes(101));
    assert_eq!(was_repeated(&harness.execute(grow(3))), Ok(false), "the key is still unused");
}

#[test]
fn reads_and_writes_share_the_rate_and_repetitions_are_free() {
    let (mut harness, session) = with_tenants(Limits::default());
    limit(&mut harness, None, Quota { requests_per_second: Some(2), ..Quota::default() });
    let write = |sequence| set(session, sequence, "a", b"");
    harness.read("a");
    let attempts = [write(1), write(2), write(1), of_tenant("third", write(3))];
    let results = attempts.map(|attempt| was_repeated(&harness.execute(attempt)));
    assert_eq!(results, [Ok(false), Err(Code::ResourceExhausted), Ok(true), Ok(false)]);
    harness.advance_clock(SECOND / 2);
    harness.set(session, "a", b"");
    let read = harness.read("a");
    harness.run_until_idle();
    assert_refused(harness.reply(read).unwrap(), Code::ResourceExhausted, "2 requests per second");
    harness.advance_clock(SECOND / 2);
    let report = usage(&mut harness, None);
    let counts = report.iter().map(|it| (&it.name[..], it.requests_per_second, it.rejected));
    assert_eq!(Vec::from_iter(counts), [("default", 5, 2), ("third", 1, 0), ("second", 0, 0)]);
    assert!((0.7..0.9).contains(&report[0].busy_share), "{report:?}");
    harness.advance_clock(TENANT_IDLE_SECONDS_MAX * SECOND);
    assert_eq!(usage(&mut harness, None)[0].rejected, 0, "a sleeping tenant has no counters");
}

#[test]
fn keys_and_subscriptions_are_limited() {
    let (mut harness, session) = with_tenants(Limits::default());
    limit(&mut harness, Some("default"), Quota { keys: Some(1), ..Quota::default() });
    limit(&mut harness, Some("default"), Quota { subscriptions: Some(1), ..Quota::default() });
    for (name, error) in [("a", None), ("b", Some(Code::ResourceExhausted)), ("a", None)] {
        let attempt = with_key(name, set(session, harness.next(), "a", b""));
        assert_eq!(was_repeated(&harness.execute(attempt)).err(), error);
        let create = SubscriptionAction::Create(Subscription::default());
        assert_eq!(act(&mut harness, name, create).err(), error);
    }
    let used = &usage(&mut harness, None)[0];
    assert_eq!((used.keys, used.subscriptions), (1, 1));
}

#[test]
fn the_waiting_messages_of_all_outboxes_are_limited() {
    let mut courier = Courier::new();
    let harness = &mut courier.harness;
    limit(harness, None, Quota { messages: Some(3), ..Quota::default() });
    for to in ["cells/nobody", "cells/nobody", "cells"] {
        assert_eq!(was_repeated(&send(harness, to, "a")), Ok(false));
    }
    let message = "quota of 3 waiting messages";
    assert_refused(&send(harness, "cells/other", "a"), Code::ResourceExhausted, message);
    let session = harness.session();
    harness.set(session, "a request without a message", b"");
    courier.run(5);
    let results = [(); 2].map(|()| was_repeated(&send(&mut courier.harness, "cells", "a")));
    assert_eq!(results, [Ok(false), Err(Code::ResourceExhausted)], "one message has left");
}

#[test]
fn a_replay_reports_no_refusal_by_a_quota() {
    let archive = record(9, |harness, session| {
        limit(harness, None, Quota { requests_per_second: Some(3), ..bytes(50) });
        for (sequence, length) in (1..).zip([1, 99, 2, 3]) {
            harness.execute(set(session, sequence, "a", &vec![1; length]));
        }
    });
    let report = replay(&archive, Replay::Correct);
    assert_eq!((report.differences(), report.records, report.samples), (0, 2, 0), "{report:?}");
}

#[test]
fn more_tenants_than_the_cache_holds_keep_their_rows_and_are_listed_in_pages() {
    let mut harness = Harness::new(Limits::default());
    let session = harness.session();
    let names = Vec::from_iter((0..CACHED_TENANTS_MAX + 400).map(|number| format!("t{number:04}")));
    for cell in [None, Some("a"), Some("b")] {
        for name in &names {
            let sequence = harness.next();
            harness.send(match cell {
                None => create_tenant(session, sequence, name),
                Some(cell) => of_tenant(name, with_key(cell, set(session, sequence, cell, b""))),
            });
        }
        harness.run_until_idle();
    }
    assert_eq!(harness.rows(index::NEXT_KEY_EXPIRY), names.len());
    let (harness, mut after) = (&mut harness.restarted(Limits::default()), "default");
    for page in names.chunks(REPORTED_TENANTS_MAX) {
        let report = usage(harness, Some(after));
        assert!(report.iter().map(|tenant| &tenant.name).eq(page));
        assert!(report.iter().all(|tenant| tenant.keys == 2));
        after = page.last().unwrap();
    }
}
