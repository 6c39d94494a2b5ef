//! Selects the runtime of functions for nodes and for specs.

#![allow(missing_docs, reason = "some items are public only for onebox-verbs")]

use std::sync::Arc;

use onebox_node::Settings;
use onebox_service::Service;
use onebox_service::with_function::WithFunction;

/// The thread that compiles a stored module.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Compilation {
    /// A background thread of the node, because a leader must not stop for a compilation.
    Background,
    /// The first query that needs the module. A second site has no leader and no such thread.
    FirstQuery,
}

/// Configures the runtime of a process that serves clients.
#[cfg(feature = "functions")]
pub fn configure(settings: &Settings, compilation: Compilation) {
    let log: fn(&str) = |trace| tracing::info!(trace_of = "function", "{trace}");
    onebox_wasm::configure_process(onebox_wasm::Options {
        interprets: settings.interpret_functions,
        tracer: settings.interpret_functions.then_some(log),
        compiles_in_background: compilation == Compilation::Background,
    });
}

#[cfg(not(feature = "functions"))]
pub fn configure(_: &Settings, _: Compilation) {}

/// Returns the service as it is after a push of the module. With a tracer, the module runs in the
/// interpreter.
#[cfg(feature = "functions")]
pub fn with_module(
    service: Arc<dyn Service>,
    code: &[u8],
    tracer: Option<fn(&str)>,
) -> Result<WithFunction, String> {
    use onebox_service::function::Runtime;
    use onebox_wasm::{Options, Wasm};

    let options = Options { interprets: tracer.is_some(), tracer, compiles_in_background: false };
    WithFunction::new(service, Wasm::new(options).compile(code)?)
}

#[cfg(not(feature = "functions"))]
pub fn with_module(
    _: Arc<dyn Service>,
    _: &[u8],
    _: Option<fn(&str)>,
) -> Result<WithFunction, String> {
    Err(onebox_service::function::NO_RUNTIME.to_owned())
}
