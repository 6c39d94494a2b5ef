//! A batch function for the inventory: prints the stock of each product as CSV. Its memory grows
//! with the number of products, and not with the number of balances.
#![no_std]

mod onebox;
mod schema;

use schema::*;

#[derive(Default)]
struct Stock {
    on_hand: i64,
    reserved: i64,
    locations: u64,
}

export_batch!(run);

fn run(_input: &[u8]) {
    let mut stocks = BTreeMap::<u64, Stock>::new();
    for balance in balances::scan() {
        let stock = stocks.entry(balance.product).or_default();
        stock.on_hand += balance.on_hand;
        stock.locations += u64::from(balance.on_hand > 0);
        // The balance of the root includes all reservations.
        if balance.location == 0 {
            stock.reserved = balance.reserved_within;
        }
    }
    print("product,sku,on_hand,reserved,locations\n");
    for Product { id, sku } in products::scan() {
        let Stock { on_hand, reserved, locations } = *stocks.get(&id).unwrap_or(&Stock::default());
        print(&format!("{id},{},{on_hand},{reserved},{locations}\n", csv_field(sku)));
    }
}

/// Quotes a field if RFC 4180 requires it.
fn csv_field(text: String) -> String {
    if !text.bytes().any(|byte| b",\"\r\n".contains(&byte)) {
        return text;
    }
    let mut quoted = String::from('"');
    for letter in text.chars() {
        if letter == '"' {
            quoted.push('"');
        }
        quoted.push(letter);
    }
    quoted + "\""
}
