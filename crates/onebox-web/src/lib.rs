//! What a service offers to the web besides its routes: the description of its API, a page to read
//! and try it, and typed clients. All of it comes from the schema and the specs. A service can add
//! pages of its own.

mod admin_formats;
pub mod clients;
pub mod console;
pub mod describe;
mod run_format;

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_api::web_file::WebFile;
use onebox_node::{EventFormat, Formats, MessageFormat, Page, PerSchema};
use onebox_service::{Schema, Service};
use onebox_spec::Catalogue;
use onebox_sql::struct_numbers::{has_struct, restore_integers};
use prost_reflect::{DynamicMessage, ReflectMessage, SerializeOptions};
use serde_json::json;

use crate::clients::{openapi, typescript};

const DOCS: &str = include_str!("docs.html");
const DOCS_MODULES: &[WebFile] = &[
    WebFile { path: "/docs/curl.js", content: include_bytes!("docs/curl.js") },
    WebFile { path: "/docs/elements.js", content: include_bytes!("docs/elements.js") },
    WebFile { path: "/docs/refusals.js", content: include_bytes!("docs/refusals.js") },
];

/// Like [`formats`]. The conversions of a pushed service follow its pushes.
pub fn formats_of(service: &Arc<dyn Service>) -> Formats {
    if service.pushed().is_none() {
        return formats(service.schema());
    }
    let (service, last) = (Arc::clone(service), Arc::new(PerSchema::default()));
    let current =
        move || last.get(service.pushed().expect("it is pushed").latest_schema(), formats);
    let [event, message, body, key, run] = [(); 5].map(|()| current.clone());
    Formats {
        event: Arc::new(move |id, bytes| (event().event)(id, bytes)),
        message: Arc::new(move |name, bytes| (message().message)(name, bytes)),
        body: Arc::new(move |name, bytes| (body().body)(name, bytes)),
        key: Arc::new(move |row, field, text| (key().key)(row, field, text)),
        run: Arc::new(move |state, entries| (run().run)(state, entries)),
    }
}

/// Returns the conversions of events, rows and requests to JSON.
pub fn formats(schema: &'static Schema) -> Formats {
    let catalogue = Arc::new(Catalogue::new(schema));
    let format = |masks_secrets: bool| -> MessageFormat {
        let catalogue = Arc::clone(&catalogue);
        let convert = move |name: &str, bytes: &[u8]| {
            let message = catalogue.find(name)?;
            let decoded = DynamicMessage::decode(message.clone(), bytes).ok()?;
            let options = SerializeOptions::new().skip_default_fields(false);
            let mut json =
                decoded.serialize_with_options(serde_json::value::Serializer, &options).ok()?;
            restore_integers(&message, &mut json);
            if masks_secrets {
                admin_formats::mask_secrets(&message, vec![&mut json]);
            }
            Some(json)
        };
        Arc::new(move |name, bytes| convert(name, bytes).unwrap_or_default())
    };
    let (message, body) = (format(false), format(true));
    let runs = run_format::RunFormat { catalogue: Arc::clone(&catalogue), body: Arc::clone(&body) };
    let key = Arc::new(move |row: &str, field: &str, text: &str| {
        let field = catalogue.message(row).get_field_by_name(field).ok_or("a field of the row")?;
        admin_formats::pack_key_field(&field.kind(), text)
    });
    Formats {
        event: event_format(schema),
        message,
        body,
        key,
        run: Arc::new(move |run, entries| runs.describe(run, entries)),
    }
}

/// Returns the format of the events that subscribers receive.
pub(crate) fn event_format(schema: &'static Schema) -> EventFormat {
    let catalogue = Catalogue::new(schema);
    Arc::new(move |event, bytes| {
        let message = catalogue.event(event)?;
        let name = message.full_name().to_owned();
        let decoded = DynamicMessage::decode(message, bytes).ok()?;
        // As in responses, fields with default values are present.
        let options = SerializeOptions::new().skip_default_fields(false);
        let mut json = serde_json::Serializer::new(Vec::new());
        if decoded.serialize_with_options(&mut json, &options).is_err() {
            // JSON has no form for some values, such as a time after the year 9999.
            return Some((name, json!({ "@protobuf": STANDARD.encode(bytes) }).to_string()));
        }
        let mut text = String::from_utf8(json.into_inner()).ok()?;
        // Other events keep the order of their fields, and need no second pass.
        if has_struct(&decoded)
            && let Ok(mut json) = text.parse::<serde_json::Value>()
        {
            restore_integers(&decoded.descriptor(), &mut json);
            text = json.to_string();
        }
        Some((name, text))
    })
}

