// Adds products with skus that are unique in the tenant.

import { apply, feature, refuse, specs } from "#onebox";
import { AddProducts, EmptyField, ProductAdded, SkuRepeated, SkuTaken } from "#schema";

feature(AddProducts, (tx, { skus }) => {
  if (skus.length === 0) refuse(EmptyField, { field: "skus" });
  if (skus.includes("")) refuse(EmptyField, { field: `skus[${skus.indexOf("")}]` });
  const seen = new Set<string>();
  for (const [position, sku] of skus.entries()) {
    if (tx.products.bySku(sku)) refuse(SkuTaken, { sku });
    if (seen.has(sku)) refuse(SkuRepeated, { field: `skus[${position}]`, sku });
    seen.add(sku);
  }
  const products = skus.map((sku) => {
    const product = tx.newId();
    tx.record(ProductAdded, { product, sku });
    return product;
  });
  return { products };
});

apply(ProductAdded, (rows, { product, sku }) => rows.products.put({ id: product, sku }));

specs(AddProducts, (spec) => [
  spec("each sku gets an id")
    .when({ skus: ["GPU", "CPU"] })
    .returns({ products: [1n, 2n] })
    .records(ProductAdded, { product: 1n, sku: "GPU" }, { product: 2n, sku: "CPU" }),
  spec("a sku can be used once")
    .given(ProductAdded, { product: 1n, sku: "GPU" })
    .when({ skus: ["GPU"] })
    .refused(SkuTaken, { sku: "GPU" }),
]);
