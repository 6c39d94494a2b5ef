//! The operations of one replica. Data nodes and gateway nodes send its request themselves, so that
//! it also reaches a node that is not ready.

use onebox_admin::{
    Chunk, CopyKeyring, CopyLog, CopyRows, DrainNode, FencePartition, GetReplica, Operation,
    RecoverReplica, ReplicaStatus,
};
use onebox_gateway::AdminRequest;
use onebox_replica::peer::{EntriesRequest, PeerBody, SnapshotRequest};
use onebox_service::{Code, Format, Outcome, Refusal};
use prost::Message;
use serde_json::{Value, json};

use super::relay::Relay;
use super::{fields_of, rejected};
use crate::admin::client::response_of;
use crate::admin::node_operations::Ask;
use crate::admin::observer::{body_of, packet_of};
use crate::admin::status::cluster_status;
use crate::admin::text_values::{base64, bytes, id};
use crate::admin::{ClusterStatus, OperationError};
use crate::peers::AdminResponse;
use crate::peers::observers::observer_id;
use crate::peers::wire::{Body, Hello, Packet, PeerRequest, RequestBody};

impl Relay {
    pub(super) async fn on_replica(&self, name: &str, call: &AdminRequest) -> Outcome<Value> {
        match name {
            GetReplica::NAME => Ok(json!(self.replica(call).await?)),
            CopyRows::NAME => {
                let it = fields_of(CopyRows, call)?;
                let after_key = bytes("afterKey", &it.after_key);
                let request = PeerBody::SnapshotRequest(SnapshotRequest {
                    snapshot_index: it.snapshot,
                    index_min: it.snapshot_min,
                    after_key: after_key.map_err(OperationError::into_refusal)?.into(),
                    ..SnapshotRequest::default()
                });
                self.copy(call, (&it.reader, it.format), it.partition, request).await
            }
            CopyLog::NAME => {
                let it = fields_of(CopyLog, call)?;
                let request =
                    PeerBody::EntriesRequest(EntriesRequest { from: it.from, last: it.last });
                self.copy(call, (&it.reader, it.format), it.partition, request).await
            }
            CopyKeyring::NAME => self.ask(CopyKeyring, call).await,
            DrainNode::NAME => self.ask(DrainNode, call).await,
            FencePartition::NAME => self.ask(FencePartition, call).await,
            RecoverReplica::NAME => self.ask(RecoverReplica, call).await,
            _ => Err(Refusal::platform(Code::Unimplemented, format!("{name} has no handler"))),
        }
    }

    async fn replica(&self, call: &AdminRequest) -> Outcome<ReplicaStatus> {
        let (query, own) = (fields_of(GetReplica, call)?, self.schema().service);
        if !query.service.is_empty() && query.service != own {
            return Err(rejected(format!(
                "this node runs the service {own}, not {:.200}",
                query.service
            )));
        }
        self.status(call, self.receiver(call)?, query.partition).await.map(ReplicaStatus::from)
    }

    async fn status(
        &self,
        call: &AdminRequest,
        node: u64,
        partition: u32,
    ) -> Outcome<ClusterStatus> {
        let response = self.request(call, node, partition, RequestBody::Status(())).await;
        cluster_status(response.map_err(|error| error.of_read().into_refusal())?, true)
    }

    async fn ask<O: Ask>(&self, operation: O, call: &AdminRequest) -> Outcome<Value> {
        let (request, node) = (fields_of(operation, call)?, self.receiver(call)?);
        let (partition, body) = O::encode(&request).map_err(OperationError::into_refusal)?;
        let status = self.status(call, node, partition).await?;
        let response = async {
            O::check(&request, &status)?;
            response_of(
                self.schema(),
                self.request(call, node, partition, body).await?.response.reply,
            )
        };
        Ok(json!(O::decode(&response.await.map_err(OperationError::into_refusal)?)))
    }

    async fn request(
        &self,
        call: &AdminRequest,
        node: u64,
        partition: u32,
        body: RequestBody,
    ) -> Result<AdminResponse, OperationError> {
        let request = PeerRequest { number: 1, partition, body: Some(body) };
        let packet = Packet::of(Body::Request(request));
        AdminResponse::of(self.send(call, node, self.hello(Format::NEWEST), Some(packet)).await?)
    }

    async fn copy(
        &self,
        call: &AdminRequest,
        (reader, format): (&str, u32),
        partition: u32,
        request: PeerBody,
    ) -> Outcome<Value> {
        let reader = observer_id(id("reader", reader).map_err(OperationError::into_refusal)?);
        let hello = Hello { observer: "reader".to_owned(), ..self.hello(Format(format)) };
        let node = self.receiver(call)?;
        let packet = packet_of((reader, node), partition, request);
        let sent = self.send(call, node, hello, Some(packet)).await;
        let (_, reply) = sent.map_err(OperationError::into_refusal)?;
        let content = match reply.and_then(|packet| body_of(packet, partition)) {
            Some(PeerBody::SnapshotChunk(chunk)) => Some(base64(&chunk.encode_to_vec())),
            Some(PeerBody::EntriesChunk(chunk)) => Some(base64(&chunk.encode_to_vec())),
            // A node does not respond for a partition that it lacks.
            Some(_) | None => self.status(call, node, partition).await.map(|_| None)?,
        };
        Ok(json!(Chunk { content }))
    }

    fn hello(&self, format_max: Format) -> Hello {
        Hello { format_max: format_max.to_field(), ..Hello::without_cluster(self.schema().service) }
    }
}
