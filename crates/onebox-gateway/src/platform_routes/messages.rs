//! The routes through which services deliver messages and read events, and those with which
//! administrators inspect and repair these deliveries.

use onebox_service::Code;
use onebox_service::delivery::{
    BATCH_BYTES, DeliveryCommand, DeliveryResponse, MessageBatch, Operation, ProgressAction,
};
use onebox_service::identifiers::check_tenant_name;
use onebox_service::workflow::Wake;
use prost::Message;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::platform_routes::events;
use crate::platform_routes::subscriptions::Seek;
use crate::platform_routes::tenant_request::{Permission, TenantRequest, check_position_length};
use crate::protocols::json::RoutedRequest;
use crate::request::headers::shown;
use crate::request::permissions::check_role;
use crate::request::problem::Problem;
use crate::request::targets::{MessageRoute, RECEIVE_PATH};
use crate::state::gateway::{Gateway, Reply};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Skip {
    through: u64,
}

pub(crate) async fn handle(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    route: MessageRoute,
) -> Result<Reply, Box<Problem>> {
    let permission = match route {
        MessageRoute::Receive => Permission::Tenant,
        MessageRoute::ReadEvents => Permission::Role(events::ROLE),
        MessageRoute::List
        | MessageRoute::Skip
        | MessageRoute::Reset
        | MessageRoute::Return
        | MessageRoute::Retry
        | MessageRoute::RetrySource
        | MessageRoute::SeekSource => Permission::Admin,
    };
    let request = TenantRequest::read(gateway, request, permission).await?;
    let progress = |action| DeliveryCommand::progress(&request.name, action);
    let command = match route {
        MessageRoute::Receive => {
            let response = receive(&request).await?;
            return Ok(request.reply(response.encode_to_vec()));
        }
        MessageRoute::ReadEvents => {
            let query = events::query_of(gateway, request.protobuf()?, BATCH_BYTES)?;
            let mut page = events::read(gateway, &request.headers.tenant, query).await?;
            page.events.iter_mut().for_each(|event| event.json.clear());
            return Ok(Reply { replaceable: true, ..request.reply(page.encode_to_vec()) });
        }
        MessageRoute::List => DeliveryCommand::new("", Operation::List(())),
        MessageRoute::Skip => progress(ProgressAction::Skip(request.json::<Skip>()?.through)),
        MessageRoute::Reset => progress(ProgressAction::Reset(())),
        MessageRoute::Return => progress(ProgressAction::Return(request.json::<Skip>()?.through)),
        MessageRoute::Retry => progress(ProgressAction::Retry(())),
        MessageRoute::RetrySource => {
            check_is_followed(&request)?;
            progress(ProgressAction::RetrySource(()))
        }
        MessageRoute::SeekSource => {
            progress(ProgressAction::SeekSource(source_position(&request)?))
        }
    };
    let response = request.execute(command).await?;
    Ok(request.reply(describe(&response).to_string()))
}

/// Executes a batch. The token must have the role of the sending service, and be valid for the
/// sending tenant, because features rely on both.
async fn receive(request: &TenantRequest<'_>) -> Result<DeliveryResponse, Box<Problem>> {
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
    request.execute(DeliveryCommand::new("", Operation::Receive(batch))).await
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

fn describe(response: &DeliveryResponse) -> Value {
    let outboxes = response.outboxes.iter().map(|outbox| {
        json!({
            "to": outbox.to.to_string(),
            "delivered": outbox.delivered,
            "waiting": outbox.waiting(),
            "isTenantMissing": outbox.lacks_tenant(),
            "error": outbox.error,
        })
    });
    let sources = response.sources.iter().map(
        |source| json!({ "service": source.service, "position": source.position, "error": source.error }),
    );
    json!({ "outboxes": outboxes.collect::<Value>(), "sources": sources.collect::<Value>() })
}
