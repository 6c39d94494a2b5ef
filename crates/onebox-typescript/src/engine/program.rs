//! The compiled script of a bundle, and its idle engines.
//!
//! Invariant: an idle engine is in the state after the top level of the script. There are at most
//! as many engines as threads that have run requests at the same time.

use std::rc::Rc;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use onebox_javascript::{Mapping, SourceMap};
use onebox_quickjs::{Bytecode, Idle, Limits, Machine, Stopped};
use onebox_service::workflow::untyped::Lookups;
use serde_json::json;

use super::host::Scope;
use super::operation::{self, Entry, Operation};
use super::rules;
use super::session::Session;
use super::stack::{self, SCRIPT_FILE};
use crate::limits::{IMAGE_BYTES_MAX, KEPT_HEAP_BYTES_MAX, START};
use crate::schema::LoadedSchema;
use crate::schema::table::{Accessor, Table};

pub(crate) struct Program {
    pub(crate) schema: &'static LoadedSchema,
    pub(crate) script: String,
    pub(crate) source_map: String,
    compiled: OnceLock<Result<Compiled, InvalidScript>>,
    idle: Mutex<Vec<Idle>>,
    /// The results of `Intl` for the top level of the script.
    pub(super) lookups: Mutex<Lookups>,
}

struct Compiled {
    bytecode: Bytecode,
    /// The shapes that each engine keeps, as positions among the properties of the schema.
    literals: Vec<Vec<usize>>,
}

/// The error of QuickJS, with its line.
struct InvalidScript(String);

/// The parts of the runtime. Each request copies the heap, so an engine has only the first parts.
const RUNTIME: [&str; 5] = [
    include_str!("runtime/service.js"),
    include_str!("runtime/tables.js"),
    include_str!("runtime/environment.js"),
    concat!(
        include_str!("runtime/flow.js"),
        include_str!("runtime/flow_promises.js"),
        include_str!("runtime/flow_races.js"),
        include_str!("runtime/flow_finally.js"),
        include_str!("runtime/outer_variables.js")
    ),
    include_str!("runtime/testing.js"),
];

/// The globals and the conversions, which each engine has.
const BUILT_INS: &str = concat!(
    include_str!("runtime/globals.js"),
    include_str!("runtime/dates.js"),
    include_str!("runtime/values.js"),
    include_str!("runtime/like_node.js"),
    include_str!("runtime/catches.js")
);

impl Program {
    pub(crate) fn new(
        schema: &'static LoadedSchema,
        script: String,
        source_map: String,
    ) -> Arc<Program> {
        Arc::new(Program {
            schema,
            script,
            source_map,
            compiled: OnceLock::new(),
            idle: Mutex::default(),
            lookups: Mutex::default(),
        })
    }

