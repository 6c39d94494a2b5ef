import { apply, days, feature, query, workflow } from "#onebox";
import { Approved, Find, Pay, Remind, Sell, Sold } from "#schema";

feature(Sell, (tx, { sku, pieces }) => {
  tx.record(Sold, { sku, sold: pieces });
  tx.schedule(tx.now() + days(9), Remind, { sku, days: 9, fee: 0 });
  return { total: 700, rebate: 0 };
});
feature(Remind, () => ({}));
workflow(Pay, async (flow) => {
  await flow.signal(Approved);
  return {};
});
query(Find, (reader, { sku }) => ({ item: JSON.stringify(reader.items.get(sku) ?? null) }));
apply(Approved, () => {});
apply(Sold, (rows, { sku, sold }) => {
  rows.items.put({ sku, stock: sold, shelf: undefined, state: "LISTED", size: { width: 4, depth: 0 } });
});