/// Returns the pages that a node serves.
pub fn pages(service: &Arc<dyn Service>, files: &'static [WebFile]) -> Vec<Page> {
    let service = Arc::clone(service);
    let published = move || match service.pushed() {
        Some(pushed) => Arc::clone(&pushed.published().service),
        None => Arc::clone(&service),
    };
    let of_client = published.clone();
    let openapi = move || {
        serde_json::to_vec(&openapi::document(&*published()))
            .expect("strings and numbers are valid JSON")
    };
    let mut pages = vec![
        Page {
            path: "/web/client.mjs",
            media_type: media_type(".mjs"),
            content: Arc::new(move || typescript::script(of_client().schema()).into_bytes()),
        },
        Page { path: "/openapi.json", media_type: "application/json", content: Arc::new(openapi) },
    ];
    let html = |path, text: String| Page {
        path,
        media_type: media_type(".html"),
        content: Arc::new(move || text.clone().into_bytes()),
    };
    pages.extend(["/docs", "/docs/"].map(|path| html(path, DOCS.to_owned())));
    // The links of the console are relative, so that it works under any path of a proxy.
    let index = String::from_utf8_lossy(console::INDEX.content);
    pages.push(html("/console/", index.replace("=\"console/", "=\"")));
    let page = |path, file: &'static WebFile| Page {
        path,
        media_type: media_type(file.path),
        content: Arc::new(|| file.content.to_vec()),
    };
    let indexes = files.iter().filter_map(|file| Some(page(folder_of_index(file.path)?, file)));
    pages.extend(indexes.filter(|index| files.iter().all(|file| file.path != index.path)));
    pages.push(page(console::PATH, &console::INDEX));
    pages.extend(
        files.iter().chain(console::FILES).chain(DOCS_MODULES).map(|file| page(file.path, file)),
    );
    pages
}

/// Returns `/web/docs/` for `/web/docs/index.html`.
pub fn folder_of_index(path: &str) -> Option<&str> {
    path.strip_suffix("index.html").filter(|it| it.starts_with("/web/") && it.ends_with('/'))
}

/// Returns the media type of a file.
pub fn media_type(path: &str) -> &'static str {
    match &path.rsplit_once('.').map_or("", |(_, extension)| extension).to_lowercase()[..] {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "json" | "map" => "application/json",
        "txt" => "text/plain; charset=utf-8",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "gif" => "image/gif",
        "avif" => "image/avif",
        "mp4" => "video/mp4",
        "webm" => "video/webm",
        "mp3" => "audio/mpeg",
        "pdf" => "application/pdf",
        "xml" => "application/xml",
        "webmanifest" => "application/manifest+json",
        "ttf" => "font/ttf",
        "otf" => "font/otf",
        "woff" => "font/woff",
        "webp" => "image/webp",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        "wasm" => "application/wasm",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use onebox_service::timer::TimerSet;
    use onebox_service::{Event, Timestamp};
    use prost::Message;

    use super::*;

    static SCHEMA: Schema = Schema {
        name: "test",
        service: "test.Test",
        methods: &[],
        events: &[],
        refusals: &[],
        tables: &[],
        draft: 0,
        descriptors: &[],
    };

    #[test]
    fn an_event_without_a_json_form_is_delivered_as_protobuf() {
        let format = |seconds| {
            let event =
                TimerSet { at: Some(Timestamp { seconds, nanos: 0 }), ..TimerSet::default() };
            let bytes = event.encode_to_vec();
            let (_, text) = event_format(&SCHEMA)(TimerSet::ID, &bytes).unwrap();
            (serde_json::from_str::<serde_json::Value>(&text).unwrap(), bytes)
        };
        assert_eq!(format(60).0["at"], "1970-01-01T00:01:00Z");
        let (json, bytes) = format(1 << 40);
        assert_eq!(json, json!({ "@protobuf": STANDARD.encode(bytes) }));
    }
}
