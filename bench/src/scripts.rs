//! Measures what scripts of tenants cost: a thousand tenants reserve stock, first without scripts,
//! then each with a script of its own.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use onebox_harness::http::Request;
use onebox_harness::{LocalCluster, memory_bytes};
use serde_json::json;
use tokio::runtime::Runtime;

use crate::load::http1::{self, Http1};
use crate::load::{self, Load, Plan};
use crate::meter::Meter;
use crate::server::{self, TemporaryFolder};

const TENANTS: usize = 1_000;
const RESERVATIONS_PER_TENANT: usize = 20;
const CLIENTS: usize = 16;

/// Runs the benchmark `scripts`.
pub(crate) fn run() -> ExitCode {
    match bench() {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("scripts: {message}");
            ExitCode::FAILURE
        }
    }
}

fn bench() -> Result<(), String> {
    let folder = TemporaryFolder::create_in(&std::env::temp_dir())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the runtime: {error}"))?;
    let server = server::start(&folder.0.join("data"), 1, None)?;
    let tenant = |number: usize| format!("tenant-{number}");
    let post = |path: &str, body: &str| http1::request("POST", path, Some(body));
    let each = |request: &dyn Fn(usize) -> Vec<u8>| (0..TENANTS).map(request).collect();
    let send = |requests: Vec<Vec<u8>>| send_all(&runtime, &server, requests);
    let mut connection = server::connect(&server)?;
    for number in 0..TENANTS {
        // The clients of the load accept only the status 200.
        connection
            .call(&Request::post("/onebox/v1/tenants", &json!({ "name": tenant(number) })))?;
    }
    for (path, body) in [
        ("/v1/locations", r#"{"locations": [{"name": "Hall"}]}"#),
        ("/v1/products", r#"{"skus": ["GPU"]}"#),
        ("/v1/locations/1/stock", r#"{"product": 2, "change": 1000000}"#),
    ] {
        send(each(&|number| for_tenant(post(path, body), &tenant(number))))?;
    }

    let meter = Meter::new(server.processes[0].id(), &folder.0);
    println!("{TENANTS} tenants, {CLIENTS} clients, {RESERVATIONS_PER_TENANT} reservations each");
    println!("{:<18} {:>11} {:>14} {:>11}", "", "requests/s", "server cpu us", "memory MiB");
    let measure = |name: &str| {
        let reserve = |request: usize| {
            let line = json!({ "sku": "GPU", "quantity": 1 });
            let body =
                json!({ "code": format!("{name} {request}"), "location": 1, "lines": [line] });
            for_tenant(post("/v1/reservations", &body.to_string()), &tenant(request % TENANTS))
        };
        let requests: Vec<_> = (0..TENANTS * RESERVATIONS_PER_TENANT).map(reserve).collect();
        let (count, began, before) = (requests.len(), Instant::now(), meter.read());
        send(requests)?;
        let per_second = count as f64 / began.elapsed().as_secs_f64();
        let cost = meter.read().since(&before, count).server_micros.unwrap_or_default();
        let memory = memory_bytes(server.processes[0].id(), "VmRSS").unwrap_or_default() >> 20;
        println!("{name:<18} {per_second:>11.0} {cost:>14.1} {memory:>11}");
        Ok::<_, String>(())
    };
    measure("without scripts")?;
    let script = |number: usize| {
        format!(
            "for _, line in input.request.lines do\n  if line.quantity > {} then\n    \
             refuse(`tenant {number} allows fewer of {{line.sku}}`)\n  end\nend",
            number + 1
        )
    };
    let install = |number: usize| {
        let body = json!({ "script": script(number) }).to_string();
        for_tenant(post("/v1/scripts/reserve", &body), &tenant(number))
    };
    send(each(&install))?;
    measure("a script for each")
}

/// Adds the header with the name of the tenant to a request.
pub(crate) fn for_tenant(request: Vec<u8>, tenant: &str) -> Vec<u8> {
    let request = String::from_utf8(request).expect("the request is text");
    request.replacen("\r\n", &format!("\r\nonebox-tenant: {tenant}\r\n"), 1).into_bytes()
}

fn send_all(
    runtime: &Runtime,
    server: &LocalCluster,
    requests: Vec<Vec<u8>>,
) -> Result<(), String> {
    let requests = Arc::new(requests);
    let load = Load { address: server.address, requests, clients: CLIENTS, plan: Plan::EachOnce };
    runtime.block_on(load::run(&load, || Http1)).first_error.map_or(Ok(()), Err)
}
