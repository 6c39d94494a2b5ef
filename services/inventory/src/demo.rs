//! The load of `inventory demo`: single pieces arrive on the shelves of two warehouses.

use onebox::{Call, Load, Random, ServiceClient};

use crate::*;

const SHELVES: usize = 8;
const SKUS: [&str; 4] = ["GPU", "CPU", "SSD", "RAM"];
const CATALOGUE_SKUS: usize = 20_000;

/// Every write puts one piece into stock, so that the stock on hand is the number of writes.
#[derive(Debug, Default)]
pub struct StockLoad {
    shelves: Vec<u64>,
    products: Vec<u64>,
}

impl Load for StockLoad {
    fn prepare(&mut self, service: &ServiceClient) -> Result<(), String> {
        let shelf =
            |number: usize| NewLocation { name: format!("Shelf {number}"), children: Vec::new() };
        let warehouse = |name: &str| NewLocation {
            name: name.to_owned(),
            children: (1..=SHELVES).map(shelf).collect(),
        };
        let locations = vec![warehouse("Berlin"), warehouse("Hamburg")];
        let added = service.call::<AddLocations>(&AddLocationsRequest { parent: 0, locations })?;
        self.shelves = added
            .locations
            .iter()
            .flat_map(|warehouse| warehouse.children.iter().map(|shelf| shelf.id))
            .collect();
        let skus = SKUS.map(str::to_owned).to_vec();
        self.products = service.call::<AddProducts>(&AddProductsRequest { skus })?.products;
        Ok(())
    }

    fn next_write(&mut self, random: &mut Random) -> Call {
        Call::write::<UpdateStock>(&UpdateStockRequest {
            location: random.choose(&self.shelves),
            product: random.choose(&self.products),
            change: 1,
        })
    }

    fn count_writes(&self, service: &ServiceClient) -> Result<u64, String> {
        let stock = service.call::<GetStock>(&GetStockRequest::default())?;
        Ok(stock.items.iter().map(|item| item.on_hand.unsigned_abs()).sum())
    }

    /// A catalogue whose last skus are taken: the service checks each sku, and stores nothing.
    fn surge_call(&self) -> Option<Call> {
        let mut request = AddProductsRequest::default();
        request.skus.extend((0..CATALOGUE_SKUS).map(|number| number.to_string()));
        request.skus.extend(SKUS.map(str::to_owned));
        Some(Call::write::<AddProducts>(&request))
    }
}
