//! Sends requests to a node, and to the leader that this node names.

use std::time::Duration;

use onebox_admin::{GetReplica, ReplicaQuery};
use onebox_gateway::erased;
use onebox_service::Schema;
use prost::Message;

use crate::admin::address::{Address, Route};
use crate::admin::error::OperationError::{self, Unavailable, Unconfirmed};
use crate::admin::leader_search::{Leader, NoLeader, find_leader};
use crate::admin::relay;
use crate::admin::status::{ClusterStatus, cluster_status};
use crate::admin::url_client::UrlClient;
use crate::peers::tls::Security;
use crate::peers::wire::{Hello, PeerRequest, ReplyMessage, RequestBody};
use crate::peers::{self, AdminResponse, RequestError};
use crate::settings::Settings;

/// Timeout for one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts to find a leader that accepts a command, and the interval between them.
pub(super) const LEADER_ATTEMPTS_MAX: usize = 20;
pub(super) const LEADER_RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between two status queries.
pub(super) const STATUS_INTERVAL: Duration = Duration::from_millis(50);
/// The number of status queries after which an incomplete membership change counts as failed.
pub(super) const CHANGE_QUERIES_MAX: usize = 200;

/// An admin client for one partition.
#[derive(Clone, Copy)]
pub struct AdminClient<'a> {
    pub settings: &'a Settings,
    pub schema: &'a Schema,
    pub partition: u32,
}

impl AdminClient<'_> {
    /// Sends a request to the leader until the leader executes or refuses it. The request must have
    /// the same effect if it is repeated.
    pub async fn ask_leader(
        self,
        address: &Address,
        body: &RequestBody,
    ) -> Result<ReplyMessage, OperationError> {
        let mut doubt = Doubt::default();
        for _ in 0..LEADER_ATTEMPTS_MAX {
            if let Some(leader) = self.leader(address).await.map_err(|it| doubt.add_to(it))? {
                let reply = self.request(&leader.address, body.clone()).await;
                match reply.map(|response| response.response.reply) {
                    Ok(Some(reply @ (ReplyMessage::Done(_) | ReplyMessage::Refused(_)))) => {
                        return Ok(reply);
                    }
                    reply => doubt.note(&reply),
                }
            }
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
        Err(doubt.add_to(Unavailable(format!(
            "partition {} has no stable leader; check the status and retry",
            self.partition
        ))))
    }

    /// Like [`Self::ask_leader`]. Returns the encoded response.
    pub async fn response_of_leader(
        self,
        address: &Address,
        body: &RequestBody,
    ) -> Result<Vec<u8>, OperationError> {
        self.response_of(Some(self.ask_leader(address, body).await?))
    }

    /// Returns the encoded response in a reply.
    pub fn response_of(self, reply: Option<ReplyMessage>) -> Result<Vec<u8>, OperationError> {
        response_of(self.schema, reply)
    }

    /// Returns the leader, or `None` while there is none.
    ///
    /// # Errors
    /// The node at the address did not respond.
    pub async fn leader(self, address: &Address) -> Result<Option<Leader>, OperationError> {
        match find_leader(vec![address.clone()], async |at| Ok(self.status(at).await?)).await {
            Ok(leader) => Ok(Some(leader)),
            Err(NoLeader { has_response: true, .. }) => Ok(None),
            Err(NoLeader { has_response: false, reasons }) => Err(Unavailable(reasons)),
        }
    }

    /// Returns a node with the data of the partition and its status: the node at an address, or else the
    /// leader.
    pub async fn holder(
        self,
        address: &Address,
    ) -> Result<(Address, ClusterStatus), OperationError> {
        for _ in 0..LEADER_ATTEMPTS_MAX {
            let status = self.status(address).await?;
            if !status.is_remote {
                return Ok((address.pinned_to(status.node), status));
            }
            if let Some(leader) = self.leader(address).await? {
                return Ok((leader.address, leader.status));
            }
            tokio::time::sleep(LEADER_RETRY_INTERVAL).await;
        }
        let partition = self.partition;
        Err(Unavailable(format!("partition {partition} has no leader; check the status and retry")))
    }

    /// Fails in a copy, which must leave the archive and the keyring of its original alone.
    pub async fn refuse_in_copy(self, address: &Address, work: &str) -> Result<(), OperationError> {
        if !self.holder(address).await?.1.is_copy {
            return Ok(());
        }
        Err(OperationError::rejected(format!(
            "this cluster is a copy, which cannot {work}; if it has replaced its original, run \
             `resume` first"
        )))
    }

    pub async fn status(self, address: &Address) -> Result<ClusterStatus, OperationError> {
        if let Some(status) = self.status_at_url(address).await? {
            return Ok(status);
        }
        let response = self.request(address, RequestBody::Status(())).await;
        let is_relayed = !matches!(address.0, Route::Direct(_));
        let status = cluster_status(response.map_err(OperationError::of_read)?, is_relayed);
        status.map_err(|why| Unavailable(format!("{address}: {}", why.message)))
    }

    /// Returns `None` unless the address is a URL whose node has the operation.
    pub(super) async fn status_at_url(
        self,
        address: &Address,
    ) -> Result<Option<ClusterStatus>, OperationError> {
        let Some(client) = UrlClient::of(address) else { return Ok(None) };
        let query = ReplicaQuery {
            partition: self.partition,
            service: self.schema.service.to_owned(),
            node: String::new(),
        };
        let status = within_timeout(client.call(GetReplica, "", &query)).await;
        let status = status.and_then(|it| it.map(ClusterStatus::try_from).transpose());
        let status = status.map_err(|why| Unavailable(format!("{address}: {why}")))?;
        let status = status.map(ClusterStatus::of_supported_build).transpose();
        status.map_err(|why| Unavailable(format!("{address}: {}", why.message)))
    }

    /// Sends a packet. At a URL, only what has no operation on that node may use this.
    pub async fn request(
        self,
        address: &Address,
        body: RequestBody,
    ) -> Result<AdminResponse, OperationError> {
        let hello = Hello::without_cluster(self.schema.service);
        let request = PeerRequest { number: 1, partition: self.partition, body: Some(body) };
        let response = within_timeout(async {
            match (UrlClient::of(address), &address.0) {
                (Some(client), _) => relay::request(&client, &hello, request).await,
                (None, Route::Linked { links, node }) => links.request(*node, hello, request).await,
                (None, Route::Direct(_) | Route::Url { .. }) => {
                    self.request_directly(&address.to_string(), hello, request).await
                }
            }
        });
        response.await.map_err(|it| it.at(address))
    }

    async fn request_directly(
        self,
        address: &str,
        hello: Hello,
        request: PeerRequest,
    ) -> Result<AdminResponse, OperationError> {
        let security = Security::read(&self.settings.peer_tls).map_err(Unavailable)?;
        peers::send_admin_request(&security, address, hello, request).await.map_err(|error| {
            match error {
                RequestError::NotSent(message) => Unavailable(message),
                RequestError::NoResponse(message) => Unconfirmed(message),
            }
        })
    }
}

