//! The routes with which administrators manage Kafka consumers.
//!
//! A consumer can read every topic that the nodes may read. Only an administrator of all tenants
//! may therefore use these routes.

use onebox_admin::{
    ConsumerList, Consumers, LostOffset, NewConsumer, NewConsumerStart, Offset, ParkedRecord,
};
use onebox_service::identifiers::check_tenant_name;
use onebox_service::kafka::{CONSUMER_TYPES_MAX, Consumer, ConsumerAction, RecordId};
use onebox_service::{Caller, Service};

use crate::platform_routes::tenant_request::TenantRequest;
use crate::protocols::json::RoutedRequest;
use crate::request::headers::shown;
use crate::request::problem::Problem;
use crate::state::gateway::{Gateway, Reply};

/// Bytes in the name of a topic, which Kafka limits, or of a type.
const KAFKA_NAME_BYTES_MAX: usize = 249;

pub(crate) async fn handle(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
    route: Consumers,
) -> Result<Reply, Box<Problem>> {
    let request = TenantRequest::of_operation(gateway, request, route.declaration()).await?;
    let action = match route {
        Consumers::ListConsumers => {
            let all = request.execute(ConsumerAction::List(()).command("")).await?;
            let consumers = all.consumers.into_iter().map(describe).collect();
            return Ok(request.reply_json(&ConsumerList { consumers }));
        }
        Consumers::CreateConsumer => ConsumerAction::Create(new_consumer(&request)?),
        Consumers::GetConsumer => ConsumerAction::Get(()),
        Consumers::DeleteConsumer => ConsumerAction::Delete(()),
        Consumers::PauseConsumer => ConsumerAction::SetPaused(true),
        Consumers::ResumeConsumer => ConsumerAction::SetPaused(false),
        Consumers::ResetConsumer => ConsumerAction::Reset(()),
        Consumers::RetryRecords => ConsumerAction::Retry(()),
        Consumers::DiscardRecords => ConsumerAction::Discard(()),
        Consumers::SeekConsumer => {
            let Offset { partition, offset } = request.json()?;
            i64::try_from(offset)
                .map_err(|_| Problem::invalid("field offset: use less than 2^63"))?;
            ConsumerAction::Seek(RecordId { partition, offset })
        }
    };
    check_tenant_name(&request.name)
        .map_err(|problem| Problem::invalid(problem.replace("tenant", "consumer")))?;
    let mut response = request.execute(action.command(&request.name)).await?;
    let parked = response.parked_records.into_iter().map(|it| ParkedRecord {
        partition: it.id.partition,
        offset: it.id.offset,
        error: it.error,
    });
    let mut described = describe(response.consumers.pop().unwrap_or_default());
    described.parked_records = (route == Consumers::GetConsumer).then(|| parked.collect());
    Ok(request.reply_json(&described))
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
    let starts_at_end = start == Some(NewConsumerStart::End);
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
    if info.lacks_decision() {
        return Err(format!(
            "each client could call {name}; give it the option `allow: [\"service:kafka\"]`, or \
             `public: false` if that is intended"
        ));
    }
    info.check_caller(caller)
        .map_err(|it| format!("{}; add service:kafka to its option `allow`", it.message))
}

fn describe(row: Consumer) -> onebox_admin::Consumer {
    let lost = row
        .lost_offsets
        .iter()
        .map(|(&partition, it)| LostOffset { partition, reset_to: it.reset_to });
    onebox_admin::Consumer {
        name: row.name,
        topic: row.topic,
        methods: row.methods,
        offsets: row.offsets,
        is_paused: row.is_paused,
        is_retrying: row.retrying.is_some(),
        error: row.error,
        lag: row.lag,
        executed: row.executed,
        repeated: row.repeated,
        ignored: row.ignored,
        parked: row.parked,
        parked_records: None,
        lost_offsets: (!row.lost_offsets.is_empty()).then(|| lost.collect()),
    }
}
