//! The routes through which services deliver messages and read events, and those with which
//! administrators inspect and repair these deliveries.

use onebox_admin::{MessageStatus, Messages, Outbox, Seek, Skip, Source};
use onebox_service::Code;
use onebox_service::delivery::{
    BATCH_BYTES, CommittedEvent, DeliveryCommand, DeliveryResponse, MessageBatch, Operation,
    ProgressAction,
};
use onebox_service::identifiers::check_tenant_name;
use onebox_service::workflow::Wake;
use prost::Message;

use crate::platform_routes::tenant_request::{Permission, TenantRequest, check_position_length};
use crate::platform_routes::{events, parked_calls};
use crate::protocols::json::RoutedRequest;
use crate::request::headers::shown;
use crate::request::permissions::check_role;
use crate::request::problem::Problem;
use crate::request::targets::RECEIVE_PATH;
use crate::state::gateway::{Gateway, Reply};

pub(crate) async fn handle(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    route: Messages,
) -> Result<Reply, Box<Problem>> {
    let request = TenantRequest::of_operation(gateway, request, route.declaration()).await?;
    let progress = |action| DeliveryCommand::progress(&request.name, action);
    let command = match route {
        Messages::DecideCalls => return parked_calls::decide(request).await,
        Messages::ListMessages => DeliveryCommand::new("", Operation::List(())),
        Messages::SkipMessages => progress(ProgressAction::Skip(request.json::<Skip>()?.through)),
        Messages::ResetOutbox => progress(ProgressAction::Reset(())),
        Messages::ReturnMessages => {
            progress(ProgressAction::Return(request.json::<Skip>()?.through))
        }
        Messages::RetryOutbox => progress(ProgressAction::Retry(())),
        Messages::RetrySource => {
            check_is_followed(&request)?;
            progress(ProgressAction::RetrySource(()))
        }
        Messages::SeekSource => progress(ProgressAction::SeekSource(source_position(&request)?)),
    };
    let response = request.execute(command).await?;
    Ok(request.reply_json(&describe(response)))
}

pub(crate) async fn read_events(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let request = TenantRequest::read(gateway, request, Permission::Role(events::ROLE)).await?;
    let query = events::query_of(gateway, request.protobuf()?, BATCH_BYTES)?;
    let mut page = events::read(gateway, &request.headers.tenant, query).await?;
    page.events.iter_mut().for_each(CommittedEvent::reduce_for_follower);
    Ok(Reply { replaceable: true, ..request.reply(page.encode_to_vec()) })
}

/// Executes a batch. The token must have the role of the sending service, and be valid for the
/// sending tenant, because features rely on both.
pub(crate) async fn receive(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let request = TenantRequest::read(gateway, request, Permission::Tenant).await?;
    let batch: MessageBatch = request.protobuf()?;
    let (from, to) = (&batch.from, &batch.outbox.to);
    for name in [&from.service, &from.tenant] {
        check_tenant_name(name).map_err(|_| Problem::invalid("the sender's name is invalid"))?;
    }
    check_role(&request.headers.caller, &from.role(), RECEIVE_PATH)?;
    if !request.tenants.is_empty() && !request.tenants.contains(&from.tenant) {
        let message = format!("the token is not valid for the tenant {:?}", from.tenant);
        return Err(Problem::new(Code::PermissionDenied, message));
    }
    let (service, tenant) = (request.gateway.schema().name, &request.headers.tenant);
    if to.service != service || !(to.tenant.is_empty() || to.tenant == *tenant) {
        return Err(Problem::invalid(format!(
            "the messages are for {}, but this is {service}/{tenant}; correct the sender's setting \
             `services`",
            shown(&to.to_string())
        )));
    }
    // The replica trusts a wake from its own service, whose messages never take this route.
    if batch.messages.iter().any(|message| Wake::of(&message.request.value).is_some()) {
        return Err(Problem::invalid("a message has fields that are reserved for workflows"));
    }
    // The replica would take the receipts for those of the tenant's own outbox.
    if from.service == service && from.tenant == *tenant {
        return Err(Problem::invalid("a tenant's messages to itself cannot use this route"));
    }
    let response = request.execute(DeliveryCommand::new("", Operation::Receive(batch))).await?;
    Ok(request.reply(response.encode_to_vec()))
}

fn check_is_followed(request: &TenantRequest<'_>) -> Result<(), Box<Problem>> {
    let followed = request.gateway.service.followed_events();
    if !followed.iter().any(|(source, _)| *source == request.name) {
        let message = format!("this service does not follow {:?}", shown(&request.name));
        return Err(Problem::new(Code::NotFound, message));
    }
    Ok(())
}

fn source_position(request: &TenantRequest<'_>) -> Result<String, Box<Problem>> {
    check_is_followed(request)?;
    let Seek { to } = request.json()?;
    check_position_length(&to)?;
    match &to[..] {
        // Unlike the empty position of a new follower, this one accepts deleted events.
        "beginning" => Ok(to),
        id if id.contains('-') && !id.contains(':') => Ok(to),
        _ => Err(Problem::invalid("field to: use `beginning` or the id of an event")),
    }
}

fn describe(response: DeliveryResponse) -> MessageStatus {
    let outboxes = response.outboxes.into_iter().map(|outbox| Outbox {
        to: outbox.to.to_string(),
        delivered: outbox.delivered,
        waiting: outbox.waiting(),
        is_tenant_missing: outbox.lacks_tenant(),
        error: outbox.error,
    });
    let sources = response.sources.into_iter().map(|source| Source {
        service: source.service,
        position: source.position,
        error: source.error,
    });
    MessageStatus { outboxes: outboxes.collect(), sources: sources.collect() }
}