    /// Begins a request.
    pub(crate) fn session(self: &Arc<Self>, limits: Limits) -> Result<Rc<Session>, String> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let idle = idle.map_or_else(|| self.new_engine(), Ok)?;
        Ok(Session::new(self, idle.wake(limits), true))
    }

    /// Starts an engine that also has the specs and the workload. Also returns the missing code.
    pub(crate) fn test_session(self: &Arc<Self>) -> Result<(Rc<Session>, Vec<String>), String> {
        self.start(RUNTIME.len())
    }

    pub(super) fn take_back(&self, machine: Machine) {
        if machine.grown_bytes() <= KEPT_HEAP_BYTES_MAX {
            let idle = machine.reset();
            self.idle.lock().unwrap_or_else(PoisonError::into_inner).push(idle);
        }
    }

    pub(crate) fn new_engine(self: &Arc<Self>) -> Result<Idle, String> {
        let idle = self.start_for_requests()?.0.into_machine().reset();
        match idle.image_bytes() {
            ..=IMAGE_BYTES_MAX => Ok(idle),
            bytes => Err(format!(
                "the top level of the script keeps {bytes} bytes, and the limit is \
                 {IMAGE_BYTES_MAX}; store large data in a table"
            )),
        }
    }

    /// Returns the functions that the schema needs and the script lacks, such as `apply(ItemAdded)`.
    pub(crate) fn missing_code(self: &Arc<Self>) -> Result<Vec<String>, String> {
        Ok(self.start_for_requests()?.1)
    }

    /// Returns the other functions that the schema needs.
    pub(crate) fn implemented_code(self: &Arc<Self>) -> Result<Vec<String>, String> {
        let missing = self.missing_code()?;
        let needed = Program::new(self.schema, String::new(), String::new()).missing_code()?;
        Ok(needed.into_iter().filter(|it| !missing.contains(it)).collect())
    }

    pub(crate) fn has_workflows(&self) -> bool {
        self.schema.methods.iter().any(|method| method.role() == "workflow")
    }

    fn start_for_requests(self: &Arc<Self>) -> Result<(Rc<Session>, Vec<String>), String> {
        self.start(3 + usize::from(self.has_workflows()))
    }

    fn start(self: &Arc<Self>, parts: usize) -> Result<(Rc<Session>, Vec<String>), String> {
        self.schema.ancestry.check_is_runnable().map_err(|refusal| refusal.message)?;
        let script = self.compiled.get_or_init(|| self.compile());
        let script = script.as_ref().map_err(|InvalidScript(why)| why.clone())?;
        let machine = Machine::new(operation::names(&self.schema.shapes.properties), START);
        let session = Session::new(self, machine, false);
        let has_rules = !rules::described(self.schema).is_empty();
        let runtime = runtime(parts, [has_rules, self.schema.has_handles()]);
        let missing = self.run_top_level(&session, runtime, script);
        let missing = missing.map_err(|stopped| session.describe(stopped))?;
        Ok((session, missing))
    }

    /// QuickJS reads the script first, because it rejects code that is too deep for another parser.
    /// The calls for `catch` never keep a stored script from loading.
    fn compile(&self) -> Result<Compiled, InvalidScript> {
        let compile = |script: &str| {
            let compiler = Machine::new([].into_iter(), START);
            compiler.compile(SCRIPT_FILE, script).map_err(|stopped| {
                let stop = compiler.take_stop(stopped);
                InvalidScript(stack::describe(&stop, compiler.limits(), &self.source_map))
            })
        };
        let plain = compile(&self.script)?;
        let map = decode_source_map(&self.source_map);
        let loaded = onebox_javascript::load(&self.script, &map, &self.schema.shapes.properties);
        let watched = loaded.script.and_then(|script| compile(&script).ok());
        Ok(Compiled { bytecode: watched.unwrap_or(plain), literals: loaded.literals })
    }

    fn run_top_level(
        &self,
        session: &Rc<Session>,
        runtime: &Bytecode,
        script: &Compiled,
    ) -> Result<Vec<String>, Stopped> {
        let machine = session.machine();
        let run = |code| {
            machine.run(code, &mut |number, arguments| {
                session.operate(&mut Scope::TopLevel, number, arguments)
            })
        };
        machine.set_root(run(runtime)?);
        let host = machine.object()?;
        for operation in Operation::ALL {
            host.set(
                operation::of_operation(*operation),
                machine.host_function(*operation as u8)?,
            )?;
        }
        machine.set_root(
            session.helper(Entry::Start, [&host, &machine.string(&description(self.schema))?])?,
        );
        for names in &script.literals {
            machine.keep_shapes(names.iter().map(|it| operation::of_property(*it)))?;
        }
        self.schema.tables.iter().try_for_each(|it| session.add_template(&it.layout.row))?;
        session.is_starting.set(true);
        run(&script.bytecode)?;
        session.run_jobs(&mut Scope::TopLevel)?;
        session.is_starting.set(false);
        session.helper(Entry::Finish, [])?.items()?.map(|item| session.text(&item?)).collect()
    }
}

/// Returns an empty map for an invalid text, because a bundle from another tool can lack its map.
pub(crate) fn decode_source_map(json: &str) -> SourceMap {
    let Ok(map) = oxc_sourcemap::SourceMap::from_json_string(json) else {
        return SourceMap::default();
    };
    let files = map.get_sources().map(|file| file.unwrap_or_default().to_owned()).collect();
    let mappings = map.get_tokens().map(|token| Mapping {
        generated: (token.get_dst_line(), token.get_dst_col()),
        file: token.get_source_id(),
        original: (token.get_src_line(), token.get_src_col()),
    });
    SourceMap { files, mappings: mappings.collect() }
}

fn runtime(parts: usize, [has_rules, has_handles]: [bool; 2]) -> &'static Bytecode {
    static COMPILED: [[OnceLock<Bytecode>; 4]; RUNTIME.len()] =
        [const { [const { OnceLock::new() }; _] }; _];
    let options = usize::from(has_rules) + 2 * usize::from(has_handles);
    COMPILED[parts - 1][options].get_or_init(|| {
        let rules = if has_rules { include_str!("runtime/rules.js") } else { "" };
        let handles = if has_handles { include_str!("runtime/handles.js") } else { "" };
        super::globals::compile();
        let source = format!(
            "({{ Start(host, description) {{ {} {rules} {BUILT_INS} {handles} return root; }} }})",
            RUNTIME[..parts].concat()
        );
        Machine::new([].into_iter(), START)
            .compile(c"onebox", &source)
            .expect("the runtime is valid")
    })
}

/// Returns the JSON of the type `Description` in `runtime/host.d.ts`.
fn description(schema: &LoadedSchema) -> String {
    let accessor =
        |it: &Accessor| json!([it.name, format!("{:?}", it.kind), it.index, it.arguments]);
    let table = |it: &Table| json!([it.name, Vec::from_iter(it.accessors.iter().map(accessor))]);
    json!({
        "methods": Vec::from_iter(schema.methods.iter().map(|it| json!([it.request_name, it.name, it.role()]))),
        "prepared": Vec::from_iter(schema.methods.iter().filter(|it| it.prepared.is_some()).map(|it| json!([it.request_name, it.name, "prepare"]))),
        "events": Vec::from_iter(schema.events.iter().map(|it| json!([it.name, it.shape.name, "apply"]))),
        "rules": rules::described(schema),
        "tables": Vec::from_iter(schema.tables.iter().map(table)),
    })
    .to_string()
}
