//! `function`: creates, pushes, lists and rolls back WebAssembly functions.

mod batch;
mod init;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{
    ChangeModule, Empty, ListModules, Module, ModuleChange, ModuleChangeAction as Change,
    ModuleList,
};
use onebox_service::Schema;
use onebox_service::function::registry::check_size;

use crate::admin_api::AdminApi;
use crate::context::Context;
use crate::target::TenantTarget;
use crate::terminal::{Form, ProgressBar, Step, print};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The wait for the compilation on all ready nodes.
const COMPILATION_TIME_MAX: Duration = Duration::from_secs(60);

/// Creates, pushes, rolls back and runs WebAssembly functions
#[derive(clap::Args)]
#[command(arg_required_else_help = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    Init(init::Args),
    /// Stores a module, waits until the nodes have compiled it, and activates it
    Push {
        /// The module, for example pricing.wasm
        file: PathBuf,
        #[command(flatten)]
        target: TenantTarget,
    },
    /// Lists the stored modules, and the methods that they serve
    List {
        #[command(flatten)]
        form: Form,
        #[command(flatten)]
        target: TenantTarget,
    },
    /// Returns the methods of a module to their previous implementation
    Rollback {
        /// Id or name of an active module [default: the last activated]
        module: Option<String>,
        #[command(flatten)]
        target: TenantTarget,
    },
    /// Activates a stored module again
    Activate {
        /// Id or name of the module
        module: String,
        #[command(flatten)]
        target: TenantTarget,
    },
    Run(batch::Args),
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let cluster = |target: &TenantTarget| match target.tenant {
        Some(_) => Err("a function serves all tenants; remove --tenant".to_owned()),
        None => Ok(Cluster { schema: context.schema(), api: AdminApi::new(context, target)? }),
    };
    match &arguments.action {
        Action::Init(arguments) => init::run(context.schema(), arguments),
        Action::Push { file, target } => cluster(target)?.push(file),
        Action::List { form, target } => {
            let list = AdminApi::new(context, target)?.call(ListModules, &Empty {})?;
            form.print(&list, || describe(&list))
        }
        Action::Rollback { module, target } => cluster(target)?.roll_back(module.as_deref()),
        Action::Activate { module, target } => cluster(target)?.activate_again(module),
        Action::Run(arguments) => batch::run(context, arguments),
    }
    .map(|()| ExitCode::SUCCESS)
}

/// Reads the file of a module.
pub(crate) fn read_module(file: &Path) -> Result<Vec<u8>, String> {
    let name = file.display();
    let code = std::fs::read(file).map_err(|error| format!("cannot read {name}: {error}"))?;
    check_size(&code).map_err(|reason| format!("cannot use {name}: {reason}"))?;
    Ok(code)
}

struct Cluster {
    schema: &'static Schema,
    api: AdminApi,
}

impl Cluster {
    fn push(&self, file: &Path) -> Result<(), String> {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let code = STANDARD.encode(read_module(file)?);
        let store = ModuleChange {
            action: Change::Store,
            name: name.to_string(),
            code,
            ..Default::default()
        };
        let stored = self.api.call(ChangeModule, &store)?;
        print(&format!("stored {name} as module {}\n", stored.module))?;
        self.activate(&stored.module)
    }

    fn activate_again(&self, wanted: &str) -> Result<(), String> {
        let list = self.list()?;
        let ids = list.modules.iter().filter(|module| is_called(module, wanted));
        match Vec::from_iter(ids.map(|module| &module.id[..]))[..] {
            [] => Err(format!("no stored module has the id or name {wanted}; see `function list`")),
            [id] => self.activate(id),
            ref ids => {
                Err(format!("several modules are called {wanted}; use one of {}", ids.join(", ")))
            }
        }
    }

    fn activate(&self, id: &str) -> Result<(), String> {
        let list = self.await_compilation(id);
        let list = list.map_err(|why| format!("{why}; module {id} was not activated"))?;
        self.change(Change::Activate, id, &list)
    }

    fn roll_back(&self, wanted: Option<&str>) -> Result<(), String> {
        let list = self.list()?;
        let mut active = list.modules.iter().filter(|module| module.activated_at.is_some());
        match (active.rfind(|module| wanted.is_none_or(|it| is_called(module, it))), wanted) {
            (Some(module), _) => self.change(Change::Deactivate, &module.id, &list),
            (None, Some(wanted)) => Err(format!("no active module has the id or name {wanted}")),
            (None, None) => Err("no module is active".to_owned()),
        }
    }

