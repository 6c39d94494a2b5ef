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

use super::fields_of;
use super::relay::Relay;
use crate::admin::OperationError;
use crate::admin::client::response_of;
use crate::admin::node_operations::Ask;
use crate::admin::observer::{body_of, packet_of};
use crate::admin::status::cluster_status;
use crate::admin::text_values::{base64, bytes, id};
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
        let query = fields_of(GetReplica, call)?;
        let mut hello =
            self.hello(Some(query.format).filter(|it| *it > 0).map_or(Format::NEWEST, Format));
        if !query.service.is_empty() {
            hello.service = query.service;
        }
        let response = self.request(call, hello, query.partition, RequestBody::Status(())).await?;
        cluster_status(response, true).map(ReplicaStatus::from)
    }

    async fn ask<O: Ask>(&self, operation: O, call: &AdminRequest) -> Outcome<Value> {
        let request = O::encode(&fields_of(operation, call)?);
        let (partition, body) = request.map_err(OperationError::into_refusal)?;
        let response = self.request(call, self.hello(Format::NEWEST), partition, body).await;
        let response = response.map_err(|refusal| match refusal.code {
            // The response may be lost.
            Code::Unavailable => Refusal { code: Code::Unknown, ..refusal },
            _ => refusal,
        })?;
        let response = response_of(self.schema(), response.response.reply);
        Ok(json!(O::decode(&response.map_err(OperationError::into_refusal)?)))
    }

    async fn request(
        &self,
        call: &AdminRequest,
        hello: Hello,
        partition: u32,
        body: RequestBody,
    ) -> Outcome<AdminResponse> {
        let request = PeerRequest { number: 1, partition, body: Some(body) };
        let packet = Packet::of(Body::Request(request));
        match self.send(call, self.receiver(call)?, hello, Some(packet)).await? {
            (hello, Some(Packet { body: Some(Body::Response(response)) })) => {
                Ok(AdminResponse { hello, response })
            }
            (_, Some(_) | None) => {
                Err(Refusal::platform(Code::Unavailable, "the node sent no response"))
            }
        }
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
        let (_, reply) = self.send(call, node, hello, Some(packet)).await?;
        let content = match reply.and_then(|packet| body_of(packet, partition)) {
            Some(PeerBody::SnapshotChunk(chunk)) => Some(base64(&chunk.encode_to_vec())),
            Some(PeerBody::EntriesChunk(chunk)) => Some(base64(&chunk.encode_to_vec())),
            Some(_) | None => None,
        };
        Ok(json!(Chunk { content }))
    }

    fn hello(&self, format_max: Format) -> Hello {
        Hello { format_max: format_max.to_field(), ..Hello::without_cluster(self.schema().service) }
    }
}
