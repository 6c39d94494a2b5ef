//! API keys after a disaster: the list of the valid ones, and their revocation despite a fence.

use onebox_replica::capabilities::api_keys::{ApiKey, describe_valid};
use onebox_replica::capabilities::timelines::Fence;
use onebox_replica::{Input, Limits, PartitionCommand, PeerId, TimelineId};
use onebox_service::Code;

use crate::harness::{Harness, was_repeated};

fn execute(harness: &mut Harness, command: PartitionCommand) -> Result<(), Code> {
    let token = harness.token();
    harness.inputs.push(Input::command(token, command));
    harness.run_until_idle();
    was_repeated(harness.reply(token).expect("a reply")).map(drop)
}

#[test]
fn a_fenced_cluster_revokes_a_listed_key_but_creates_none() {
    let harness = &mut Harness::new(Limits::default());
    let revoked = ApiKey { id: "k1".to_owned(), ..ApiKey::default() };
    let key = ApiKey { hash: vec![1], name: "shop".to_owned(), ..revoked.clone() };
    execute(harness, PartitionCommand::SetApiKey(key.clone())).unwrap();
    let text = describe_valid(harness.replica.view()).unwrap();
    assert!(text.contains("\n  k1 \"shop\" (tenants: all; roles: none)\n"), "{text}");

    let fence = Fence { timeline: TimelineId(1), site: PeerId(8) };
    execute(harness, PartitionCommand::Fence(fence)).unwrap();
    assert_eq!(execute(harness, PartitionCommand::SetApiKey(revoked)), Ok(()));
    assert_eq!(execute(harness, PartitionCommand::SetApiKey(key)), Err(Code::Unavailable));
    assert_eq!(describe_valid(harness.replica.view()).unwrap(), "");
}
