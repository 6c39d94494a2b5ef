//! The service of the generic server. Each request runs the version that is active in its rows.
//!
//! Invariant: the rows alone select the code. The memory of this type is a cache of modules, and
//! determines only the routes and the conversions of messages.

mod api;

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use onebox::generic_server::{folder_of_index, media_type};
use onebox_service::difference::Loss;
use onebox_service::function::services::Serving;
use onebox_service::function::{ModuleId, registry};
use onebox_service::migration::fill::{Fill, RowConverter};
use onebox_service::migration::unfinished;
use onebox_service::personal::PersonalFields;
use onebox_service::prepare::LoadedStep;
use onebox_service::pushed::{Published, Pushed, Script, ServiceChange, StoredAs, StoredMessage};
use onebox_service::row_treatment::Push;
use onebox_service::untyped::PlatformRows;
use onebox_service::version::FIRST_VERSION;
use onebox_service::webhook::WebhookInfo;
use onebox_service::{
    BadRequest, Code, EventId, Failure, Fault, FaultKind, Keyspace, MethodId, Outcome, Reader,
    Refusal, Rows, Schema, Service, Spec, TableScript, TenantId, Time, Tx,
};
use onebox_service::{Format, format};

use self::api::Api;
use crate::bundle::Bundle;
use crate::engine::one_off;
use crate::engine::rules::Rules;
use crate::limits::{LOADED_MODULES_MAX, REQUEST};
use crate::schema::method::{Method, redact};
use crate::schema::stored::{self, StoredChanges};
use crate::schema::{LoadedSchema, change, fill, losses, plan, way_back};
use crate::version::{Version, forward_to_method};

/// A service that follows the pushes in its log.
pub struct PushedService {
    first: Arc<Version>,
    state: RwLock<State>,
    /// Each partition of a push needs the same comparison.
    last_change: Mutex<Option<([ModuleId; 2], ServiceChange)>>,
}

struct State {
    /// The newest first.
    loaded: VecDeque<Arc<Version>>,
    api: &'static Api,
    published: Arc<Published>,
    published_at: Time,
    /// The time never decreases, so that a view from before a rollback has no effect.
    latest: (Time, &'static LoadedSchema),
}

impl PushedService {
    /// Creates a service that runs `first` until its data has an active version.
    pub fn new(first: Arc<Version>) -> PushedService {
        let state = State {
            loaded: VecDeque::from([Arc::clone(&first)]),
            api: Api::first(first.loaded),
            published: Arc::new(Published { id: None, ..publication(&first) }),
            published_at: Time(0),
            latest: (Time(0), first.loaded),
        };
        PushedService { first, state: RwLock::new(state), last_change: Mutex::default() }
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn state_mut(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, id: ModuleId) -> Option<Arc<Version>> {
        self.state().loaded.iter().find(|version| version.id == id).cloned()
    }

    fn load(&self, code: &[u8]) -> Result<Arc<Version>, String> {
        if let Some(known) = self.find(ModuleId::of(code)) {
            return Ok(known);
        }
        let (version, mut state) = (Version::load(code)?, self.state_mut());
        state.api = state.api.with(version.loaded, state.api.published);
        state.loaded.push_front(Arc::clone(&version));
        state.loaded.truncate(LOADED_MODULES_MAX);
        Ok(version)
    }

    fn stored(&self, space: &dyn Keyspace, id: ModuleId) -> Result<Arc<Version>, Fault> {
        let unusable = |why| {
            Fault::new(FaultKind::Version, "load", format!("version {id} of the service"), why)
        };
        self.find(id).map_or_else(|| self.load(&registry::code(space, id)?).map_err(unusable), Ok)
    }

    fn serving(&self, space: &dyn Keyspace) -> Result<Arc<Version>, Fault> {
        match Serving::read(space)? {
            Some(serving) => self.stored(space, serving.module().0),
            None => Ok(Arc::clone(&self.first)),
        }
    }

    fn version_of(&self, rows: &impl PlatformRows) -> Outcome<Arc<Version>> {
        rows.read_platform(|space| {
            let version = self.version_for(space, rows.tenant())?;
            Ok(unfinished::check_runs(version.schema(), space, rows.tenant())?.map(|()| version))
        })
    }

    fn version_for(&self, space: &dyn Keyspace, tenant: TenantId) -> Result<Arc<Version>, Fault> {
        match Serving::read(space)? {
            Some(serving) => self.stored(space, serving.module_of(space, tenant)?),
            None => Ok(Arc::clone(&self.first)),
        }
    }

    /// Returns the version for a request, and the id that the method has there.
    fn code_of(
        &self,
        id: MethodId,
        rows: &impl PlatformRows,
        read_only: bool,
    ) -> Outcome<(Arc<Version>, MethodId)> {
        let (version, name) = (self.version_of(rows)?, self.schema().info(id).name);
        match version.schema().method(name).filter(|own| {
            version.schema().info(*own).read_only == read_only
                || version.preparation(*own).is_some()
        }) {
            Some(own) => Ok((version, own)),
            None => Err(Refusal::platform(
                Code::Unimplemented,
                format!("the active version {} has no method {name}", version.id),
            )),
        }
    }

    fn method(&self, id: MethodId) -> &'static Method {
        self.state().api.method(id.0.into()).1
    }