async fn within_timeout<T>(
    exchange: impl Future<Output = Result<T, OperationError>>,
) -> Result<T, OperationError> {
    let late = |_| Unconfirmed(format!("no response after {} s", RESPONSE_TIMEOUT.as_secs()));
    tokio::time::timeout(RESPONSE_TIMEOUT, exchange).await.map_err(late)?
}

/// Remembers whether an attempt or a step of an operation may have taken effect.
#[derive(Default)]
pub(super) struct Doubt(pub(super) bool);

impl Doubt {
    pub(super) fn note(&mut self, reply: &Result<Option<ReplyMessage>, OperationError>) {
        self.0 |= matches!(reply, Err(Unconfirmed(_)) | Ok(None | Some(ReplyMessage::Unknown(_))));
    }

    pub(super) fn add_to(&self, error: OperationError) -> OperationError {
        if self.0 { error.after_effect() } else { error }
    }
}

/// Returns the encoded response in a reply.
pub(crate) fn response_of(
    schema: &Schema,
    reply: Option<ReplyMessage>,
) -> Result<Vec<u8>, OperationError> {
    match reply {
        Some(ReplyMessage::Done(done)) => Ok(done.response),
        Some(ReplyMessage::Refused(it)) => Err(OperationError::Refused(it.refusal(schema))),
        Some(ReplyMessage::Retry(why)) => Err(Unavailable(format!("{why}; repeat the command"))),
        Some(ReplyMessage::NotLeader(_) | ReplyMessage::Overloaded(())) => Err(Unavailable(
            "the node does not serve the request now; repeat the command".to_owned(),
        )),
        other => Err(Unconfirmed(format!("a node sent an unexpected reply: {other:?}"))),
    }
}

/// Decodes the response of a leader.
///
/// # Errors
/// The response is invalid.
pub fn decode<M: Message + Default>(response: &[u8]) -> Result<M, OperationError> {
    M::decode(response).map_err(|error| Unconfirmed(format!("invalid response of a node: {error}")))
}

/// Runs a future on this thread.
pub fn block_on<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    erased::block_on(&runtime, work)
}

/// Like [`block_on`], for an operation.
///
/// # Errors
/// The error of `work`, or the runtime cannot start.
pub fn complete<T>(
    work: impl Future<Output = Result<T, OperationError>>,
) -> Result<T, OperationError> {
    block_on(async { Ok(work.await) }).map_err(Unavailable)?
}
