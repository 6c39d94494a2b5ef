//! Asks the nodes at some addresses to which cluster they belong, within a bounded time.

use std::collections::BTreeSet;
use std::time::Duration;

use onebox_replica::succession::Testimony;
use tokio::task::JoinSet;

use super::fetch_hello;
use super::tls::Security;
use super::wire::Hello;
use crate::access::client_ids::timeline_of;
use crate::directory::identity::parse_cluster_name;

/// A lost machine delays a start by this time.
pub(crate) const SURVEY_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Survey {
    /// The fastest first.
    pub(crate) hellos: Vec<Hello>,
    /// One for each hello.
    pub(crate) testimonies: Vec<Testimony>,
    /// Describes the addresses without a member of a cluster.
    pub(crate) errors: BTreeSet<String>,
}

impl Survey {
    pub(crate) async fn of(
        security: &Security,
        service: &str,
        addresses: BTreeSet<String>,
    ) -> Survey {
        let mut probes = JoinSet::new();
        for address in addresses {
            let (security, hello) = (security.clone(), Hello::without_cluster(service));
            probes.spawn(async move {
                let hello =
                    tokio::time::timeout(SURVEY_TIME_MAX, fetch_hello(&security, &address, hello))
                        .await;
                (address, hello.unwrap_or_else(|_| Err("no response".to_owned())))
            });
        }
        let mut survey = Survey::default();
        for (address, hello) in probes.join_all().await {
            match hello.map(|it| (parse_cluster_name(&it.cluster), it)) {
                Ok((Some(creator), mut hello)) => {
                    let stated = *hello.testimony.take().unwrap_or_default();
                    survey
                        .testimonies
                        .push(Testimony { timeline: timeline_of(creator).0, ..stated });
                    survey.hellos.push(hello);
                }
                Ok((None, _)) => {
                    _ = survey.errors.insert(format!("{address} belongs to no cluster yet"))
                }
                Err(error) => _ = survey.errors.insert(format!("{address}: {error}")),
            }
        }
        survey
    }

    /// Returns the hellos of the nodes on all other timelines than these.
    pub(crate) fn hellos_except(&self, timelines: &BTreeSet<u32>) -> impl Iterator<Item = &Hello> {
        let all = self.hellos.iter().zip(&self.testimonies);
        all.filter(|(_, it)| !timelines.contains(&it.timeline)).map(|(hello, _)| hello)
    }
}