    fn schema_and_method(&self, id: MethodId) -> (&'static LoadedSchema, &'static Method) {
        self.state().api.method(id.0.into())
    }

    /// A leader executes a version before it publishes it. Samples and traces omit its secrets,
    /// too.
    fn latest_method(&self, id: MethodId) -> &'static Method {
        let (name, latest) = (self.schema().info(id).name, self.state().latest.1);
        latest
            .info
            .method(name)
            .map_or_else(|| self.method(id), |own| &latest.methods[usize::from(own.0)])
    }

    fn note_activation(&self, version: &Version, at: Time) {
        if at > self.state().latest.0 {
            let mut state = self.state_mut();
            state.latest = std::cmp::max_by_key(state.latest, (at, version.loaded), |it| it.0);
        }
    }
}

/// Returns the function that converts or checks a row of the running version for the next one.
fn converter(running: &'static LoadedSchema, next: &Version) -> RowConverter {
    let (next, rules) = (next.loaded, Rules(Arc::clone(&next.program)));
    Box::new(move |table, row| {
        if table.is_converted {
            return rules.convert_row(running, table, row);
        }
        let tables = [running.table(table.source), next.table(table.target)];
        stored::misfit([running, next], tables, row).map_or_else(Vec::new, |why| {
            onebox_service::untyped::abort(Refusal::platform(Code::FailedPrecondition, why))
        })
    })
}

fn publication(version: &Arc<Version>) -> Published {
    let mut files = Vec::new();
    for (path, content) in Bundle::from_code(&version.code).expect("the version is loaded").web {
        let path = &*format!("/web/{path}").leak();
        files.extend(
            folder_of_index(path).map(|folder| (folder, media_type(path), content.clone())),
        );
        files.push((path, media_type(path), content));
    }
    Published { id: Some(version.id), service: Arc::clone(version) as _, files }
}

impl Pushed for PushedService {
    fn first_module(&self) -> &[u8] {
        &self.first.code
    }

    fn prepare(&self, code: &[u8]) -> Result<(), String> {
        let version = self.load(code)?;
        if version.check_is_runnable().is_err() {
            // The schema alone serves the data.
            return Ok(());
        }
        version.program.session(REQUEST).map(drop)
    }

