// The method QuotePrice of the inventory: a base price, a surcharge for scarce stock, and a
// discount for large quantities.
import * as onebox from "./onebox";
import * as schema from "./schema";

const BASE_CENTS: i64 = 1000;
// A product with fewer available units costs 25% more.
const SCARCE_BELOW: i64 = 10;
// A line with at least this quantity costs 10% less.
const DISCOUNT_FROM: i64 = 10;

export function QuotePrice(length: i32): void {
  schema.serveQuotePrice(length, quotePrice);
}

function quotePrice(request: schema.QuotePriceRequest): schema.QuotePriceResponse {
  const location = request.location;
  const lines = request.lines;
  for (let i = 0; i < lines.length; i++) {
    const quantity = lines[i].quantity;
    if (quantity < 1) schema.refuseQuantityBelowOne({ field: `lines[${i}].quantity`, quantity });
  }
  // The root, location 0, has no row.
  if (location != 0 && !schema.locations.get(location)) schema.refuseUnknownLocation({ location });
  let cents: i64 = 0;
  for (let i = 0; i < lines.length; i++) {
    cents = onebox.checkedAdd(cents, lineCents(location, lines[i]));
  }
  return { cents };
}

function lineCents(location: u64, line: schema.ReserveLine): i64 {
  const product = schema.products.bySku(line.sku);
  if (!product) schema.refuseUnknownSku({ sku: line.sku });
  const balance = schema.balances.get(location, product!.id);
  const available = balance ? balance.onHandWithin - balance.reservedWithin : 0;
  let unitCents = BASE_CENTS;
  if (available < SCARCE_BELOW) unitCents += unitCents / 4;
  if (line.quantity >= DISCOUNT_FROM) unitCents -= unitCents / 10;
  return onebox.checkedMul(unitCents, line.quantity);
}