    /// Returns the last list of modules. A node that is not ready compiles the module later.
    fn await_compilation(&self, id: &str) -> Result<ModuleList, String> {
        let (began, mut bar) = (Instant::now(), ProgressBar::begin());
        loop {
            let list = self.list()?;
            let module = find(&list, id).ok_or("another push has replaced the stored module")?;
            let nodes = || module.nodes.iter().filter(|node| node.state.is_some());
            let Some(node) = nodes().find(|node| node.state.as_deref() != Some("compiled")) else {
                drop(bar);
                let (count, all) = (nodes().count(), module.nodes.len());
                return print(&format!("compiled on {count} of {all} nodes\n"))
                    .map(|()| list.clone());
            };
            let (address, state) = (&node.address, node.state.as_deref().unwrap_or_default());
            if state != "compiling" {
                return Err(format!("the node {address} cannot run the module: {state}"));
            } else if began.elapsed() > COMPILATION_TIME_MAX {
                return Err(format!("the node {address} has not compiled the module in time"));
            }
            bar.show(|| Step::without_total(format!("waiting for the node {address}")));
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Sends a command, and prints the new implementation of each method of the module.
    fn change(&self, action: Change, id: &str, seen: &ModuleList) -> Result<(), String> {
        let (verb, done) = match action == Change::Activate {
            true => ("activate", "activated"),
            false => ("rollback", "deactivated"),
        };
        let revisions = seen.revisions.clone();
        let change = ModuleChange { action, module: id.into(), revisions, ..Default::default() };
        self.api.call(ChangeModule, &change).map_err(|error| {
            format!("{error}. If only some partitions have switched, run `function {verb} {id}`")
        })?;
        let mut out = format!("{done} module {id}\n");
        let list = self.list().unwrap_or_default();
        let has_builtin = |name: &str| {
            let method = self.schema.methods.iter().find(|method| name == method.name);
            method.and_then(|method| method.function).is_some_and(|it| it.has_builtin)
        };
        for method in find(&list, id).into_iter().flat_map(|module| module.methods.iter()) {
            let _ = match list.modules.iter().rfind(|module| module.serves.contains(method)) {
                Some(it) => writeln!(out, "  {method} runs {}", title(it)),
                None if has_builtin(method) => {
                    writeln!(out, "  {method} runs its code in Rust")
                }
                None => writeln!(out, "  {method} returns UNIMPLEMENTED"),
            };
        }
        print(&out)
    }

    fn list(&self) -> Result<ModuleList, String> {
        self.api.call(ListModules, &Empty {})
    }
}

fn is_called(module: &Module, id_or_name: &str) -> bool {
    module.id == id_or_name || module.name == id_or_name
}

fn find<'l>(list: &'l ModuleList, id: &str) -> Option<&'l Module> {
    list.modules.iter().find(|module| module.id == id)
}

fn title(module: &Module) -> String {
    format!("{} ({})", module.id, module.name)
}

/// Describes all modules, the last activated one first.
fn describe(list: &ModuleList) -> String {
    let mut out = String::new();
    for module in list.modules.iter().rev() {
        let role = match (module.serves.join(", "), module.activated_at.as_deref()) {
            (_, None) => format!("is not active; exports {}", module.methods.join(", ")),
            (none, Some(_)) if none.is_empty() => {
                format!("is superseded; a rollback can return {} to it", module.methods.join(", "))
            }
            (methods, Some(since)) => format!("serves {methods}; activated at {since}"),
        };
        let by = Some(&module.caller).filter(|caller| !caller.is_empty());
        let by = by.map(|caller| format!("; pushed by {caller}")).unwrap_or_default();
        let _ = writeln!(out, "{} {role}{by}", title(module));
        let (active, all) = (module.active_partitions, list.partitions);
        if active != 0 && active != all {
            let _ = writeln!(out, "  active in only {active} of {all} partitions");
        }
        for node in module.nodes.iter().filter(|node| node.state.as_deref() != Some("compiled")) {
            let state = node.state.as_deref().unwrap_or("is not ready");
            let _ = writeln!(out, "  node {}: {state}", node.address);
        }
    }
    if out.is_empty() {
        "no module is stored; see docs/build/functions.md\n".to_owned()
    } else {
        out
    }
}
