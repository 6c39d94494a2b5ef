//! Compares the data of the four services with each other, with the journal of the load, and with
//! the records of the payment provider.
//!
//! Each check compares single orders, products, slots or accounts, so that the errors of two
//! accounts cannot cancel each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use capacity::{Capacity, GetOverview, GetOverviewRequest, Pool};
use inventory::{GetStock, GetStockRequest, Inventory, StockItem};
use ledger::{Balance, GetBalances, GetBalancesRequest, Ledger};
use onebox::{Check, ServiceClients};
use orders::{
    CARDS_ACCOUNT, ListOrders, ListOrdersRequest, Order, Orders, Purchase, SHOP_ACCOUNT, State,
    order_of_reference,
};
use provider::{Calls, Charge, Provider, Status};

use crate::load::{self, Journal};

const PAID: &[State] = &[State::Confirmed, State::Shipped];
const DECIDED: &[State] = &[State::Confirmed, State::Shipped, State::Rejected];

/// The data of all services and of the provider.
pub(crate) struct Books {
    orders: Vec<Order>,
    stock: Vec<StockItem>,
    pools: Vec<Pool>,
    balances: Vec<Balance>,
    charges: Vec<Charge>,
    calls: Calls,
}

impl Books {
    pub(crate) fn read(services: &ServiceClients, provider: &Provider) -> Result<Books, String> {
        let mut orders = Vec::new();
        for &state in [State::Pending].iter().chain(DECIDED) {
            let mut request = ListOrdersRequest { state: state.into(), ..Default::default() };
            loop {
                let page = services.of(Orders).call::<ListOrders>(&request)?.orders;
                let Some(last) = page.last() else { break };
                request.after = last.id;
                orders.extend(page);
            }
        }
        let accounts = GetBalancesRequest { accounts: load::accounts() };
        let (charges, calls) = provider.statement();
        Ok(Books {
            charges,
            calls,
            orders,
            stock: services.of(Inventory).call::<GetStock>(&GetStockRequest::default())?.items,
            pools: services.of(Capacity).call::<GetOverview>(&GetOverviewRequest::default())?.pools,
            balances: services.of(Ledger).call::<GetBalances>(&accounts)?.balances,
        })
    }

    pub(crate) fn check(&self, journal: &Journal) -> Vec<Check> {
        [self.check_services(journal), self.check_provider()].concat()
    }

    fn check_services(&self, journal: &Journal) -> Vec<Check> {
        let ids = |states| self.orders_in(states).map(|order| (order.id, 1));
        let pieces =
            |states| self.purchases(states).map(|one| (journal.products[&one.sku], one.quantity));
        let shipped = pieces(&[State::Shipped]).map(|(product, quantity)| (product, -quantity));
        vec![
            compare(
                ("Each acknowledged order exists once", "orders"),
                journal.placed.iter().map(|id| (*id, 1)),
                self.orders.iter().map(|order| (order.id, 1)),
            ),
            compare(("No order is pending", "orders"), [], ids(&[State::Pending])),
            compare(
                ("Each picked order is marked as shipped", "orders"),
                journal.fulfilled.iter().map(|id| (*id, 1)),
                ids(&[State::Shipped]),
            ),
            compare(
                ("Stock equals deliveries minus shipments", "pieces"),
                journal.restocked.iter().copied().chain(shipped),
                self.stock.iter().map(|item| (item.product, item.on_hand)),
            ),
            compare(
                ("Only confirmed orders reserve stock", "pieces"),
                pieces(&[State::Confirmed]),
                self.stock.iter().map(|item| (item.product, item.on_hand - item.available)),
            ),
            compare(
                ("One slot is taken for each paid order", "slots"),
                self.purchases(PAID).map(|one| ((&one.area, one.slot), 1)),
                self.pools.iter().map(|pool| ((&pool.area, pool.slot), pool.taken)),
            ),
            compare(
                ("Each balance matches the paid orders", "cents in total"),
                self.purchases(PAID)
                    .flat_map(|one| [(CARDS_ACCOUNT, -one.amount), (SHOP_ACCOUNT, one.amount)]),
                self.balances.iter().map(|one| (&one.account[..], one.balance)),
            ),
            compare(
                ("No money is still held", "cents"),
                [],
                self.balances.iter().map(|one| (&one.account, one.held)),
            ),
        ]
    }

