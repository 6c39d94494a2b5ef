//! A schema that is loaded at run time: the counterpart of the code that a build generates.
//!
//! The rest of onebox refers to a schema as `'static`, so a process never frees one. It loads equal
//! files only once.

pub(crate) mod change;
pub(crate) mod declared;
pub(crate) mod fill;
pub(crate) mod losses;
pub(crate) mod method;
pub(crate) mod plan;
pub(crate) mod prepared;
pub(crate) mod stored;
pub(crate) mod table;
pub(crate) mod target;
pub(crate) mod way_back;
mod webhook;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Mutex, OnceLock, PoisonError};

use onebox::private::{ContractRules, DeclaredQueries, RequestAccess};
use onebox_schema::load::Checked;
use onebox_schema::model::{Hook, Model, Piece};
use onebox_schema::options;
use onebox_schema::public_names::PublicName;
use onebox_service::difference::Types;
use onebox_service::personal::PersonalFields;
use onebox_service::{Code, EventId, EventInfo, MethodId, Outcome, Refusal, RefusalInfo, Schema};

use self::method::Method;
use self::table::Table;
use self::target::Target;
use crate::bundle::SchemaSource;
use crate::legacy::Ancestry;
use crate::message::Value;
use crate::message::rules::display;
use crate::message::shape::{ShapeRef, Shapes};

/// A script refers to a message by its full name in the schema, and to a method by that of its
/// request. The lists are in the order of `info`.
pub(crate) struct LoadedSchema {
    pub(crate) info: Schema,
    pub(crate) ancestry: Ancestry,
    pub(crate) versions: RangeInclusive<u32>,
    pub(crate) is_released: bool,
    /// A node of format 6 would refuse the schema, or would ignore its default for callers.
    pub(crate) needs_format_7: bool,
    pub(crate) has_json_numbers: bool,
    pub(crate) rules: Option<ContractRules>,
    pub(crate) personal: Option<&'static PersonalFields>,
    pub(crate) followed: Vec<(&'static str, &'static str)>,
    pub(crate) shapes: Shapes,
    pub(crate) methods: Vec<Method>,
    pub(crate) events: Vec<Event>,
    pub(crate) refusals: Vec<RefusalType>,
    pub(crate) imported_refusals: Vec<RefusalType>,
    pub(crate) tables: Vec<Table>,
    pub(crate) targets: BTreeMap<String, Target>,
    /// Their messages have the public names.
    pub(crate) hooks: BTreeMap<String, (Hook, [ShapeRef; 2])>,
    sql: OnceLock<DeclaredQueries>,
    types: OnceLock<Types>,
}

pub(crate) struct Event {
    pub(crate) name: String,
    pub(crate) shape: ShapeRef,
    pub(crate) since_version: u32,
    pub(crate) is_compacted: bool,
}

pub(crate) struct RefusalType {
    pub(crate) name: String,
    pub(crate) shape: ShapeRef,
    pub(crate) info: RefusalInfo,
    pieces: Vec<Piece>,
}

