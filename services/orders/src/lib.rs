//! The service `orders`: an order takes stock, a delivery slot and money from three other services.
//!
//! `orders.proto` defines the API, events and tables. `features/` implements one method per file.
//! `order.rs` describes the steps of `PlaceOrder`. `features/checkout.rs` takes the same steps in
//! one workflow, and also charges a card.

mod features;
mod order;
mod requests;
mod simulation;

pub use order::{CARDS_ACCOUNT, SHOP_ACCOUNT, SLOT_RESOURCE};
pub use requests::order_of_reference;
pub use simulation::OrdersWorkload;

onebox::schema!("orders.v1");

/// Returns the binary of the service.
pub fn binary() -> onebox::Binary {
    onebox::Binary::new(Orders).simulation_workload(OrdersWorkload::default)
}
