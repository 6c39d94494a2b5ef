//! The files of the console. They are public, and contain no data.

#![allow(missing_docs, reason = "some items are public only for onebox-verbs")]

use onebox_api::web_file::WebFile;

pub(crate) const PATH: &str = "/console";
pub const INDEX: WebFile =
    WebFile { path: "index.html", content: include_bytes!("console/index.html") };

macro_rules! files {
    ($($name:literal)+ $(; $generated:expr)?) => {
        &[$(WebFile {
            path: concat!("/console/", $name),
            content: include_bytes!(concat!("console/", $name)),
        },)+ $($generated)?]
    };
}

pub const FILES: &[WebFile] = files! {
    "console.css" "main.js" "api.js" "view.js" "changes.js" "cluster.js" "requests.js" "data.js"
    "events.js" "timers.js" "subscriptions.js" "tenants.js" "traffic.js" "counts.js" "lookup.js"
    "sql.js" "versions.js" "workflows.js";
    WebFile { path: "/console/routes.js", content: onebox_admin::ROUTES_SCRIPT.as_bytes() }
};

/// Only `demo` serves these files.
pub const DEMO_FILES: &[WebFile] = files!("chaos.js");
