//! The routes with which administrators manage Kafka consumers.
//!
//! A consumer can read every topic that the nodes may read. Only an administrator of all tenants
//! may therefore use these routes.

use std::collections::BTreeMap;

use onebox_service::identifiers::check_tenant_name;
use onebox_service::kafka::{CONSUMER_TYPES_MAX, Consumer, ConsumerAction, RecordId};
use onebox_service::{Caller, Service};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::platform_routes::tenant_request::{Permission, TenantRequest};
use crate::protocols::json::RoutedRequest;
use crate::request::headers::shown;
use crate::request::problem::Problem;
use crate::request::targets::ConsumerRoute;
use crate::state::gateway::{Gateway, Reply};

/// Bytes in the name of a topic, which Kafka limits, or of a type.
const KAFKA_NAME_BYTES_MAX: usize = 249;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewConsumer {
    topic: String,
    methods: BTreeMap<String, String>,
    start: Option<Start>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum Start {
    Beginning,
    End,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Seek {
    partition: u32,
    offset: i64,
}

pub(crate) async fn handle(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    route: ConsumerRoute,
) -> Result<Reply, Box<Problem>> {
    let request = TenantRequest::read(gateway, request, Permission::Admin).await?;
    let action = match route {
        ConsumerRoute::List => {
            let all = request.execute(ConsumerAction::List(()).command("")).await?;
            let all = Vec::from_iter(all.consumers.iter().map(describe));
            return Ok(request.reply(json!({ "consumers": all }).to_string()));
        }
        ConsumerRoute::Create => ConsumerAction::Create(new_consumer(&request)?),
        ConsumerRoute::Get => ConsumerAction::Get(()),
        ConsumerRoute::Delete => ConsumerAction::Delete(()),
        ConsumerRoute::Pause => ConsumerAction::SetPaused(true),
        ConsumerRoute::Resume => ConsumerAction::SetPaused(false),
        ConsumerRoute::Retry => ConsumerAction::Retry(()),
        ConsumerRoute::Discard => ConsumerAction::Discard(()),
        ConsumerRoute::Seek => {
            let Seek { partition, offset } = request.json()?;
            let offset = u64::try_from(offset)
                .map_err(|_| Problem::invalid("field offset: it must not be negative"))?;
            ConsumerAction::Seek(RecordId { partition, offset })
        }
    };
    check_tenant_name(&request.name)
        .map_err(|problem| Problem::invalid(problem.replace("tenant", "consumer")))?;
    let mut response = request.execute(action.command(&request.name)).await?;
    let mut described = describe(&response.consumers.pop().unwrap_or_default());
    if route == ConsumerRoute::Get {
        let parked = response.parked_records.iter().map(
            |it| json!({ "partition": it.id.partition, "offset": it.id.offset, "error": it.error }),
        );
        described["parkedRecords"] = parked.collect();
    }
    Ok(request.reply(described.to_string()))
}

pub(crate) fn check_topic(topic: &str) -> Result<(), Box<Problem>> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if topic.len() <= KAFKA_NAME_BYTES_MAX
        && topic.bytes().all(is_legal)
        && !matches!(topic, "" | "." | "..")
    {
        return Ok(());
    }
    Err(Problem::invalid(format!(
        "field topic: use 1 to {KAFKA_NAME_BYTES_MAX} ASCII letters, digits, `.`, `_` and `-`"
    )))
}

fn new_consumer(request: &TenantRequest<'_>) -> Result<Consumer, Box<Problem>> {
    let NewConsumer { topic, methods, start } = request.json()?;
    check_topic(&topic)?;
    let is_type = |name: &String| (1..=KAFKA_NAME_BYTES_MAX).contains(&name.len());
    if !(1..=CONSUMER_TYPES_MAX).contains(&methods.len()) || !methods.keys().all(is_type) {
        return Err(Problem::invalid(format!(
            "field methods: name the methods of 1 to {CONSUMER_TYPES_MAX} types, each of 1 to \
             {KAFKA_NAME_BYTES_MAX} bytes; the type * stands for all others"
        )));
    }
    let starts_at_end = start == Some(Start::End);
    let row = Consumer { topic, methods, starts_at_end, ..Consumer::default() };
    for name in row.methods.values() {
        check_method(&*request.gateway.service, name, &row.sender().caller())
            .map_err(|problem| Problem::invalid(format!("field methods: {problem}")))?;
    }
    Ok(row)
}

fn check_method(service: &dyn Service, name: &str, caller: &Caller) -> Result<(), String> {
    let schema = service.schema();
    let Some(method) = schema.method(name) else {
        return Err(format!("{} has no method {:?}; GET / lists them", schema.name, shown(name)));
    };
    let info = schema.info(method);
    let kinds = [
        (info.read_only, "is read-only"),
        (service.preparation(method).is_some(), "has a prepared field"),
        (service.webhook(method).is_some(), "accepts only signed webhooks"),
    ];
    if let Some((_, kind)) = kinds.iter().find(|(applies, _)| *applies) {
        return Err(format!("{name} {kind}, so it cannot execute records"));
    }
    info.check_caller(caller)
        .map_err(|it| format!("{}; add service:kafka to its option `allow`", it.message))
}

fn describe(row: &Consumer) -> Value {
    json!({
        "name": row.name,
        "topic": row.topic,
        "methods": row.methods,
        "offsets": row.offsets,
        "isPaused": row.is_paused,
        "isRetrying": row.retrying.is_some(),
        "error": row.error,
        "lag": row.lag,
        "executed": row.executed,
        "repeated": row.repeated,
        "ignored": row.ignored,
        "parked": row.parked,
    })
}
