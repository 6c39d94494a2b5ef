//! Tests of a replica that has not loaded its token map after a restart.

use std::borrow::Cow;
use std::sync::Arc;

use onebox_replica::{AckPolicy, Input, Job, Limits, Readiness};
use onebox_service::attempt::Reply;
use onebox_service::table::Absence;
use onebox_service::{
    BadRequest, EventId, IndexInfo, Lifetime, MethodId, Outcome, Reader, Rows, Schema, Service,
    Spec, TableInfo, Tx,
};

use super::Cluster;
use crate::service::SCHEMA;

static INDEXED: Schema = Schema {
    tables: &[TableInfo {
        id: 1,
        name: "logins",
        row: "",
        key: &[],
        indexes: &[IndexInfo {
            name: "by_email",
            fields: &[],
            unique: true,
            personal: 1,
            list: None,
            absence: Absence::Never,
        }],
        added_indexes: &[],
        lifetime: Lifetime::UNLIMITED,
        is_canvas: false,
    }],
    ..SCHEMA
};

/// A service with an index on a personal field. These tests send it no requests.
struct Logins;

impl Service for Logins {
    fn schema(&self) -> &'static Schema {
        &INDEXED
    }
    fn execute(&self, _: MethodId, _: &mut Tx<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!()
    }
    fn apply(&self, _: EventId, _: &[u8], _: &mut Rows<'_>) -> Result<(), String> {
        unreachable!()
    }
    fn query(&self, _: MethodId, _: &Reader<'_>, _: &[u8]) -> Outcome<Vec<u8>> {
        unreachable!()
    }
    fn request_from_json(
        &self,
        _: MethodId,
        _: &[u8],
        _: &[(&str, &str)],
    ) -> Result<Vec<u8>, BadRequest> {
        unreachable!()
    }
    fn request_from_binary(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, BadRequest> {
        unreachable!()
    }
    fn redact_request<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!()
    }
    fn redact_response<'r>(&self, _: MethodId, _: &'r [u8]) -> Cow<'r, [u8]> {
        unreachable!()
    }
    fn response_to_json(&self, _: MethodId, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!()
    }
    fn specs(&self) -> Vec<Spec> {
        Vec::new()
    }
    fn refusal_to_json(&self, _: &str, _: &[u8]) -> Option<Vec<u8>> {
        unreachable!()
    }
}

impl Cluster {
    /// Restarts a replica, and withholds the job that loads its map.
    fn restart_cold(&mut self, index: usize) -> Job {
        let mut harness =
            self.harnesses.remove(index).reopened_with(Limits::default(), Arc::new(Logins));
        let job = (0..10).find_map(|_| {
            harness.turn();
            let at = harness.host.jobs.iter().position(|it| matches!(it, Job::LoadTokens(_)))?;
            harness.host.jobs.remove(at)
        });
        self.harnesses.insert(index, harness);
        job.expect("the replica loads its map")
    }

    fn finish_loading(&mut self, index: usize, job: Job) {
        let harness = &mut self.harnesses[index];
        harness.host.jobs.push_back(job);
        harness.run_jobs();
    }

    /// Returns the readiness of the replicas after the time of an election.
    fn settled_readiness(&mut self) -> Vec<Readiness> {
        (0..60).for_each(|_| self.tick(&mut |_, _| true));
        self.harnesses.iter().map(|it| it.replica.readiness(&it.replica.status())).collect()
    }
}

#[test]
fn a_loading_follower_is_not_ready_and_receives_no_leadership() {
    let (mut cluster, leader) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let follower = (leader + 1) % 3;
    let (job, to) = (cluster.restart_cold(follower), cluster.ids[follower]);
    assert_eq!(cluster.settled_readiness()[follower], Readiness::LoadingTokens);
    let reply = cluster.request(leader, |token| Input::TransferLeadership(token, to));
    assert!(matches!(reply, Reply::Refused(_)), "{reply:?}");

    cluster.finish_loading(follower, job);
    assert!(cluster.settled_readiness()[follower].is_ready());
    cluster.request(leader, |token| Input::TransferLeadership(token, to));
    assert_eq!(cluster.settled_readiness()[follower], Readiness::Leading);
}

#[test]
fn a_loading_replica_leads_only_until_another_one_has_its_map() {
    let (mut cluster, _) = Cluster::new(Limits::default(), AckPolicy::Committed);
    let mut jobs = Vec::from_iter((0..3).map(|index| cluster.restart_cold(index)));
    let readiness = cluster.settled_readiness();
    let leader = readiness.iter().position(|it| *it == Readiness::Leading).expect("one leads");

    let follower = (leader + 1) % 3;
    cluster.finish_loading(follower, jobs.remove(follower));
    let readiness = cluster.settled_readiness();
    assert_eq!(readiness[follower], Readiness::Leading);
    assert_eq!(readiness[leader], Readiness::LoadingTokens);
}
