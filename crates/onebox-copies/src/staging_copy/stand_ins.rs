//! Replaces each personal value by a token that opens as empty in the staging copy.
//!
//! Empty values would collide in unique indexes. The token contains a hash of the value under a
//! secret that is stored nowhere, so it confirms no guess.
//!
//! Invariant: equal stored values get equal tokens in events, rows and index entries, so a rebuild
//! still gives the stored rows.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use foundationdb_tuple::unpack;
use onebox_replica::log::row_hashes::HashKey;
use onebox_service::key_fields::{NULL, elements};
use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::personal::{self, PersonalFields};
use onebox_service::timer::AnyRequest;
use onebox_service::{
    EventId, Keyspace, Schema, Sealed, Service, TableInfo, TenantId, keyspace, person, pushed,
};

use super::unmarked_tables::{self, Doubt};
use crate::pipeline::Error;

pub(super) struct StandIns {
    /// The schema of the data, and that of a project, which may mark further fields.
    schemas: Vec<&'static Schema>,
    marks: Vec<&'static PersonalFields>,
    /// The marks of the first schema.
    active: Option<&'static PersonalFields>,
    /// The marks of a project that has marked fields since. A field that it lacks can be one of them.
    later: Option<&'static PersonalFields>,
    /// The tables that may have personal values without a mark.
    unmarked_tables: BTreeMap<u32, Doubt>,
    /// An event has had a clear personal value, or a text whose mark is unknown.
    has_met_clear_event: Cell<bool>,
    secret: [u8; 32],
}

impl StandIns {
    pub(super) fn new(
        service: &dyn Service,
        rows: &dyn Keyspace,
        secret: [u8; 32],
    ) -> Result<StandIns, Error> {
        if PartitionProgress::read(rows)?.fill.is_some() {
            return Err(Error::Other(
                "a push is changing tables, and the marks of their rows are unknown; copy a later \
                 moment"
                    .to_owned(),
            ));
        }
        let mut schemas = vec![pushed::active_schema(service, rows)?];
        if let Some(pushed) = service.pushed() {
            schemas.push(pushed.service_of(pushed.first_module())?.schema());
        }
        let marks = schemas.iter().filter_map(|schema| PersonalFields::of(schema)).collect();
        let data = schemas[0];
        let project = schemas[schemas.len() - 1];
        let later = PersonalFields::of(project).filter(|it| it.adds_marks_to(data.descriptors));
        let unmarked_tables = unmarked_tables::find(data, later.map_or(data, |_| project));
        Ok(StandIns {
            schemas,
            marks,
            active: PersonalFields::of(data),
            later,
            unmarked_tables,
            has_met_clear_event: Cell::new(false),
            secret,
        })
    }

    pub(super) fn has_personal_fields(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Returns the reason why the marks may not cover the personal values of a table.
    pub(super) fn doubt(&self, table: &TableInfo) -> Option<&Doubt> {
        self.unmarked_tables.get(&table.id)
    }

    /// Returns true if [`StandIns::event`] has received an event from before a marking.
    pub(super) fn has_met_clear_event(&self) -> bool {
        self.has_met_clear_event.get()
    }

    pub(super) fn hash_key(&self, tenant: TenantId) -> HashKey {
        let material = [&self.secret[..], &tenant.0.to_le_bytes()].concat();
        let key =
            blake3::derive_key("onebox 2027 hash key of a tenant in a staging copy", &material);
        HashKey::decode(&key).expect("a key has 32 bytes")
    }

    /// Returns a table, also for the id of its scratch copy.
    pub(super) fn table(&self, id: u32) -> Option<&'static TableInfo> {
        self.schemas.iter().flat_map(|it| it.tables).find(|it| it.id == id & !SCRATCH_TABLES)
    }

    /// The events of the platform become empty, because they contain requests and errors.
    pub(super) fn event(&self, id: EventId, event: &[u8]) -> Vec<u8> {
        let is_own = self.schemas.iter().flat_map(|it| it.events).any(|it| it.id == id);
        if !is_own {
            return Vec::new();
        }
        // A later version may have recorded further fields.
        let known = self.active.and_then(|it| Some(it.without_retired(it.event_name(id)?, event)));
        let known = known.as_deref().unwrap_or(event);
        let mut is_clear = known != event;
        for marks in &self.marks {
            let name = marks.event_name(id).unwrap_or_default();
            marks.visit(name, known, &mut |found| is_clear |= !person::is_sealed(found.value));
        }
        self.has_met_clear_event.set(self.has_met_clear_event.get() || is_clear);
        self.message(|marks| marks.event_name(id), known)
    }

    pub(super) fn row(&self, table: &TableInfo, row: &[u8]) -> Vec<u8> {
        self.message(|marks| marks.row_name(table.id), &self.without_retired(table.row, row))
    }

    fn without_retired(&self, name: &str, message: &[u8]) -> Vec<u8> {
        let marks = self.active.iter().chain(&self.later);
        marks.fold(message.to_vec(), |message, it| it.without_retired(name, &message))
    }

    /// Returns the fields in the key of an index entry, or `None` if the table lacks the index.
    pub(super) fn index_fields(
        &self,
        table: &TableInfo,
        index: u32,
        stored: &[u8],
    ) -> Option<Vec<u8>> {
        let tables = self.schemas.iter().flat_map(|it| it.tables).filter(|it| it.id == table.id);
        let marks = tables.filter_map(|it| Some(it.indexes.get(index as usize - 1)?.personal));
        let mut personal = marks.reduce(|one, other| one | other)?;
        let mut fields = Vec::new();
        for element in elements(stored) {
            if personal & 1 == 0 || element == [NULL] {
                fields.extend(element);
            } else if let Ok(text) = unpack::<String>(element) {
                keyspace::pack_onto(&self.token(text.as_bytes()), &mut fields);
            } else {
                let bytes: Vec<u8> = unpack(element).ok()?;
                keyspace::pack_onto(&self.token(&bytes).as_bytes(), &mut fields);
            }
            personal >>= 1;
        }
        Some(fields)
    }

    /// Returns the request of a timer with empty personal fields, or `None` if its marks are unknown.
    pub(super) fn request(&self, request: &AnyRequest<Sealed>) -> Option<AnyRequest<Sealed>> {
        if self.later.or(self.active).is_some_and(|it| !it.declares(request.name())) {
            return None;
        }
        let blank = |value: Vec<u8>, marks: &&PersonalFields| {
            marks.blank(request.name(), &value).into_owned()
        };
        let value =
            self.marks.iter().fold(personal::blank_envelope(request.value.as_stored()), blank);
        let value = Sealed::impersonal(self.without_retired(request.name(), &value));
        Some(AnyRequest { type_url: request.type_url.clone(), value })
    }

    fn message(
        &self,
        name_in: impl Fn(&PersonalFields) -> Option<&str>,
        message: &[u8],
    ) -> Vec<u8> {
        let mut message = message.to_vec();
        let mut written = BTreeSet::<Vec<u8>>::new();
        for marks in &self.marks {
            let Some(name) = name_in(marks) else { continue };
            let replaced = marks.replace(name, &message, &mut |found| {
                // Both schemas can mark a field.
                let token =
                    written.take(found.value).unwrap_or_else(|| self.token(found.value).into());
                written.insert(token.clone());
                Ok(token)
            });
            message = replaced.expect("no replacement fails").into_owned();
        }
        message
    }

    fn token(&self, stored: &[u8]) -> String {
        if stored.is_empty() {
            return String::new();
        }
        let hash = blake3::keyed_hash(&self.secret, stored);
        person::withheld_token(stored, &hash.as_bytes()[..16])
    }
}