impl LoadedSchema {
    /// Reads a schema without judging it. `checked` saves that work, if the caller has judged it.
    pub(crate) fn of(
        source: &SchemaSource,
        checked: Option<Checked>,
    ) -> Result<&'static LoadedSchema, String> {
        static ALL: Mutex<BTreeMap<SchemaSource, &'static LoadedSchema>> =
            Mutex::new(BTreeMap::new());
        let all = || ALL.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = all().get(source) {
            return Ok(known);
        }
        let checked = checked.map_or_else(|| source.read(), Ok).map_err(|it| it.to_string())?;
        check_is_supported(&checked.model)?;
        let ancestry = Ancestry::of(&checked.model, source.lock.as_deref());
        let load = || &*Box::leak(Box::new(Self::new(checked, ancestry)));
        Ok(all().entry(source.clone()).or_insert_with(load))
    }

    fn new(checked: Checked, ancestry: Ancestry) -> LoadedSchema {
        let (draft, is_released) = (checked.draft(), checked.is_released());
        let has_amount = (checked.model.tables.iter().flat_map(table::key_fields).flatten())
            .any(|field| field.kind.is_amount());
        let needs_format_7 =
            checked.has_unversioned_changes() || checked.model.has_default_callers() || has_amount;
        let pasts = Vec::from_iter(checked.model.tables.iter().map(|it| checked.past_of(it.id)));
        let Checked { mut model, public, descriptors, .. } = checked;
        let mut shapes = Shapes::default();
        for message in model.imports.iter().chain([&model]).flat_map(|it| &it.messages) {
            shapes.of(message);
        }
        shapes.forbid_other_names();
        let refusals = RefusalType::all(&mut model, &public, &mut shapes);
        let imports = model.imports.iter_mut().zip(&public.imports);
        let imported_refusals =
            imports.flat_map(|(own, public)| RefusalType::all(own, public, &mut shapes)).collect();
        let events = Vec::from_iter(model.events.iter().map(|event| Event {
            name: event.message.full_name().to_owned(),
            shape: shapes.of(&event.message),
            since_version: event.since_version,
            is_compacted: options::event(&event.message).is_some_and(|it| it.compact),
        }));
        let (table_infos, tables) = table::load(&model, &public, ancestry, pasts, &mut shapes);
        let event_infos = public
            .events
            .iter()
            .map(|it| EventInfo { id: EventId(it.id), name: leak(it.message.name()) });
        let followed = model.methods.iter().filter_map(|it| {
            Some((leak(it.follows.as_ref()?), leak(&it.descriptor.input().public_full_name())))
        });
        let descriptors = &*descriptors.leak();
        let info = Schema {
            name: leak(&public.name()),
            service: leak(public.service.full_name()),
            methods: Vec::from_iter(public.methods.iter().map(method::info)).leak(),
            events: Vec::from_iter(event_infos).leak(),
            refusals: Vec::from_iter(refusals.iter().map(|it| it.info.clone())).leak(),
            tables: table_infos,
            draft,
            descriptors,
        };
        LoadedSchema {
            personal: PersonalFields::of(&info),
            rules: model.has_contract_rules().then(|| ContractRules::of(&info)),
            info,
            ancestry,
            versions: model.versions.0..=model.versions.1,
            is_released,
            needs_format_7,
            has_json_numbers: model.json_numbers,
            followed: followed.collect(),
            methods: model.methods.iter().map(|it| Method::new(&model, it, &mut shapes)).collect(),
            targets: target::load(&model, &public, &mut shapes),
            hooks: model
                .hooks
                .iter()
                .zip(public.hooks)
                .map(|(own, public)| {
                    let messages = [&own.input, &own.output].map(|it| shapes.of(it));
                    (own.input.full_name().to_owned(), (public, messages))
                })
                .collect(),
            shapes,
            events,
            refusals,
            imported_refusals,
            tables,
            sql: OnceLock::new(),
            types: OnceLock::new(),
        }
    }

    /// Checks the rules of a contract for the secret fields that do not reach the leader.
    pub(crate) fn check_secrets(
        &self,
        method: &Method,
        request: Vec<u8>,
    ) -> Result<Vec<u8>, onebox_service::BadRequest> {
        let Some(rules) = self.rules.as_ref().filter(|_| method.prepared.is_some()) else {
            return Ok(request);
        };
        let position = self.methods.iter().position(|it| it.name == method.name);
        let id = MethodId(position.expect("the schema has the method") as u16);
        rules.check_secrets(id, request)
    }

    /// Runs a method with the option `sql`. The encoding of the response is not canonical.
    pub(crate) fn run_sql(
        &self,
        method: MethodId,
        access: &dyn RequestAccess,
        request: &[u8],
    ) -> Outcome<Vec<u8>> {
        let Schema { tables, descriptors, service, .. } = self.info;
        let queries = self.sql.get_or_init(|| DeclaredQueries::new(tables, descriptors, service));
        queries.run(self.info.info(method).name, access, request)
    }

    /// Returns the messages by their public names.
    pub(crate) fn types(&self) -> &Types {
        self.types.get_or_init(|| {
            let descriptors = prost::Message::decode(self.info.descriptors);
            let mut types = Types::of_descriptors(&descriptors.expect("the descriptors are valid"));
            types.mark_personal(|message, number| {
                self.personal.is_some_and(|it| it.is_personal(message, number))
            });
            types
        })
    }

    pub(crate) fn table(&self, id: u32) -> &Table {
        self.tables.iter().find(|table| table.info.id == id).expect("the schema has the table")
    }

    pub(crate) fn event_position(&self, id: EventId) -> Option<usize> {
        self.info.events.iter().position(|event| event.id == id)
    }

    pub(crate) fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        let refusal = self.refusals.iter().find(|refusal| refusal.info.name == kind)?;
        refusal.shape.to_json(detail, self.has_json_numbers).ok()
    }
}

impl RefusalType {
    fn all(model: &mut Model, public: &Model, shapes: &mut Shapes) -> Vec<RefusalType> {
        Vec::from_iter(model.refusals.iter_mut().zip(&public.refusals).map(|(own, public)| {
            let code = Code::ALL
                .into_iter()
                .find(|code| *code as i32 == own.code as i32)
                .expect("the check accepts only known codes");
            let info = RefusalInfo {
                name: leak(public.message.full_name()),
                code,
                message: leak(&public.template),
            };
            let (name, shape) = (own.message.full_name().to_owned(), shapes.of(&own.message));
            RefusalType { name, shape, info, pieces: std::mem::take(&mut own.pieces) }
        }))
    }

    pub(crate) fn with(&self, fields: &[Value]) -> Refusal {
        let text = |piece: &Piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Field(name) => {
                let position = self.shape.position(name);
                display(&self.shape.fields[position].kind, &fields[position])
            }
        };
        let (message, detail) = (self.pieces.iter().map(text).collect(), self.shape.encode(fields));
        Refusal { code: self.info.code, kind: self.info.name, message, detail }
    }
}

fn check_is_supported(model: &Model) -> Result<(), String> {
    let refuse = |what: String| {
        Err(format!("{what}, which only a Rust service can have; see docs/concepts/languages.md"))
    };
    for table in &model.tables {
        if table.is_canvas {
            return refuse(format!("table {} is a canvas", table.name));
        }
    }
    Ok(())
}

fn leak(text: &str) -> &'static str {
    text.to_owned().leak()
}