    fn change(&self, old: &[u8], new: &[u8]) -> Result<ServiceChange, String> {
        let ids = [old, new].map(ModuleId::of);
        let mut last = self.last_change.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, change)) = last.as_ref().filter(|(known, _)| *known == ids) {
            return Ok(change.clone());
        }
        let (base, old) = if old.is_empty() {
            (Vec::new(), self.first_module())
        } else {
            (ids[0].0.to_vec(), old)
        };
        let [old, new] = [Bundle::from_code(old)?.schema, Bundle::from_code(new)?.schema];
        let mut change = change::between(&old, &new)?;
        if change.changes_schema {
            let [was, now] = [LoadedSchema::of(&old, None)?, LoadedSchema::of(&new, None)?];
            change.plan = plan::summary(was, now, &change);
        }
        Ok(last.insert((ids, ServiceChange { base, ..change })).1.clone())
    }

    fn judge(&self, old: &[u8], new: &[u8]) -> Outcome<()> {
        let refuse = |problem| Refusal::platform(Code::FailedPrecondition, problem);
        let old = if old.is_empty() { self.first_module() } else { old };
        let [old, new] = [old, new].map(|code| Bundle::from_code(code).map_err(refuse));
        change::judge(&old?.schema, &new?.schema).map_err(change::refusal).map_err(refuse)
    }

    fn losses(&self, old: &[u8], new: &[u8]) -> Result<Vec<Loss>, String> {
        let (old, new) = (self.load(old)?, self.load(new)?);
        let mut losses = losses::between(old.loaded, new.loaded);
        let versions = *new.loaded.versions.start()..=*old.loaded.versions.end();
        let edition = old.loaded.ancestry.change_to(new.loaded.ancestry, versions);
        losses.extend(edition.map(|text| Loss::new("edition", text)));
        let mut missing = new.program.missing_code()?;
        // Only its script could show that an outdated version lacks a function, too.
        if !missing.is_empty() && old.check_is_runnable().is_ok() {
            let implemented = old.program.implemented_code()?;
            missing.retain(|it| implemented.contains(it));
        }
        losses.extend(missing.iter().map(|it| {
            let name = it.split(['(', ')']).nth(1).unwrap_or(it);
            Loss::new(format!("code:{name}"), format!("the code lacks {it}; restore its file"))
        }));
        Ok(losses)
    }

    fn stored_to_check(&self, old: &[u8], new: &[u8]) -> Result<(Vec<Push>, Vec<u32>), String> {
        let (old, new) = (self.load(old)?, self.load(new)?);
        if std::ptr::eq(old.loaded, new.loaded) && old.step_results() == new.step_results() {
            return Ok((Vec::new(), Vec::new()));
        }
        let holders = StoredChanges::between(
            [old.loaded, new.loaded],
            [old.step_results(), new.step_results()],
        )
        .holders();
        let fill = fill::between(old.loaded, new.loaded).ok().flatten().unwrap_or_default();
        let tried = fill.tables.iter().filter(|it| it.is_converted || it.is_checked);
        Ok((holders, BTreeSet::from_iter(tried.map(|it| it.source)).into_iter().collect()))
    }

    fn check_stored(
        &self,
        [old, new]: [&[u8]; 2],
        stored: &[StoredMessage],
    ) -> Result<Vec<Loss>, String> {
        let (old, new) = (self.load(old)?, self.load(new)?);
        let fill = fill::between(old.loaded, new.loaded).ok().flatten().unwrap_or_default();
        let convert = converter(old.loaded, &new);
        for row in stored.iter().filter(|it| it.role() == StoredAs::Row) {
            for table in fill.tables_from(row.id).filter(|it| it.is_converted || it.is_checked) {
                table.try_row(&convert, &row.bytes).map_err(|failure| {
                    let why = match failure {
                        Failure::Bug(why) | Failure::Refused(Refusal { message: why, .. }) => why,
                        Failure::Fault(fault) => fault.to_string(),
                    };
                    let name = new.loaded.table(table.target).info.name;
                    format!("in tenant {:?}, {}", row.tenant, table.failure(name, &row.key, &why))
                })?;
            }
        }
        let changes = StoredChanges::between(
            [old.loaded, new.loaded],
            [old.step_results(), new.step_results()],
        );
        Ok(stored.iter().flat_map(|it| changes.losses(it)).collect())
    }

    fn has_workflows(&self, code: &[u8]) -> Result<bool, String> {
        Ok(self.load(code)?.program.has_workflows())
    }

    fn service_of(&self, code: &[u8]) -> Result<Arc<dyn Service>, String> {
        Ok(self.load(code)?)
    }

    fn stored_service(
        &self,
        space: &dyn Keyspace,
        id: ModuleId,
    ) -> Result<Arc<dyn Service>, Fault> {
        Ok(self.stored(space, id)?)
    }

    fn fill(&self, space: &dyn Keyspace, code: &[u8]) -> Result<Option<Fill>, Failure> {
        let refused =
            |why: String| Failure::Refused(Refusal::platform(Code::FailedPrecondition, why));
        let running = self.serving(space)?;
        let next = self.load(code).map_err(refused)?;
        let fill = fill::between(running.loaded, next.loaded);
        let fill =
            fill.map_err(|why| refused(format!("cannot activate version {}: {why}", next.id)))?;
        let has_defaults = format::active(space)? >= Format::V7;
        let fill =
            fill.map(|it| if has_defaults { fill::with_defaults(it, next.loaded) } else { it });
        Ok(fill.map(|fill| Fill { module: next.id.0.to_vec(), ..fill }))
    }

    fn fill_back(&self, space: &dyn Keyspace, base: ModuleId) -> Result<Fill, Failure> {
        let version = self.stored(space, base)?;
        version.check_is_runnable().map_err(|refusal| {
            Failure::Refused(Refusal { code: Code::FailedPrecondition, ..refusal })
        })?;
        let fill = way_back::fill(version.loaded, self.serving(space)?.loaded);
        let fill = fill
            .map_err(|table| Failure::Bug(format!("the former rows of table {table} are lost")))?;
        if fill.tables.iter().any(fill::is_of_format_7) {
            let feature = "the rollback of a change of `optional` or of an enum";
            format::active(space)?.require(Format::V7, feature).map_err(|why| {
                Failure::Refused(Refusal::platform(Code::FailedPrecondition, why))
            })?;
        }
        Ok(Fill { module: base.0.to_vec(), ..fill })
    }

    fn needs_format_7(&self, space: &dyn Keyspace, id: ModuleId) -> Result<bool, Fault> {
        Ok(fill::needs_format_7(self.serving(space)?.loaded, self.stored(space, id)?.loaded))
    }

    fn converter(&self, space: &dyn Keyspace, id: ModuleId) -> Result<RowConverter, Fault> {
        Ok(converter(self.serving(space)?.loaded, &*self.stored(space, id)?))
    }

    fn confirm(&self, space: &dyn Keyspace, time: Time) -> Result<(), Fault> {
        let (serving, mut state) = (self.serving(space)?, self.state_mut());
        if time > state.latest.0 {
            state.latest.1 = serving.loaded;
        }
        Ok(())
    }

    fn active(&self, space: &dyn Keyspace) -> Result<Arc<dyn Service>, Fault> {
        let Some((id, at)) = Serving::read(space)?.map(|serving| serving.module()) else {
            return Ok(Arc::clone(&self.first) as _);
        };
        let version = self.stored(space, id)?;
        self.note_activation(&version, at);
        Ok(version)
    }

    fn publish(&self, code: &[u8], activated_at: Time) -> Result<(), String> {
        let version = self.load(code)?;
        self.note_activation(&version, activated_at);
        let (published, mut state) = (Arc::new(publication(&version)), self.state_mut());
        (state.api, state.published) = (state.api.with(version.loaded, version.loaded), published);
        if activated_at < std::mem::replace(&mut state.published_at, activated_at) {
            state.latest.1 = version.loaded;
        }
        Ok(())
    }

    fn run_once(&self, function: Script<'_>, tx: &mut Tx<'_>) -> Outcome<()> {
        let version = self.version_of(tx)?;
        version.check_is_runnable()?;
        one_off::run(&version.program, function, tx)
    }

    fn published(&self) -> Arc<Published> {
        Arc::clone(&self.state().published)
    }

    fn latest_schema(&self) -> &'static Schema {
        &self.state().latest.1.info
    }
}

