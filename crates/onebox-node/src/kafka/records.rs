//! Converts a Kafka record to the request of a method.
//!
//! A record is a CloudEvent in the structured or the binary mode of the Kafka protocol binding, or
//! plain JSON or protobuf.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use onebox_gateway::{
    check_record_times, check_record_values, match_json_fields, match_protobuf_fields,
};
use onebox_replica::capabilities::events::EventCursor;
use onebox_service::kafka::{
    ANY_TYPE, FetchedRecord, Fingerprint, KAFKA_RECORD_BYTES_MAX, RecordContent, RecordId,
    SeriesMark,
};
use onebox_service::timer::AnyRequest;
use onebox_service::{BadRequest, MethodId, Service};
use prost_reflect::prost_types::Timestamp;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use rdkafka::message::{BorrowedMessage, Headers, Message};
use serde_json::Value;

pub(super) const CONTENT_TYPE: &str = "content-type";
pub(super) const STRUCTURED_JSON: &str = "application/cloudevents+json";
/// The header with the name of the series.
pub(super) const SERIES: &str = "onebox-series";
const PROTOBUF: [&str; 2] = ["application/protobuf", "application/x-protobuf"];

/// The methods of one consumer.
pub(super) struct Decoder<'d> {
    service: &'d dyn Service,
    /// By type, each with its request.
    methods: BTreeMap<&'d str, (MethodId, MessageDescriptor)>,
}

/// The parts of a record, whatever its mode.
struct Parts<'p> {
    /// The type of a CloudEvent.
    kind: Option<String>,
    mark: Option<SeriesMark>,
    data: Result<Data<'p>, String>,
}

enum Data<'d> {
    Json(Value),
    Protobuf(&'d [u8]),
}

impl<'d> Decoder<'d> {
    pub(super) fn new(
        service: &'d dyn Service,
        descriptors: &DescriptorPool,
        names: &'d BTreeMap<String, String>,
    ) -> Result<Decoder<'d>, String> {
        let (schema, mut methods) = (service.schema(), BTreeMap::new());
        for (kind, name) in names {
            let method = schema.method(name);
            let request =
                method.and_then(|id| descriptors.get_message_by_name(schema.info(id).request));
            let found = method.zip(request).ok_or_else(|| {
                format!("this build has no method {name}; name another with `consumer create`")
            })?;
            methods.insert(kind.as_str(), found);
        }
        Ok(Decoder { service, methods })
    }

    pub(super) fn decode(&self, message: &BorrowedMessage<'_>) -> FetchedRecord {
        let id = RecordId {
            partition: message.partition().cast_unsigned(),
            offset: message.offset().cast_unsigned(),
        };
        let fingerprint = fingerprint_of(message);
        // rdkafka panics on such a name.
        let Parts { kind, mark, data } = catch_unwind(AssertUnwindSafe(|| split(message)))
            .unwrap_or_else(|_| Parts {
                kind: None,
                mark: None,
                data: Err("a header's name is not UTF-8".into()),
            });
        if kind.is_none() && message.payload().is_none() {
            // No build could ever read the tombstone of a compacted topic.
            return FetchedRecord { id, fingerprint, mark, content: None };
        }
        let method = kind.as_deref().and_then(|kind| self.methods.get(kind));
        let request = match method.or_else(|| self.methods.get(ANY_TYPE)) {
            Some(method) => data.and_then(|data| self.request(method, data)),
            None if kind.is_some() => {
                return FetchedRecord { id, fingerprint, mark, content: None };
            }
            None => data.and(Err("it has no CloudEvents type, which selects the method".into())),
        };
        let content = request.map_or_else(RecordContent::Unreadable, RecordContent::Request);
        FetchedRecord { id, fingerprint, mark, content: Some(content) }
    }

    fn request(
        &self,
        (method, message): &(MethodId, MessageDescriptor),
        data: Data<'_>,
    ) -> Result<AnyRequest, String> {
        let body = match data {
            Data::Protobuf(bytes) => {
                match_protobuf_fields(message, bytes).map_err(|it| it.to_string())?;
                self.service.request_from_binary(*method, bytes)
            }
            Data::Json(mut json) => {
                match_json_fields(message, &json).map_err(|it| it.to_string())?;
                check_record_values(message, &json).map_err(|it| it.to_string())?;
                check_record_times(message, &json).map_err(|it| it.to_string())?;
                onebox_gateway::keep_declared(message, &mut json)?;
                self.service.request_from_json(*method, json.to_string().as_bytes(), &[])
            }
        };
        let body = body.and_then(|body| self.service.check_times(*method, &body).map(|()| body));
        // The line and the column are those of the rewritten JSON.
        let body = body.map_err(|bad| BadRequest { at: None, ..bad }.to_string())?;
        check_size(&body)?;
        Ok(AnyRequest::new(self.service.schema().info(*method).request, body))
    }
}

