//! The dataset for the benchmark `http`: creates locations and products, builds the requests, and
//! counts the stock at the end.

use std::sync::Arc;

use onebox_harness::LocalCluster;
use onebox_harness::http::Request;
use serde_json::{Value, json};

use crate::load::{http1, http2};
use crate::server;

/// The number of zones. Zones are the top-level locations.
const ZONES: usize = 10;
/// The number of shelves in each zone.
const SHELVES_PER_ZONE: usize = 100;
/// The number of products on each shelf. Shelf 0 has products 0 to 9, shelf 1 has products 10 to
/// 19, and so on. After the last product, the numbers start again at 0.
const PRODUCTS_PER_SHELF: usize = 10;
/// The number of products.
const PRODUCTS: usize = 1_000;

/// A measured method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "PascalCase")]
pub(crate) enum Method {
    /// Adds one piece of a product to a shelf. Records one event, which is synced before the
    /// response.
    UpdateStock,
    /// Reads the stock of all products on a shelf.
    GetStock,
}

/// A measured protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Protocol {
    /// JSON over HTTP/1.1, with one connection per client.
    Http,
    /// Unary gRPC over HTTP/2, with one connection per client.
    Grpc,
}

impl Method {
    pub(crate) const ALL: [Method; 2] = [Method::UpdateStock, Method::GetStock];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Method::UpdateStock => "UpdateStock",
            Method::GetStock => "GetStock",
        }
    }
}

impl Protocol {
    pub(crate) const ALL: [Protocol; 2] = [Protocol::Http, Protocol::Grpc];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Protocol::Http => "HTTP/JSON",
            Protocol::Grpc => "gRPC",
        }
    }
}

/// The ids of the shelves and products.
pub(crate) struct Dataset {
    shelves: Vec<u64>,
    products: Vec<u64>,
}

impl Dataset {
    /// Adds the locations and the products, without stock.
    ///
    /// # Errors
    /// A request fails.
    pub(crate) fn build(server: &LocalCluster) -> Result<Dataset, String> {
        let mut shelves = Vec::new();
        for zone in 0..ZONES {
            let children: Vec<Value> = (0..SHELVES_PER_ZONE)
                .map(|shelf| json!({ "name": format!("shelf {shelf}") }))
                .collect();
            let body =
                json!({ "locations": [{ "name": format!("zone {zone}"), "children": children }] });
            let added = server::connect(server)?.call(&Request::post("/v1/locations", &body))?;
            let added = added["locations"][0]["children"].as_array().cloned().unwrap_or_default();
            shelves.extend(added.iter().filter_map(|shelf| number(&shelf["id"])));
        }
        let mut products = Vec::new();
        let skus: Vec<String> = (0..PRODUCTS).map(|product| format!("SKU-{product}")).collect();
        for skus in skus.chunks(SHELVES_PER_ZONE) {
            let request = Request::post("/v1/products", &json!({ "skus": skus }));
            let added = server::connect(server)?.call(&request)?;
            products.extend(added["products"].as_array().into_iter().flatten().filter_map(number));
        }
        let expected = (ZONES * SHELVES_PER_ZONE, PRODUCTS);
        if (shelves.len(), products.len()) != expected {
            return Err(format!(
                "{} shelves and {} products were added instead of {expected:?}",
                shelves.len(),
                products.len()
            ));
        }
        Ok(Dataset { shelves, products })
    }

    /// Returns a description of the dataset for the output.
    pub(crate) fn description(&self) -> String {
        let Dataset { shelves, products } = self;
        let rows = shelves.len() * PRODUCTS_PER_SHELF;
        format!(
            "{} shelves in {ZONES} zones, {} products, {rows} stock rows",
            shelves.len(),
            products.len()
        )
    }

    /// Returns encoded requests: for `UpdateStock` one for each stock row, for `GetStock` one for
    /// each shelf.
    pub(crate) fn requests(&self, method: Method, protocol: Protocol) -> Arc<Vec<Vec<u8>>> {
        let shelves = self.shelves.iter();
        let requests = match method {
            Method::UpdateStock => shelves
                .enumerate()
                .flat_map(|(number, shelf)| {
                    let first = number * PRODUCTS_PER_SHELF;
                    let products = (first..first + PRODUCTS_PER_SHELF)
                        .map(|product| self.products[product % self.products.len()]);
                    products.map(move |product| update_stock(*shelf, product, protocol))
                })
                .collect(),
            Method::GetStock => shelves.map(|shelf| get_stock(*shelf, protocol)).collect(),
        };
        Arc::new(requests)
    }

    /// Returns the stock on hand in the whole dataset.
    ///
    /// # Errors
    /// A request fails.
    pub(crate) fn on_hand(&self, server: &LocalCluster) -> Result<u64, String> {
        let mut total = 0;
        let mut connection = server::connect(server)?;
        for shelf in &self.shelves {
            let stock = connection.call(&Request::get(format!("/v1/locations/{shelf}/stock")))?;
            let items = stock["items"].as_array().into_iter().flatten();
            total += items.filter_map(|item| number(&item["onHand"])).sum::<u64>();
        }
        Ok(total)
    }
}

fn update_stock(shelf: u64, product: u64, protocol: Protocol) -> Vec<u8> {
    match protocol {
        Protocol::Http => {
            let body = format!(r#"{{"product":"{product}","change":"1"}}"#);
            http1::request("POST", &format!("/v1/locations/{shelf}/stock"), Some(&body))
        }
        Protocol::Grpc => {
            // `change` is zigzag-encoded: 2 means 1.
            let message = [field(1, shelf), field(2, product), field(3, 2)].concat();
            http2::request("/inventory.v1.Inventory/UpdateStock", &message)
        }
    }
}

fn get_stock(shelf: u64, protocol: Protocol) -> Vec<u8> {
    match protocol {
        Protocol::Http => http1::request("GET", &format!("/v1/locations/{shelf}/stock"), None),
        Protocol::Grpc => http2::request("/inventory.v1.Inventory/GetStock", &field(1, shelf)),
    }
}

/// Encodes a varint field of a protobuf message.
fn field(tag: u8, mut value: u64) -> Vec<u8> {
    let mut bytes = vec![tag << 3];
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

/// Parses a 64-bit integer, which is a string in JSON.
fn number(value: &Value) -> Option<u64> {
    value.as_str()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_varints() {
        assert_eq!(field(1, 5), [0x08, 5]);
        assert_eq!(field(2, 300), [0x10, 0xac, 0x02]);
    }
}
