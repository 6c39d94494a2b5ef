//! Starts the ledger with accounts, and builds its requests. No request is a repetition, and the
//! ledger refuses none.

use serde_json::{Value, json};

use super::cluster::{Cluster, Program};
use super::{Result, http};

pub(super) const ACCOUNTS: u64 = 2_000;
/// The place of a request's number in the ids of its transfers.
const PLACEHOLDER: &str = "#________";

/// Starts a cluster with the accounts `a0`, `a1` and so on.
pub(super) async fn start(program: &Program, accounts: u64) -> Result<Cluster> {
    let cluster = Cluster::start(program).await?;
    let account = |n| json!({"id": format!("a{n}"), "currency": "EUR", "mayBeNegative": true});
    for accounts in Vec::from_iter((0..accounts).map(account)).chunks(250) {
        let request = http::post("/v1/accounts", &json!({"accounts": accounts}));
        http::call(cluster.first_leader().address, &request).await?;
    }
    Ok(cluster)
}

pub(super) fn transfer(id: &str, from: u64, to: u64) -> Value {
    json!({"id": id, "from": format!("a{from}"), "to": format!("a{to}"), "amount": 1})
}

/// Maps consecutive numbers to distant ones below `end`. The factor is a prime.
pub(super) fn scatter(number: u64, end: u64) -> u64 {
    number * 15_485_863 % end
}

/// Returns a function that copies a prebuilt request, and writes a number into its ids.
pub(super) fn requests(transfers: u64) -> impl Fn(u64) -> Vec<u8> {
    let templates = Vec::from_iter((0..ACCOUNTS).step_by(transfers as usize).map(|first| {
        let bytes = template(first, transfers);
        let places = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at] == b'#'));
        (bytes, places)
    }));
    move |number| {
        let (bytes, places) = &templates[number as usize % templates.len()];
        let digits = format!("{number:0width$}", width = PLACEHOLDER.len());
        let mut request = bytes.clone();
        for place in places {
            request[*place..][..PLACEHOLDER.len()].copy_from_slice(digits.as_bytes());
        }
        request
    }
}

fn template(first: u64, transfers: u64) -> Vec<u8> {
    let transfers = Vec::from_iter((0..transfers).map(|position| {
        let from = scatter(first + position, ACCOUNTS);
        transfer(&format!("{PLACEHOLDER}-{position:02}"), from, ACCOUNTS - 1 - from)
    }));
    match &transfers[..] {
        [single] => http::post("/v1/transfers", single),
        batch => {
            http::post("/v1/transfers:batch", &json!({"transfers": batch, "allOrNothing": true}))
        }
    }
}
