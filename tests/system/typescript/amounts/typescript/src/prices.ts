import { apply, decimal, feature, money, query, specs } from "#onebox";
import { Offer, Offered, Report, type Size } from "#schema";

feature(Offer, (tx, { sizes, carelessRate }) => {
  if (carelessRate) sizes[0].rates.push({ value: carelessRate });
  tx.record(Offered, { sizes });
  return {};
});

specs(Offer, (spec) => {
  const sizes = ["EUR", "USD"].map((it, at) => ({ liters: decimal.of(at), price: money.of(it, 5) }));
  return [spec("two currencies differ").when({ sizes }).returns({}).records(Offered, { sizes })];
});

apply(Offered, (rows, { sizes }) => {
  for (const { liters, price, rates } of sizes) rows.sizes.put({ liters, price, rates });
});

query(Report, ({ sizes }) => {
  const liters = (rows: Iterable<Size | undefined>) =>
    Array.from(rows, (it) => it?.liters?.value).join(" ");
  const euros = [...sizes.byPriceRange({ from: money.of("EUR", -9), before: money.of("EUR", 99) })];
  const total = euros.map((it) => it.price).reduce(money.add, undefined);
  const third = money.divide(money.subtract(money.multiply(total, "1.19"), total), 3);
  const volume = [...sizes.all()].map((it) => it.liters).reduce(decimal.add, undefined);
  const lines = [
    liters(sizes.all()),
    liters(sizes.range({ from: decimal.of("0.50"), before: decimal.of(10) })),
    liters([sizes.get({ value: "1e1" }), sizes.byPrice(money.of("USD", "2.50"))]),
    liters(euros),
    liters(sizes.byRatesRange({ from: decimal.of("0.1") })),
    [total, third, money.round(third, 2)].map((it) => money.amount(it).value).join(" "),
    [volume, decimal.divide(decimal.multiply(volume, 2n), 4), decimal.round(volume, 1)]
      .map((it) => it?.value)
      .join(" "),
    `${decimal.compare(volume, "11.75")} ${money.compare(third, total)}`,
  ];
  return { lines };
});
