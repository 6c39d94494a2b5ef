//! The standard gRPC services: health and reflection. Every health check reads the current health
//! of the node.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use http::{Request, Response};
use tokio::time::Interval;
use tonic::Status;
use tonic::codec::CompressionEncoding::{Deflate, Gzip};
use tonic::codegen::Service;
use tonic::codegen::tokio_stream::Stream;
use tonic::server::NamedService;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health as HealthService, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_reflection::server::Builder;
use tower::util::MapResponse;

use crate::bounds::limits::{HEALTH_WATCH_INTERVAL, UNAUTHENTICATED_REQUEST_BYTES_MAX};
use crate::platform_routes::events;
use crate::state::gateway::Gateway;

/// The paths of these services begin with this text.
pub(crate) const PATH_PREFIX: &str = "/grpc.";

/// Adds the health service and both versions of the reflection service to the router.
///
/// # Panics
/// If the schema's descriptors do not decode, which is a bug in the build of the service.
pub(crate) fn mount(router: Router, gateway: &Arc<Gateway>) -> Router {
    let builder = |version: &str| {
        // The descriptors also declare imported services, which this gateway does not serve.
        let builder = Builder::configure()
            .with_service_name(gateway.schema().service)
            .with_service_name("onebox.v1.Calls")
            .with_service_name("onebox.v1.Events")
            .with_service_name("grpc.health.v1.Health")
            .with_service_name(format!("grpc.reflection.{version}.ServerReflection"))
            .register_encoded_file_descriptor_set(gateway.schema().descriptors)
            .register_encoded_file_descriptor_set(events::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET);
        match &gateway.specs {
            Some(specs) => builder
                .with_service_name(crate::backend::spec_runner::SERVICE)
                .register_encoded_file_descriptor_set(specs.descriptors()),
            None => builder,
        }
    };
    let v1 = builder("v1").build_v1().expect("the build has checked the schema's descriptors");
    let v1alpha =
        builder("v1alpha").build_v1alpha().expect("the build has checked the schema's descriptors");
    let health = HealthServer::new(NodeHealth { gateway: gateway.clone() })
        .accept_compressed(Gzip)
        .accept_compressed(Deflate)
        .max_decoding_message_size(UNAUTHENTICATED_REQUEST_BYTES_MAX);
    let v1 = v1
        .accept_compressed(Gzip)
        .accept_compressed(Deflate)
        .max_decoding_message_size(UNAUTHENTICATED_REQUEST_BYTES_MAX);
    let v1alpha = v1alpha
        .accept_compressed(Gzip)
        .accept_compressed(Deflate)
        .max_decoding_message_size(UNAUTHENTICATED_REQUEST_BYTES_MAX);
    let router = mount_service(router, gateway, health);
    let router = mount_service(router, gateway, v1);
    mount_service(router, gateway, v1alpha)
}

/// Mounts a generated gRPC service, and adds the standard headers to its responses.
fn mount_service<S>(router: Router, gateway: &Arc<Gateway>, service: S) -> Router
where
    S: Service<Request<Body>, Response = Response<tonic::body::Body>, Error = Infallible>
        + NamedService
        + Clone
        + Send
        + Sync
        + 'static,
    S::Future: Send + 'static,
{
    let gateway = gateway.clone();
    let with_headers =
        MapResponse::new(service, move |mut response: Response<tonic::body::Body>| {
            gateway.set_standard_headers(response.headers_mut());
            response
        });
    router.route_service(&format!("/{}/{{*method}}", S::NAME), with_headers)
}

/// The standard health service. It accepts the name of the schema's service, and the empty name for
/// the whole node.
struct NodeHealth {
    gateway: Arc<Gateway>,
}

impl NodeHealth {
    fn has_service(&self, service: &str) -> bool {
        service.is_empty() || service == self.gateway.schema().service
    }
}

#[tonic::async_trait]
impl HealthService for NodeHealth {
    async fn check(
        &self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<HealthCheckResponse>, Status> {
        let service = &request.get_ref().service;
        if !self.has_service(service) {
            return Err(Status::not_found(format!(
                "service {service} does not exist; this node serves {}",
                self.gateway.schema().service
            )));
        }
        Ok(tonic::Response::new(HealthCheckResponse { status: status(&self.gateway) as i32 }))
    }

    type WatchStream = Watch;

    async fn watch(
        &self,
        request: tonic::Request<HealthCheckRequest>,
    ) -> Result<tonic::Response<Watch>, Status> {
        let service_exists = self.has_service(&request.get_ref().service);
        Ok(tonic::Response::new(Watch {
            gateway: self.gateway.clone(),
            service_exists,
            interval: tokio::time::interval(HEALTH_WATCH_INTERVAL),
            last_sent: None,
        }))
    }
}

fn status(gateway: &Gateway) -> ServingStatus {
    if gateway.backend.health().ready { ServingStatus::Serving } else { ServingStatus::NotServing }
}

/// Sends the current status, and then each change that it finds when it checks again.
struct Watch {
    gateway: Arc<Gateway>,
    service_exists: bool,
    interval: Interval,
    last_sent: Option<ServingStatus>,
}

impl Stream for Watch {
    type Item = Result<HealthCheckResponse, Status>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let watch = self.get_mut();
        loop {
            if watch.interval.poll_tick(context).is_pending() {
                return Poll::Pending;
            }
            let current = if watch.service_exists {
                status(&watch.gateway)
            } else {
                ServingStatus::ServiceUnknown
            };
            if watch.last_sent != Some(current) {
                watch.last_sent = Some(current);
                return Poll::Ready(Some(Ok(HealthCheckResponse { status: current as i32 })));
            }
        }
    }
}
