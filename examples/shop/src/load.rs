//! The load of the demo: customers buy and cancel, a warehouse ships, and stock and slots are
//! refilled.
//!
//! Refills are late on purpose, so that some orders lack stock or a slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use capacity::{Capacity, DefinePools, DefinePoolsRequest, NewPool, PoolKey};
use inventory::{
    AddLocations, AddLocationsRequest, AddProducts, AddProductsRequest, Fulfill, FulfillRequest,
    GetStock, GetStockRequest, Inventory, NewLocation, Pick, UpdateStock, UpdateStockRequest,
};
use ledger::{Ledger, NewAccount, OpenAccounts, OpenAccountsRequest};
use onebox::{Random, ServiceClients, Text, Timestamp};
use orders::{
    CARDS_ACCOUNT, CancelCheckout, CancelCheckoutRequest, Checkout, CheckoutRequest, ListOrders,
    ListOrdersRequest, Orders, Purchase, SHOP_ACCOUNT, SLOT_RESOURCE, State,
};
use provider::{DECLINED_CARD, LATE_CARD, SILENT_CARD};

/// The skus, with their prices in cents. `page.html` lists the skus in the same order.
const PRODUCTS: [(&str, i64); 6] = [
    ("Headphones", 7_900),
    ("Keyboard", 4_900),
    ("Monitor", 19_900),
    ("Camera", 24_900),
    ("Speaker", 5_900),
    ("Console", 29_900),
];
const CUSTOMERS: [&str; 12] =
    ["ann", "bob", "cem", "dora", "emil", "fatima", "gus", "hana", "ivan", "june", "kofi", "lena"];
const AREAS: [&str; 4] = ["Berlin", "Hamburg", "Munich", "Cologne"];
const SLOT_HOURS: [i64; 4] = [8, 11, 14, 17];

const BUYERS: usize = 3;
const BUY_EVERY: Duration = Duration::from_millis(100);
const CANCEL_EVERY: Duration = Duration::from_millis(500);
/// A cancel hits one of this many newest orders.
const CANCEL_AMONG: usize = 8;
/// Cards without a response begin after this number of orders. Their checkouts wait for the
/// deadline of the charge, which would prolong a short demo.
const QUICK_ORDERS: usize = 300;
const PICKERS: usize = 4;
const SHIP_EVERY: Duration = Duration::from_millis(500);
const REFILL_EVERY: Duration = Duration::from_secs(1);
const QUANTITY_MAX: i64 = 3;
const RESTOCK_PIECES: i64 = 150;
const SLOT_CAPACITY: i64 = 35;
/// Customers choose the next delivery day after this number of orders.
const DAY_ORDERS: usize = 680;

/// The acknowledged requests of the load. The checks compare the services with this journal.
#[derive(Default)]
pub(crate) struct Journal {
    /// The product id of each sku.
    pub(crate) products: BTreeMap<String, u64>,
    pub(crate) placed: Vec<u64>,
    /// The orders whose stock has left the warehouse.
    pub(crate) fulfilled: BTreeSet<u64>,
    /// Product ids and pieces.
    pub(crate) restocked: Vec<(u64, i64)>,
}

/// Returns all accounts in the ledger.
pub(crate) fn accounts() -> Vec<Text> {
    vec![CARDS_ACCOUNT.into(), SHOP_ACCOUNT.into()]
}

/// Opens the shop, and runs each activity on a thread until the demo stops or a request fails.
pub(crate) fn run(services: &ServiceClients, is_stopped: &AtomicBool) -> Result<Journal, String> {
    let load = Load::open(services)?;
    let has_failed = AtomicBool::new(false);
    let repeat = |number: usize, (every, step): Activity| {
        let mut random = Random::stream(0, "shop", number as u64);
        while !is_stopped.load(Ordering::Acquire) && !has_failed.load(Ordering::Acquire) {
            let started = Instant::now();
            step(&load, &mut random).inspect_err(|_| has_failed.store(true, Ordering::Release))?;
            thread::sleep(every.saturating_sub(started.elapsed()));
        }
        Ok::<(), String>(())
    };
    let mut activities: Vec<Activity> = vec![(BUY_EVERY, |load, random| load.buy(random)); BUYERS];
    activities.resize(BUYERS + PICKERS, (SHIP_EVERY, |load, _| load.ship()));
    activities.push((REFILL_EVERY, |load, random| load.refill(|| random.one_in(2))));
    activities.push((CANCEL_EVERY, |load, random| load.cancel(random)));
    thread::scope(|scope| {
        let spawn = |(number, activity)| scope.spawn(move || repeat(number, activity));
        let threads: Vec<_> = activities.into_iter().enumerate().map(spawn).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("no activity panics"))
    })?;
    Ok(load.journal.into_inner().expect("no activity panics"))
}

