// Returns the stock in a subtree, by product.

import { pageTokens, query, specs } from "#onebox";
import { type Balance, GetStock, type StockItem } from "#schema";
import * as balance from "../balance.ts";
import { CPU, GPU, HALL, reserved } from "../given.ts";
import * as page from "../page.ts";
import * as tree from "../tree.ts";

query(GetStock, (reader, { location, pageSize, pageToken }) => {
  tree.requireExists(reader, location);
  const size = page.size(pageSize, pageToken);
  if (!size) return { items: reader.balances.byLocation(location).map(item).toArray() };
  const tokens = pageTokens(`GetStock ${location}`);
  const after = tokens.decode(pageToken).at(-1) ?? 0n;
  const rows = reader.balances.range(location, { after }).take(size + 1).toArray();
  const nextPageToken = rows.length > size ? tokens.encode([rows[size - 1].product]) : "";
  return { items: rows.slice(0, size).map(item), nextPageToken };
});

function item(row: Balance): StockItem {
  return { product: row.product, onHand: row.onHandWithin, available: balance.available(row) };
}

specs(GetStock, (spec) => [
  reserved(spec("reserved stock is on hand, but not available"))
    .when({ location: HALL })
    .returns({
      items: [
        { product: GPU, onHand: 7n, available: 2n },
        { product: CPU, onHand: 3n, available: 2n },
      ],
    }),
  spec("a token of another location is refused")
    .when({ pageToken: pageTokens("GetStock 1").encode([GPU]) })
    .refused("INVALID_ARGUMENT"),
]);
