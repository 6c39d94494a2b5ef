//! Generates the Python package: the single-file client as the module `_calls`, and around it
//! pages, watches, events and the client for asyncio.

use std::fmt::Write;

use onebox_service::Schema;
use onebox_spec::Catalogue;

use super::names::{PYTHON, aliases, attribute, safe};
use super::{
    arguments, class_row, class_text, docstring, enum_text, method_row, module, value_type, values,
};
use crate::clients::model::{Api, Method};
use crate::clients::names::{name_helpers, name_service, service_class};

/// The modules that are the same for all services.
const SHARED: [(&str, &str); 6] = [
    ("_asynchronous.py", include_str!("_asynchronous.py")),
    ("_blocking.py", include_str!("_blocking.py")),
    ("_event_stream.py", include_str!("_event_stream.py")),
    ("_requests.py", include_str!("_requests.py")),
    ("_watch.py", include_str!("_watch.py")),
    // Type checkers read an installed package only with this file (PEP 561).
    ("py.typed", ""),
];
const HELPERS: [&str; 4] = ["pages", "items", "watch", "watch_events"];
/// The page size of an iterator, unless its caller sets one.
const PAGE_SIZE: u32 = 100;

/// The differences between the two clients.
struct Flavour {
    prefix: &'static str,
    base: &'static str,
    about: &'static str,
    is_async: bool,
}

const FLAVOURS: [Flavour; 2] = [
    Flavour {
        prefix: "",
        base: "_blocking.Client",
        about: "Threads and forked processes can share a client.",
        is_async: false,
    },
    Flavour {
        prefix: "Async",
        base: "_asynchronous.Client",
        about: "Use a client in one event loop, with `async with`.",
        is_async: true,
    },
];

/// Returns the paths and contents of the files. The first one is the manifest.
pub fn files(schema: &'static Schema, name: &str, version: &str) -> Vec<(String, String)> {
    let api = &Api::of(&Catalogue::new(schema), &PYTHON);
    let import = safe(&name.replace(['-', '.'], "_"));
    let class = service_class(schema);
    let named = |template: &str| name_service(template, schema, &import);
    let rows = api.client_methods().map(|method| {
        format!("    {:?}: _requests.Method{},\n", method.info.name, method_row(api, method))
    });
    let imports = api.types.names().into_iter().map(|it| import_line(api, it));
    let mut root = named(include_str!("init.py.in"))
        .replace("MESSAGE_IMPORTS", &(String::from_iter(imports) + aliases(api).as_str()))
        .replace("METHOD_TABLE", &String::from_iter(rows));
    let template =
        name_helpers(&named(include_str!("classes.py.in")), &HELPERS, schema, PYTHON.function);
    root.extend(FLAVOURS.iter().map(|flavour| classes(api, flavour, &template)));
    let generated = [
        ("__init__.py", root),
        ("_calls.py", format!("{}\n\n_Client = {class}Client\n", module(api, &import))),
        ("events.py", events_module(api, &named(include_str!("events.py.in")))),
    ];
    let manifest = named(include_str!("pyproject.toml.in"))
        .replace("PACKAGE_NAME", name)
        .replace("PACKAGE_VERSION", version);
    let modules = generated.into_iter().chain(SHARED.map(|(file, text)| (file, text.to_owned())));
    let modules = modules.map(|(file, text)| (format!("src/{import}/{file}"), text));
    [("pyproject.toml".to_owned(), manifest)].into_iter().chain(modules).collect()
}

fn import_line(api: &Api, name: &str) -> String {
    format!("from ._calls import {0} as {0}\n", api.names.of_type(name))
}

/// Events have a module of their own, because one of them can have a name like `Refused`.
fn events_module(api: &Api, template: &str) -> String {
    let (types, known) = (&api.event_types, api.types.names());
    let mut text: String =
        types.names().intersection(&known).copied().map(|it| import_line(api, it)).collect();
    text += &aliases(api);
    let is_new = |name: &str| !known.contains(name);
    text.extend(types.enums.values().filter(|it| is_new(&it.name)).map(|it| enum_text(api, it)));
    text.extend(
        types.received.values().filter(|it| is_new(&it.name)).map(|it| class_text(api, it)),
    );
    let rows = api.events.iter().map(|it| class_row(api, it));
    template
        .replace("EVENT_TABLE", &String::from_iter(rows))
        .replace("MESSAGE_CLASSES", text.trim_start())
}

fn classes(api: &Api, flavour: &Flavour, template: &str) -> String {
    let [mut calls, mut pages, mut items, mut watches] = [const { String::new() }; 4];
    for method in api.client_methods() {
        let response = api.names.of_type(&method.response.name);
        let (row, values) = (format!("_METHODS[{:?}]", method.info.name), values(&method.request));
        let generator = |result: &str, body: &[&str]| {
            let result = format!("_{}Results[{result}]", flavour.prefix);
            function(api, method, "def", "", &result, body)
        };
        // The other client inherits its calls.
        if flavour.is_async {
            let call =
                format!("_response: {response} = await self._call({row}, {values}, key, timeout)");
            let options =
                "        key: str | None = None,\n        timeout: float | None = None,\n";
            let body = [call.as_str(), "return _response"];
            calls += &function(api, method, "async def", options, response, &body);
        }
        if method.info.read_only {
            let query = format!(
                "_query = _watch.QueryWatch(self._client._settings, self._options, {row}, {values})"
            );
            watches += &generator(response, &[&query, "return self._client._follow(_query)"]);
        }
        if let Some(paging) = &method.paging {
            let size = PAGE_SIZE.min(paging.size_max);
            let pager = format!("_pager = _requests.Pager({row}, {values}, {size})");
            let read = format!("self._client._pages({row}, _pager, self._timeout)");
            pages += &generator(response, &[&pager, &format!("return {read}")]);
            let each = if flavour.is_async { "async for" } else { "for" };
            let field = attribute(&paging.items);
            let flatten = format!("return (item {each} page in {read} for item in page.{field})");
            items += &generator(&value_type(api, &paging.items), &[&pager, &flatten]);
        }
    }
    template
        .replace("FLAVOUR_ABOUT", flavour.about)
        .replace("FLAVOUR", flavour.prefix)
        .replace("BASE_CLASS", flavour.base)
        .replace("CALL_FUNCTIONS", &calls)
        .replace("PAGE_FUNCTIONS", &pages)
        .replace("ITEM_FUNCTIONS", &items)
        .replace("WATCH_FUNCTIONS\n", &watches)
}

/// Returns a function whose arguments are the fields of the request, and then `options`.
fn function(
    api: &Api,
    method: &Method,
    keyword: &str,
    options: &str,
    result: &str,
    body: &[&str],
) -> String {
    let arguments = arguments(api, &method.request) + options;
    let star = if arguments.is_empty() { "" } else { "        *,\n" };
    let about = docstring(&method.about, "        ", method.info.name);
    let mut text = format!(
        "\n    {keyword} {}(\n        self,\n{star}{arguments}    ) -> {result}:\n        \"\"\"{about}\"\"\"\n",
        api.names.of_method(method.info.name)
    );
    for line in body {
        let _ = writeln!(text, "        {line}");
    }
    text
}
