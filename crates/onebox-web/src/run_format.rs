//! Converts a run of a workflow and its journal to JSON, for the admin API and the command line.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::JournalEntry;
use onebox_node::MessageFormat;
use onebox_node::admin::capabilities::workflows::{Decision, check_decision};
use onebox_service::journal::{Entry, EntryKind, Run, RunState};
use onebox_service::{EventId, Time, Timestamp};
use onebox_spec::Catalogue;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use serde_json::{Map, Value, json};

pub(super) struct RunFormat {
    pub(super) catalogue: Arc<Catalogue>,
    pub(super) body: MessageFormat,
}

impl RunFormat {
    /// Without entries, returns the short form for lists.
    pub(super) fn describe(&self, run: &Run, entries: &[Entry]) -> onebox_admin::Run {
        let method = self.method(&run.workflow);
        let actions = Decision::ACTIONS.into_iter().filter(|it| check_decision(run, it.1).is_ok());
        let mut described = onebox_admin::Run {
            run: run.id.to_string(),
            workflow: method.as_ref().map_or(&run.workflow[..], MethodDescriptor::name).into(),
            state: format!("{:?}", run.state()).to_lowercase(),
            started_at: time(run.started_at),
            caller: run.caller.clone(),
            refusal: run.refusal.clone(),
            reason: run.reason.clone(),
            problem: run.problem.clone(),
            next_entry: run.next.to_string(),
            actions: Vec::from_iter(actions.map(|(name, _)| name.into())),
            ..Default::default()
        };
        if entries.is_empty() {
            return described;
        }
        described.entries = Some(self.entries(run, entries));
        if run.state() == RunState::Completed {
            let field = method.and_then(|it| it.output().get_field_by_name("response"));
            let message = field.and_then(|field| field.kind().as_message().cloned());
            described.response = Some(self.decode(message, &run.response));
        }
        described
    }

    fn entries(&self, run: &Run, entries: &[Entry]) -> Vec<JournalEntry> {
        let step_of = |entry: &Entry| (entry.kind() == EntryKind::Result).then_some(entry.step);
        let ended = BTreeSet::from_iter(entries.iter().filter_map(step_of));
        Vec::from_iter(entries.iter().map(|entry| {
            let step =
                step_of(entry).and_then(|it| entries.get(it.checked_sub(run.first)? as usize));
            let name = &step.unwrap_or(entry).name;
            let has_result = matches!(entry.kind(), EntryKind::Call | EntryKind::Sleep);
            JournalEntry {
                number: entry.number,
                time: time(entry.time),
                kind: format!("{:?}", entry.kind()).to_lowercase(),
                name: name.clone(),
                step: step_of(entry),
                tenant: entry.tenant.clone(),
                data: entry.refusal.is_empty().then(|| self.data(run, entry, name)).into(),
                refusal: entry.refusal.clone(),
                reason: entry.reason.clone(),
                is_pending: has_result && !run.has_ended() && !ended.contains(&entry.number),
            }
        }))
    }

    /// For a result, `name` is that of its step.
    fn data(&self, run: &Run, entry: &Entry, name: &str) -> Value {
        use EntryKind as Kind;
        let message = match entry.kind() {
            Kind::Start => self.catalogue.find(&run.workflow),
            Kind::Call => self.catalogue.find(name),
            Kind::Result => {
                self.catalogue.find(name).and_then(|it| self.catalogue.response_to(&it))
            }
            Kind::Signal => self.catalogue.event(EventId(entry.event)),
            Kind::Sleep => return json!({ "until": time(entry.until) }),
            Kind::Transaction => match (name, u64::decode(&entry.data[..])) {
                ("now", Ok(micros)) => return json!({ "time": time(micros) }),
                _ => None,
            },
            Kind::Lookups => return json!({ "bytes": entry.data.len() }),
            Kind::Cancel | Kind::Retry | Kind::Skip => None,
            Kind::Wait | Kind::Change | Kind::Compensation => None,
        };
        self.decode(message, &entry.data)
    }

    /// Finds a method of this service or of an imported one.
    fn method(&self, request: &str) -> Option<MethodDescriptor> {
        let mut services = self.catalogue.pool().services();
        services.find_map(|it| it.methods().find(|method| method.input().full_name() == request))
    }

    fn decode(&self, message: Option<MessageDescriptor>, bytes: &[u8]) -> Value {
        let typed = message.map_or(Value::Null, |it| (self.body)(it.full_name(), bytes));
        if !typed.is_null() || bytes.is_empty() {
            return typed;
        }
        numbered_fields(bytes).unwrap_or_else(|| json!({ "@protobuf": STANDARD.encode(bytes) }))
    }
}

/// Decodes a message of an unknown type, such as the result of a transaction, if all its fields are
/// single integers or texts.
fn numbered_fields(mut bytes: &[u8]) -> Option<Value> {
    let mut fields = Map::new();
    while !bytes.is_empty() {
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        let integer = decode_varint(&mut bytes).ok()?;
        let text = match wire_type {
            WireType::Varint => integer.to_string(),
            WireType::LengthDelimited => {
                str::from_utf8(bytes.split_off(..integer as usize)?).ok()?.to_owned()
            }
            _ => return None,
        };
        let is_binary = text.contains(char::is_control);
        if is_binary || fields.insert(format!("#{number}"), text.into()).is_some() {
            return None;
        }
    }
    Some(fields.into())
}

fn time(micros: u64) -> String {
    Timestamp::from(Time(micros)).to_string()
}