pub(super) fn fingerprint_of(message: &BorrowedMessage<'_>) -> Fingerprint {
    Fingerprint {
        offset: message.offset().cast_unsigned(),
        time_ms: message.timestamp().to_millis().and_then(|it| it.try_into().ok()).unwrap_or(0),
        key_hash: Fingerprint::hash(message.key().unwrap_or_default(), message.payload_len()),
    }
}

fn split<'m>(message: &'m BorrowedMessage<'_>) -> Parts<'m> {
    let header = |name: &str| {
        let mut headers = message.headers()?.iter();
        let value = headers.find(|header| header.key.eq_ignore_ascii_case(name))?.value?;
        Some(String::from_utf8_lossy(value).into_owned())
    };
    let content_type = header(CONTENT_TYPE).unwrap_or_default().to_ascii_lowercase();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    let kind = header("ce_type");
    // Some producers cannot set headers.
    let is_structured = |json: &Value| {
        media_type == STRUCTURED_JSON || (kind.is_none() && json["specversion"].is_string())
    };
    match parse(media_type, message.payload()) {
        Ok(Data::Json(event)) if is_structured(&event) => Parts {
            kind: event["type"].as_str().map(str::to_owned),
            mark: header(SERIES).and_then(|series| mark_of(&series, &event)),
            data: data_of(event),
        },
        data => Parts { kind, mark: None, data },
    }
}

fn parse<'v>(media_type: &str, value: Option<&'v [u8]>) -> Result<Data<'v>, String> {
    // In the binary mode, a CloudEvent without data has no value.
    let Some(value) = value else { return Ok(Data::Json(serde_json::json!({}))) };
    check_size(value)?;
    if PROTOBUF.contains(&media_type) {
        return Ok(Data::Protobuf(value));
    }
    match onebox_gateway::parse_foreign_json(value) {
        Ok(json @ Value::Object(_)) => Ok(Data::Json(json)),
        Ok(_) => Err("it is not a JSON object".to_owned()),
        Err(error) => Err(format!("it is not JSON: {error}")),
    }
}

fn check_size(bytes: &[u8]) -> Result<(), String> {
    match bytes.len() {
        ..=KAFKA_RECORD_BYTES_MAX => Ok(()),
        size => Err(format!("it has {size} bytes; the limit is {KAFKA_RECORD_BYTES_MAX}")),
    }
}

fn data_of(mut event: Value) -> Result<Data<'static>, String> {
    match event["data"].take() {
        Value::Null if event["data_base64"].is_null() => Ok(Data::Json(serde_json::json!({}))),
        data @ Value::Object(_) if data["@protobuf"].is_null() => Ok(Data::Json(data)),
        _ => Err("the data of the CloudEvent is not a JSON object".to_owned()),
    }
}

fn mark_of(series: &str, event: &Value) -> Option<SeriesMark> {
    let Timestamp { seconds, nanos } = event["time"].as_str()?.parse().ok()?;
    Some(SeriesMark {
        series: SeriesMark::hash(series.as_bytes()),
        sequence: event["sequence"].as_str()?.parse().ok()?,
        timeline: EventCursor::parse(event["id"].as_str()?)?.timeline.0,
        time: seconds
            .checked_mul(1_000_000)?
            .checked_add(i64::from(nanos / 1_000))?
            .try_into()
            .ok()?,
    })
}