    fn check_provider(&self) -> Vec<Check> {
        let ids = |states| self.orders_in(states).map(|order| Some(order.id));
        let rejected: BTreeSet<_> = ids(&[State::Rejected]).collect();
        let taken = || self.charges_in(Status::Paid).chain(self.charges_in(Status::Refunded));
        let amount = |order: &Order| order.purchase.as_ref().map_or(0, |one| one.amount);
        let count = |status| self.charges_in(status).count();
        let once = |(order, _)| (order, 1);
        let Calls { received, ended, failed, hung } = self.calls;
        let mut refunds = compare(
            ("Each other order is not charged, or refunded", "refunds"),
            // The map has each order once, so a second charge is a difference even with a refund.
            BTreeMap::from_iter(taken().filter(|(order, _)| rejected.contains(order)).map(once)),
            self.charges_in(Status::Refunded).map(once),
        );
        let (declined, blocked) = (count(Status::Declined), count(Status::Blocked));
        refunds.detail += &format!(", {declined} declined, {blocked} after their reversal");
        vec![
            compare(
                ("Each confirmed order is charged once", "charges"),
                ids(PAID).map(|order| (order, 1)),
                taken().filter(|(order, _)| !rejected.contains(order)).map(once),
            ),
            refunds,
            compare(
                ("The provider keeps the amount of each paid order", "cents"),
                self.orders_in(PAID).map(|order| (Some(order.id), amount(order))),
                self.charges_in(Status::Paid),
            ),
            Check {
                name: "No call is still open at the provider",
                has_passed: ended == received,
                detail: format!("{ended} of {received} ended, {failed} failed, {hung} hung"),
            },
        ]
    }

    /// Returns the order and the amount of the charges with this status. Each idempotency key counts
    /// as a charge, so that the provider cannot hide a repetition by recognizing its reference.
    fn charges_in(&self, status: Status) -> impl Iterator<Item = (Option<u64>, i64)> {
        let charges = self.charges.iter().filter(move |charge| charge.status == status);
        let charges = charges.flat_map(|charge| std::iter::repeat_n(charge, charge.keys.len()));
        charges.map(|one| (order_of_reference(&one.request.reference), one.request.amount.into()))
    }

    fn orders_in(&self, states: &'static [State]) -> impl Iterator<Item = &Order> {
        self.orders.iter().filter(|order| states.contains(&order.state()))
    }

    fn purchases(&self, states: &'static [State]) -> impl Iterator<Item = &Purchase> {
        self.orders_in(states).filter_map(|order| order.purchase.as_ref())
    }
}

/// Compares the sums of each key. Reports the first difference, or the total.
fn compare<K: Ord + Debug>(
    (name, unit): (&'static str, &str),
    expected: impl IntoIterator<Item = (K, i64)>,
    actual: impl IntoIterator<Item = (K, i64)>,
) -> Check {
    let mut sums: BTreeMap<K, (i64, i64)> = BTreeMap::new();
    expected.into_iter().for_each(|(key, value)| sums.entry(key).or_default().0 += value);
    actual.into_iter().for_each(|(key, value)| sums.entry(key).or_default().1 += value);
    let difference = sums.iter().find(|(_, (expected, actual))| expected != actual);
    let detail = match difference {
        Some((key, (expected, actual))) => format!("{key:?} has {actual}, expected {expected}"),
        None => format!("{} {unit}", sums.values().map(|(_, actual)| actual).sum::<i64>()),
    };
    Check { name, has_passed: difference.is_none(), detail }
}
