//! Returns the stock in a subtree, by product.

use onebox::{Outcome, PageTokens, Query, Reader, Spec, refuse};

use crate::{
    Balance, GetStock, GetStockRequest, GetStockResponse, StockItem, UnknownLocation, balance,
    page, tree,
};

/// A position is a product. Unlike a key, it stays valid when a migration replaces the table.
pub(super) fn tokens(location: u64) -> PageTokens {
    PageTokens::new(format!("GetStock {location}"))
}

impl Query for GetStock {
    fn run(reader: &Reader<'_>, request: GetStockRequest) -> Outcome<GetStockResponse> {
        if !tree::exists(reader, request.location) {
            return refuse(UnknownLocation { location: request.location });
        }
        // Balances exist only for products in stock, and are sorted by product.
        let item = |row: Balance| StockItem {
            product: row.product,
            on_hand: row.on_hand_within,
            available: balance::available(&row),
        };
        let GetStockRequest { location, page_size, page_token } = request;
        let Some(size) = page::size(page_size, &page_token) else {
            let items = balance::after(reader, location, 0).map(item).collect();
            return Ok(GetStockResponse { items, next_page_token: None });
        };
        let tokens = tokens(location);
        let last = tokens.decode(&page_token)?.pop().unwrap_or(0);
        let mut rest = balance::after(reader, location, last).map(item);
        let items: Vec<StockItem> = rest.by_ref().take(size).collect();
        let token = rest.next().map(|_| tokens.encode(&[items[size - 1].product]));
        Ok(GetStockResponse { items, next_page_token: Some(token.unwrap_or_default()) })
    }

    fn specs() -> Vec<Spec> {
        super::get_stock_specs::all()
    }
}
