import { query } from "#onebox";
import { StockLevel } from "#schema";
import { notFound } from "./customers.ts";

query(StockLevel, (reader, { warehouse, district, threshold }) => {
  const { nextOrder } = reader.districts.get(warehouse, district) ?? notFound("district");
  const items = new Set<number>();
  // `range` covers only the last field of the key, so the scan begins after a line 0.
  const start = { warehouse, district, orderId: nextOrder - 20, number: 0 };
  for (const { item } of reader.lines.byWarehouseDistrict(warehouse, district).after(start)) {
    items.add(item);
  }
  let low = 0;
  for (const item of items) if (reader.stock.get(warehouse, item)!.quantity < threshold) low++;
  return { low };
});
