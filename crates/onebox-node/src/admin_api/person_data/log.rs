//! Searches the requests and the events of a tenant for the data of a person, the newest first.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Instant;

use base64::prelude::{BASE64_STANDARD, Engine};
use onebox_admin::{PersonDataItem, PersonDataPage};
use onebox_replica::entry::RecordKind;
use onebox_replica::refusal_message::RefusalMessage;
use onebox_service::journal::WorkflowAdvanced;
use onebox_service::personal::{Opener, Stored};
use onebox_service::{Code, Event, Fault, FaultKind, Outcome, Refusal, Schema, Sealed};
use onebox_store::LogIndex;
use prost::Message;
use serde_json::json;

use super::findings::{Findings, Neighbours};
use super::results::Results;
use super::{Place, response};
use crate::admin_api::backward_log::{BackwardLog, Logged};
use crate::admin_api::data::{Page, event, timestamp};
use crate::admin_api::event_history::{Stay, current_view};
use crate::admin_api::limits::{LOG_SEARCH_TIME_MAX, SEARCHED_BYTES_MAX};
use crate::admin_api::{AdminApi, Formats, unreadable};

struct Search {
    schema: &'static Schema,
    formats: Formats,
    person: String,
    page: Page<PersonDataItem>,
    findings: Findings,
    results: Results,
    /// The encoded size of the items.
    bytes: usize,
    /// The entry of the last record. A page ends only between two entries.
    entry: LogIndex,
}

/// Searches one stay, from an entry backward.
pub(super) async fn search(
    api: &AdminApi,
    tenant: &str,
    person: String,
    (stay, last): (usize, u64),
) -> Outcome<PersonDataPage> {
    let began = Instant::now();
    let stays = api.stays(tenant).await?;
    let results = Results::new(stay == usize::MAX);
    let stay = stay.min(stays.len() - 1);
    let Stay { ref handle, tenant, ref entries } = stays[stay];
    let mut log = BackwardLog::new(handle, *entries.start()..=last.min(*entries.end()));
    let mut search = Search {
        schema: api.schema(),
        formats: api.formats.clone(),
        person,
        page: Page::default(),
        findings: Findings::default(),
        results,
        bytes: 0,
        entry: LogIndex(0),
    };
    while let Some(window) = log.next().await? {
        let view = current_view(&stays)?;
        let step = move || {
            let opener = view.opener()?;
            let unread = window.search(tenant, |logged| search.step(&opener, logged))?;
            Ok((search, unread.transpose().map_err(unreadable)?))
        };
        let unread;
        (search, unread) = api.read(step).await?;
        if let Some(LogIndex(entry)) =
            unread.or(log.unread().filter(|_| began.elapsed() > LOG_SEARCH_TIME_MAX))
        {
            return Ok(response(search.page, search.findings, Some(Place::Log { stay, entry })));
        }
    }
    if log.lacks_entries() && !log.is_given_up() {
        let message = "this node lacks older log entries: it is still fetching them, or its archive \
                       lacks them; use another node";
        return Err(Refusal::platform(Code::Unavailable, message));
    }
    let next = stay.checked_sub(1).map(|stay| Place::Log { stay, entry: u64::MAX });
    Ok(PersonDataPage {
        lacks_older: log.lacks_entries(),
        ..response(search.page, search.findings, next)
    })
}

impl Search {
    /// Adds a record, or ends the page before its entry.
    fn step(
        &mut self,
        opener: &Opener<'_>,
        logged: &Logged<'_>,
    ) -> ControlFlow<Result<LogIndex, Fault>> {
        if self.bytes >= SEARCHED_BYTES_MAX && logged.entry != self.entry {
            return ControlFlow::Break(Ok(logged.entry));
        }
        self.entry = logged.entry;
        self.page.searched += 1;
        match self.add(opener, logged) {
            Ok(()) => ControlFlow::Continue(()),
            Err(fault) => ControlFlow::Break(Err(fault)),
        }
    }

    fn add(&mut self, opener: &Opener<'_>, logged: &Logged<'_>) -> Result<(), Fault> {
        let Logged { entry, record, private, time, .. } = logged;
        let item = |kind: &str, name, data| PersonDataItem {
            kind: kind.into(),
            name,
            time: Some(timestamp(*time)),
            data,
        };
        let mut named = BTreeSet::new();
        if let Some(fields) = opener.fields() {
            for stored in private.events() {
                named.extend(fields.persons(
                    fields.event_name(stored.id).unwrap_or(""),
                    stored.data.into_stored(),
                ));
            }
        }
        let (reader, neighbours) =
            ((opener, &self.person[..]), Neighbours::of(&named, &self.person));
        for stored in Vec::from_iter(private.events()).into_iter().rev() {
            let kind = Stored::Event(stored.id);
            // An event of the schema can concern another person than its neighbours.
            let is_declared = opener.fields().is_some_and(|it| it.has_event(stored.id));
            let of_event = if is_declared { Neighbours::Nobody } else { neighbours };
            self.findings.count(reader, ("event", of_event), kind, stored.data)?;
            if stored.id == WorkflowAdvanced::ID {
                let event =
                    WorkflowAdvanced::decode(stored.data.into_stored()).map_err(|error| {
                        let detail = format!("a step of a workflow is invalid: {error}");
                        Fault::new(FaultKind::Corruption, "read", format!("entry {entry}"), detail)
                    })?;
                self.results.add(reader, event, &mut self.findings)?;
            }
            if let Some(own) = opener.open_for(&self.person, kind, stored.data)?
                && let Some(event) = event(&self.formats, stored.id, &own)
            {
                self.bytes += own.len();
                let name = opener.fields().and_then(|it| it.event_name(stored.id));
                self.findings.add_examples(opener, name.unwrap_or(""), &own);
                self.page.items.push(item("event", event.r#type, event.data));
            }
        }
        if record.kind == RecordKind::Refuse
            && let Ok(refusal) = RefusalMessage::decode(private.response.into_stored())
        {
            let (kind, detail) =
                (Stored::Body(&refusal.kind), Sealed::from_stored(&refusal.detail[..]));
            self.findings.count(reader, ("response", neighbours), kind, detail)?;
        }
        if !matches!(record.kind, RecordKind::Call | RecordKind::Timer | RecordKind::Received) {
            return Ok(());
        }
        // An older version can have had other methods.
        let method = self.schema.methods.iter().find(|method| method.name == record.method);
        let (request, response) = method.map_or(("", ""), |it| (it.request, it.response));
        for (kind, name, body) in
            [("response", response, private.response), ("request", request, private.request)]
        {
            self.findings.count(reader, (kind, neighbours), Stored::Body(name), body)?;
            if let Some(own) = opener.open_for(&self.person, Stored::Body(name), body)? {
                let data = match method {
                    Some(_) => (self.formats.body)(name, &own),
                    None => json!({ "@protobuf": BASE64_STANDARD.encode(&own) }),
                };
                self.bytes += own.len();
                self.page.items.push(item(kind, record.method.to_owned(), data));
            }
        }
        Ok(())
    }
}