impl Service for PushedService {
    fn schema(&self) -> &'static Schema {
        &self.state().api.schema
    }

    fn pushed(&self) -> Option<&dyn Pushed> {
        Some(self)
    }

    fn versions(&self) -> RangeInclusive<u32> {
        FIRST_VERSION..=*self.state().api.published.versions.end()
    }

    fn personal_fields(&self) -> Option<&'static PersonalFields> {
        self.state().latest.1.personal
    }

    fn followed_events(&self) -> &'static [(&'static str, &'static str)] {
        &self.state().api.published.followed
    }

    fn query_of_runs(&self, id: MethodId) -> Option<MethodId> {
        let (schema, method) = self.state().api.method(id.0.into());
        self.schema().method(schema.info.methods[method.query_of_runs?].name)
    }

    fn execute(&self, id: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let (version, own) = self.code_of(id, tx, false)?;
        version.execute(own, tx, request)
    }

    fn query(&self, id: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let (version, own) = self.code_of(id, reader, true)?;
        version.query(own, reader, request)
    }

    fn run_loaded_step(&self, step: LoadedStep<'_>) -> Outcome<Vec<u8>> {
        let published = self.published();
        let version = match step.module.filter(|id| published.id != Some(*id)) {
            Some(id) => self.find(id).map(|it| it as Arc<dyn Service>),
            None => Some(Arc::clone(&published.service)),
        };
        let name = self.schema().info(step.method).name;
        let Some((method, version)) = version.and_then(|it| Some((it.schema().method(name)?, it)))
        else {
            let message = "the version of the service is changing; the request had no effect";
            return Err(Refusal::platform(Code::Unavailable, message));
        };
        version.run_loaded_step(LoadedStep { method, ..step })
    }

    fn apply(&self, event: EventId, bytes: &[u8], rows: &mut Rows<'_>) -> Result<(), String> {
        self.version_of(rows).map_err(|refusal| refusal.message)?.apply(event, bytes, rows)
    }

    fn table_script(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<Box<dyn TableScript>>, Fault> {
        self.version_for(space, tenant)?.table_script(space, tenant)
    }

    fn redact_request<'r>(&self, id: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
        redact(&self.latest_method(id).request, request)
    }

    fn redact_response<'r>(&self, id: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
        redact(&self.latest_method(id).response, response)
    }

    fn specs(&self) -> Vec<Spec> {
        self.first.specs()
    }

    fn refusal_to_json(&self, kind: &str, detail: &[u8]) -> Option<Vec<u8>> {
        self.state().api.schema_of_refusal(kind)?.refusal_to_json(kind, detail)
    }

    forward_to_method!();
}
