//! Generates the Python package: the single-file client as the module `_calls`, and around it
//! pages, watches, events and the client for asyncio.

use std::fmt::Write;

use onebox_service::Schema;
use onebox_service::service::MethodInfo;
use onebox_spec::Catalogue;

use super::{
    arguments, attribute, class_name, class_text, docstring, enum_text, method_row, module, safe,
    type_of, values,
};
use crate::describe::{Paging, Types, events, method_comment, name_helpers, snake};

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
pub(crate) fn files(schema: &'static Schema, name: &str, version: &str) -> Vec<(String, String)> {
    let catalogue = &Catalogue::new(schema);
    let import = safe(&name.replace(['-', '.'], "_"));
    let class = schema.service.rsplit('.').next().unwrap_or(schema.name);
    let named = |template: &str| {
        template
            .replace("SERVICE_NAME", schema.service)
            .replace("SERVICE_CLASS", class)
            .replace("MODULE_NAME", &import)
    };
    let types = Types::of(catalogue);
    let methods = Vec::from_iter(
        schema.methods.iter().filter(|method| super::is_for_clients(catalogue, method)),
    );
    let rows = methods.iter().map(|method| {
        format!("    {:?}: _requests.Method{},\n", method.name, method_row(catalogue, method))
    });
    let mut root = named(include_str!("init.py.in"))
        .replace("MESSAGE_IMPORTS", &String::from_iter(types.names().into_iter().map(import_line)))
        .replace("METHOD_TABLE", &String::from_iter(rows));
    let template = name_helpers(&named(include_str!("classes.py.in")), &HELPERS, schema, snake);
    root.extend(FLAVOURS.iter().map(|flavour| classes(catalogue, &methods, flavour, &template)));
    let generated = [
        ("__init__.py", root),
        ("_calls.py", format!("{}\n\n_Client = {class}Client\n", module(schema, &import))),
        ("events.py", events_module(catalogue, &types, &named(include_str!("events.py.in")))),
    ];
    let manifest = named(include_str!("pyproject.toml.in"))
        .replace("PACKAGE_NAME", name)
        .replace("PACKAGE_VERSION", version);
    let modules = generated.into_iter().chain(SHARED.map(|(file, text)| (file, text.to_owned())));
    let modules = modules.map(|(file, text)| (format!("src/{import}/{file}"), text));
    [("pyproject.toml".to_owned(), manifest)].into_iter().chain(modules).collect()
}

fn import_line(name: &str) -> String {
    format!("from ._calls import {0} as {0}\n", name.replace('.', ""))
}

/// Events have a module of their own, because one of them can have a name like `Refused`.
fn events_module(catalogue: &Catalogue, of_calls: &Types, template: &str) -> String {
    let (types, known) = (Types::of_events(catalogue), of_calls.names());
    let mut text: String = types.names().intersection(&known).copied().map(import_line).collect();
    let enums = types.enums.iter().filter(|(name, _)| !known.contains(name.as_str()));
    text.extend(enums.map(|(name, enumeration)| enum_text(name, enumeration)));
    let messages = types.received.iter().filter(|(name, _)| !known.contains(name.as_str()));
    text.extend(messages.map(|(_, message)| class_text(catalogue, message)));
    let rows = events(catalogue)
        .map(|event| format!("    {:?}: {},\n", event.full_name(), class_name(catalogue, &event)));
    template
        .replace("EVENT_TABLE", &String::from_iter(rows))
        .replace("MESSAGE_CLASSES", text.trim_start())
}

fn classes(
    catalogue: &Catalogue,
    methods: &[&MethodInfo],
    flavour: &Flavour,
    template: &str,
) -> String {
    let [mut calls, mut pages, mut items, mut watches] = [const { String::new() }; 4];
    for method in methods {
        let request = catalogue.message(method.request);
        let response = class_name(catalogue, &catalogue.message(method.response));
        let (row, values) = (format!("_METHODS[{:?}]", method.name), values(&request));
        let generator = |result: &str, body: &[&str]| {
            let result = format!("_{}Results[{result}]", flavour.prefix);
            function(catalogue, method, "def", "", &result, body)
        };
        // The other client inherits its calls.
        if flavour.is_async {
            let call =
                format!("_response: {response} = await self._call({row}, {values}, key, timeout)");
            let options =
                "        key: str | None = None,\n        timeout: float | None = None,\n";
            let body = [call.as_str(), "return _response"];
            calls += &function(catalogue, method, "async def", options, &response, &body);
        }
        if method.read_only {
            let query = format!(
                "_query = _watch.QueryWatch(self._client._settings, self._options, {row}, {values})"
            );
            watches += &generator(&response, &[&query, "return self._client._follow(_query)"]);
        }
        if let Some(paging) = Paging::of(catalogue, method) {
            let size = PAGE_SIZE.min(paging.size_max);
            let pager = format!("_pager = _requests.Pager({row}, {values}, {size})");
            let read = format!("self._client._pages({row}, _pager, self._timeout)");
            pages += &generator(&response, &[&pager, &format!("return {read}")]);
            let each = if flavour.is_async { "async for" } else { "for" };
            let (field, list) = (attribute(&paging.items), type_of(catalogue, &paging.items));
            let flatten = format!("return (item {each} page in {read} for item in page.{field})");
            items += &generator(&list["list[".len()..list.len() - 1], &[&pager, &flatten]);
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
    catalogue: &Catalogue,
    method: &MethodInfo,
    keyword: &str,
    options: &str,
    result: &str,
    body: &[&str],
) -> String {
    let arguments = arguments(catalogue, &catalogue.message(method.request)) + options;
    let star = if arguments.is_empty() { "" } else { "        *,\n" };
    let about = docstring(&method_comment(catalogue, method), "        ", method.name);
    let mut text = format!(
        "\n    {keyword} {}(\n        self,\n{star}{arguments}    ) -> {result}:\n        \"\"\"{about}\"\"\"\n",
        safe(&snake(method.name))
    );
    for line in body {
        let _ = writeln!(text, "        {line}");
    }
    text
}
