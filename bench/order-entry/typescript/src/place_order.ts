import { apply, feature, refuse } from "#onebox";
import { OrderPlaced, PlaceOrder, type PlacedLine, type PricedLine, UnknownItem } from "#schema";
import { findCustomer, notFound } from "./customers.ts";

const INFO = [
  "info1", "info2", "info3", "info4", "info5", "info6", "info7", "info8", "info9", "info10",
] as const;

feature(PlaceOrder, (tx, { warehouse, district, customer, lines }) => {
  const { last, credit, discount } = findCustomer(tx, [warehouse, district], customer, "");
  const warehouseTax = tx.warehouses.get(warehouse)!.tax;
  const { tax: districtTax, nextOrder: orderId } = tx.districts.get(warehouse, district)!;
  const placed: PlacedLine[] = [];
  const priced: PricedLine[] = [];
  // An order can name an item twice.
  const remaining = new Map<number, number>();
  let sum = 0;
  for (const { item, supplier, quantity } of lines) {
    const { name, price, data } = tx.items.get(item) ?? refuse(UnknownItem, { item });
    const stock = tx.stock.get(supplier, item) ?? notFound("supplier");
    const key = supplier * 1_000_000 + item;
    let left = (remaining.get(key) ?? stock.quantity) - quantity;
    if (left < 10) left += 91;
    remaining.set(key, left);
    const amount = quantity * price;
    sum += amount;
    placed.push({ item, supplier, quantity, amount, left });
    const brand = data.includes("ORIGINAL") && stock.data.includes("ORIGINAL");
    priced.push({ name, left, brand, price, amount });
  }
  tx.record(OrderPlaced, { warehouse, district, orderId, customer, lines: placed });
  const total = Math.round(sum * (1 - discount / 1e4) * (1 + (warehouseTax + districtTax) / 1e4));
  return {
    orderId, last, credit, discount, warehouseTax, districtTax, total, entered: tx.now(),
    lines: priced,
  };
});

apply(OrderPlaced, (rows, { warehouse, district, orderId, customer, lines }) => {
  rows.districts.update(warehouse, district, { nextOrder: orderId + 1 });
  rows.orders.put({
    warehouse, district, id: orderId, customer, entered: rows.now(), carrier: 0,
    lineCount: lines.length, allLocal: lines.every((line) => line.supplier === warehouse),
  });
  rows.openOrders.put({ warehouse, district, id: orderId });
  lines.forEach(({ item, supplier, quantity, amount, left }, position) => {
    const stock = rows.stock.get(supplier, item)!;
    rows.stock.update(supplier, item, {
      quantity: left,
      ytd: stock.ytd + quantity,
      orderCount: stock.orderCount + 1,
      remoteCount: stock.remoteCount + (supplier === warehouse ? 0 : 1),
    });
    rows.lines.put({
      warehouse, district, orderId, number: position + 1, item, supplier, delivered: undefined,
      quantity, amount, info: stock[INFO[district - 1]],
    });
  });
});