/// An interval, and the step that repeats at this interval.
type Activity = (Duration, fn(&Load<'_>, &mut Random) -> Result<(), String>);

struct Load<'s> {
    services: &'s ServiceClients,
    warehouse: u64,
    /// The current delivery day, from 0.
    day: AtomicI64,
    journal: Mutex<Journal>,
}

impl Load<'_> {
    fn open(services: &ServiceClients) -> Result<Load<'_>, String> {
        let inventory = services.of(Inventory);
        let skus = PRODUCTS.map(|(sku, _)| sku.to_owned());
        let added = inventory.call::<AddProducts>(&AddProductsRequest { skus: skus.to_vec() })?;
        let products = skus.into_iter().zip(added.products).collect();
        let locations = vec![NewLocation { name: "Warehouse".into(), children: Vec::new() }];
        let added =
            inventory.call::<AddLocations>(&AddLocationsRequest { parent: 0, locations })?;
        let account =
            |id| NewAccount { may_be_negative: id == CARDS_ACCOUNT, id, currency: "EUR".into() };
        let accounts = accounts().into_iter().map(account).collect();
        services.of(Ledger).call::<OpenAccounts>(&OpenAccountsRequest { accounts })?;
        let journal = Mutex::new(Journal { products, ..Journal::default() });
        let load = Load { services, warehouse: added.locations[0].id, day: 0.into(), journal };
        load.refill(|| true)?;
        Ok(load)
    }

    fn buy(&self, random: &mut Random) -> Result<(), String> {
        // The first products are more popular.
        let product = random.index(PRODUCTS.len()).min(random.index(2 * PRODUCTS.len()));
        let (sku, price) = PRODUCTS[product];
        let quantity = random.between(1, QUANTITY_MAX as u64) as i64;
        let purchase = Some(Purchase {
            customer: random.choose(&CUSTOMERS).into(),
            amount: price * quantity,
            sku: sku.into(),
            quantity,
            area: random.choose(&AREAS).into(),
            slot: Some(slot(self.day.load(Ordering::Acquire), random.choose(&SLOT_HOURS))),
        });
        let card = match random.below(100) {
            0..8 => DECLINED_CARD,
            8 if self.journal().placed.len() > QUICK_ORDERS => {
                random.choose(&[SILENT_CARD, LATE_CARD])
            }
            _ => "visa",
        };
        let checkout = CheckoutRequest { purchase, card: card.into() };
        let order = self.services.of(Orders).call::<Checkout>(&checkout)?.run;
        self.journal().placed.push(order);
        Ok(())
    }

    /// Cancels a recent checkout, at whichever step it is.
    fn cancel(&self, random: &mut Random) -> Result<(), String> {
        let recent = self.journal().placed.iter().nth_back(random.index(CANCEL_AMONG)).copied();
        if let Some(run) = recent {
            self.services.of(Orders).call::<CancelCheckout>(&CancelCheckoutRequest { run })?;
        }
        Ok(())
    }

    /// Picks the stock of confirmed orders. The service `orders` follows the resulting events.
    fn ship(&self) -> Result<(), String> {
        let confirmed = ListOrdersRequest { state: State::Confirmed.into(), ..Default::default() };
        for order in self.services.of(Orders).call::<ListOrders>(&confirmed)?.orders {
            // Another picker may have the order, or its event may not have arrived yet.
            if !self.journal().fulfilled.insert(order.id) {
                continue;
            }
            let Purchase { sku, quantity, .. } = order.purchase.unwrap_or_default();
            let product = self.journal().products[&sku];
            let picks = vec![Pick { product, location: self.warehouse, quantity }];
            let fulfill =
                FulfillRequest { reservation: order.stock_reservation, picks, step_size: None };
            self.services.of(Inventory).call::<Fulfill>(&fulfill)?;
        }
        Ok(())
    }

    /// Refills each exhausted product for which `is_due` returns true.
    fn refill(&self, is_due: impl FnMut() -> bool) -> Result<(), String> {
        self.restock(is_due)?;
        self.open_slots()
    }

    fn restock(&self, mut is_due: impl FnMut() -> bool) -> Result<(), String> {
        let inventory = self.services.of(Inventory);
        let stock = inventory.call::<GetStock>(&GetStockRequest::default())?.items;
        let products: Vec<u64> = self.journal().products.values().copied().collect();
        for product in products {
            let item = stock.iter().find(|item| item.product == product);
            if item.is_none_or(|item| item.available < QUANTITY_MAX) && is_due() {
                let (location, change) = (self.warehouse, RESTOCK_PIECES);
                inventory.call::<UpdateStock>(&UpdateStockRequest { location, product, change })?;
                self.journal().restocked.push((product, change));
            }
        }
        Ok(())
    }

    /// Defines the slots of the current delivery day. Existing slots stay as they are.
    fn open_slots(&self) -> Result<(), String> {
        let day = (self.journal().placed.len() / DAY_ORDERS) as i64;
        let pool = |area: &str, hour| {
            let slot = Some(slot(day, hour));
            let key = PoolKey { area: area.into(), slot, resource: SLOT_RESOURCE.into() };
            NewPool { pool: Some(key), capacity: SLOT_CAPACITY }
        };
        let pools = AREAS.iter().flat_map(|area| SLOT_HOURS.map(|hour| pool(area, hour))).collect();
        self.services.of(Capacity).call::<DefinePools>(&DefinePoolsRequest { pools })?;
        self.day.store(day, Ordering::Release);
        Ok(())
    }

    fn journal(&self) -> MutexGuard<'_, Journal> {
        self.journal.lock().expect("no activity panics")
    }
}

fn slot(day: i64, hour: i64) -> Timestamp {
    Timestamp::of("2027-11-29T00:00:00Z") + onebox::Duration::from_mins((day * 24 + hour) * 60)
}
