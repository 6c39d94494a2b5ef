import { apply, feature } from "#onebox";
import { Load, Loaded } from "#schema";

feature(Load, (tx, request) => {
  tx.record(Loaded, { ...request, receiptIds: request.receipts.map(() => tx.newId()) });
  return {};
});

apply(Loaded, (rows, event) => {
  for (const row of event.warehouses) rows.warehouses.put(row);
  for (const row of event.districts) rows.districts.put(row);
  for (const row of event.customers) rows.customers.put(row);
  event.receipts.forEach((row, at) => rows.receipts.put({ ...row, id: event.receiptIds[at] }));
  for (const row of event.orders) rows.orders.put(row);
  for (const row of event.openOrders) rows.openOrders.put(row);
  for (const row of event.lines) rows.lines.put(row);
  for (const row of event.items) rows.items.put(row);
  for (const row of event.stock) rows.stock.put(row);
});
