//! Adds many rows as fast as possible.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use serde_json::json;

use crate::setup::client::{Connection, Request};

/// The number of products per request.
const PRODUCTS: u64 = 200;
/// The number of rows per product: the product and its index entry.
const ROWS: u64 = 2;
/// The number of concurrent requests.
const WRITERS: usize = 8;
/// The number of requests between two progress messages.
const PROGRESS_EVERY: u64 = 2_000;

/// Adds products until there are `rows` more rows.
pub(crate) fn fill(nodes: &[SocketAddr], rows: u64) {
    let (requests, next, began) =
        (rows.div_ceil(PRODUCTS * ROWS), AtomicU64::new(0), Instant::now());
    thread::scope(|scope| {
        for writer in 0..WRITERS {
            let (node, next) = (nodes[writer % nodes.len()], &next);
            scope.spawn(move || {
                let mut connection =
                    Connection::open(node).expect("a ready node accepts connections");
                loop {
                    let request = next.fetch_add(1, Ordering::Relaxed);
                    if request >= requests {
                        return;
                    }
                    let skus: Vec<String> =
                        (0..PRODUCTS).map(|number| format!("sku {request}-{number}")).collect();
                    connection.succeed(
                        &Request::post("/v1/products", &json!({ "skus": skus }))
                            .keyed(format!("fill {request}")),
                    );
                    if request % PROGRESS_EVERY == 0 {
                        eprintln!(
                            "{} of {rows} rows after {:.0} s",
                            request * PRODUCTS * ROWS,
                            began.elapsed().as_secs_f64()
                        );
                    }
                }
            });
        }
    });
}
