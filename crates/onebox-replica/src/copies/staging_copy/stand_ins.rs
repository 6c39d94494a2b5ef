//! Replaces each personal value by a token that opens as empty in the staging copy.
//!
//! Empty values would collide in unique indexes. The token contains a hash of the value under a
//! secret that is stored nowhere, so it confirms no guess.
//!
//! Invariant: equal stored values get equal tokens in events, rows and index entries, so a rebuild
//! still gives the stored rows.

use std::collections::BTreeSet;

use foundationdb_tuple::unpack;
use onebox_service::key_fields::elements;
use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::personal::{self, PersonalFields};
use onebox_service::timer::AnyRequest;
use onebox_service::{
    EventId, Keyspace, Schema, Service, TableInfo, TenantId, keyspace, person, pushed,
};

use crate::copies::pipeline::Error;
use crate::log::row_hashes::HashKey;

pub(super) struct StandIns {
    /// The schema of the data, and that of a project, which may mark further fields.
    schemas: Vec<&'static Schema>,
    marks: Vec<&'static PersonalFields>,
    /// The marks of the first schema.
    active: Option<&'static PersonalFields>,
    secret: [u8; 32],
}

impl StandIns {
    pub(super) fn new(
        service: &dyn Service,
        rows: &dyn Keyspace,
        secret: [u8; 32],
    ) -> Result<StandIns, Error> {
        let mut schemas = vec![pushed::active_schema(service, rows)?];
        if let Some(pushed) = service.pushed() {
            schemas.push(pushed.service_of(pushed.first_module())?.schema());
        }
        let marks = schemas.iter().filter_map(|schema| PersonalFields::of(schema)).collect();
        Ok(StandIns { active: PersonalFields::of(schemas[0]), schemas, marks, secret })
    }

    pub(super) fn has_personal_fields(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Returns the tables of the data that the project lacks, and therefore cannot mark.
    pub(super) fn tables_outside_project(&self) -> Vec<&'static str> {
        let [data, project] = self.schemas[..] else { return Vec::new() };
        let has = |id: u32| project.tables.iter().any(|table| table.id == id);
        data.tables.iter().filter(|table| !has(table.id)).map(|table| table.name).collect()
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
        if is_own { self.message(|marks| marks.event_name(id), event) } else { Vec::new() }
    }

    pub(super) fn row(&self, table: &TableInfo, row: &[u8]) -> Vec<u8> {
        self.message(|marks| marks.row_name(table.id), &self.without_retired(table.row, row))
    }

    fn without_retired(&self, name: &str, message: &[u8]) -> Vec<u8> {
        self.active.map_or_else(|| message.to_vec(), |it| it.without_retired(name, message))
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
            if personal & 1 == 0 {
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

    /// Returns the request of a timer with empty personal fields.
    pub(super) fn request(&self, request: &AnyRequest) -> AnyRequest {
        let blank = |value: Vec<u8>, marks: &&PersonalFields| {
            marks.blank(request.name(), &value).into_owned()
        };
        let value = self.marks.iter().fold(personal::blank_envelope(&request.value), blank);
        let value = self.without_retired(request.name(), &value);
        AnyRequest { type_url: request.type_url.clone(), value }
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
