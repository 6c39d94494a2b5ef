//! `call --wait`: reads the run of a workflow until it has ended.

use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use onebox_api::http_client::Codec;
use onebox_service::Service;
use serde_json::{Value, json};

use super::{find_method, parse, print_response};
use crate::admin_api::{AdminApi, text};

/// The pause between two reads, because a node may respond without waiting.
const PAUSE: Duration = Duration::from_millis(100);

/// Returns the name of the method that reads the runs of a method.
pub(super) fn query_of(service: &dyn Service, method: &str) -> Result<&'static str, String> {
    let query = service.query_of_runs(find_method(service.schema(), method)?);
    let query = query.map(|id| service.schema().info(id));
    query.map(|info| info.name).ok_or_else(|| {
        format!("cannot wait for {method}: --wait needs a workflow with a method `get_run`")
    })
}

/// Prints the ended run. The exit code is a failure if the run has failed.
pub(super) fn until_done(
    (service, codec): (&dyn Service, &Codec),
    api: &AdminApi,
    query: &str,
    mut response: Bytes,
) -> Result<ExitCode, String> {
    let mut is_announced = false;
    loop {
        let run: Value = serde_json::from_slice(&response)
            .map_err(|error| format!("the response of the node is not JSON: {error}"))?;
        if run["done"] == true {
            print_response(&response)?;
            return Ok(ExitCode::from(u8::from(!text(&run["refusal"]).is_empty())));
        }
        if !std::mem::replace(&mut is_announced, true) {
            let id = run["run"].to_string();
            eprintln!("waiting for run {}; Ctrl-C does not cancel it", id.trim_matches('"'));
        }
        std::thread::sleep(PAUSE);
        let read = parse(service, codec, query, &json!({ "run": run["run"] }).to_string())?;
        response = read.request.send(api, None)?.body;
    }
}
