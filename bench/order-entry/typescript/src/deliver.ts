import { apply, feature } from "#onebox";
import { Deliver, OrderDelivered } from "#schema";

feature(Deliver, (tx, { warehouse, carrier }) => {
  const orders = [];
  for (let district = 1; district <= 10; district++) {
    const oldest = tx.openOrders.byWarehouseDistrict(warehouse, district).next().value;
    if (oldest) tx.record(OrderDelivered, { warehouse, district, orderId: oldest.id, carrier });
    orders.push(oldest?.id ?? 0);
  }
  return { orders };
});

apply(OrderDelivered, (rows, { warehouse, district, orderId, carrier }) => {
  rows.openOrders.delete(warehouse, district, orderId);
  const { customer } = rows.orders.get(warehouse, district, orderId)!;
  rows.orders.update(warehouse, district, orderId, { carrier });
  const delivered = rows.now();
  const lines = rows.lines.byWarehouseDistrictOrderId(warehouse, district, orderId).toArray();
  let sum = 0;
  for (const { number, amount } of lines) {
    sum += amount;
    rows.lines.update(warehouse, district, orderId, number, { delivered });
  }
  const { balance, deliveries } = rows.customers.get(warehouse, district, customer)!;
  rows.customers.update(warehouse, district, customer, {
    balance: balance + BigInt(sum),
    deliveries: deliveries + 1,
  });
});
