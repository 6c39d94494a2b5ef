// Returns the product with a sku. The schema declares ListProducts, which therefore has no file.

import { query, refuse, specs } from "#onebox";
import { GetProduct, UnknownSku } from "#schema";
import { CPU, warehouse } from "../given.ts";

query(GetProduct, (reader, { sku }) => reader.products.bySku(sku) ?? refuse(UnknownSku, { sku }));

specs(GetProduct, (spec) => [
  warehouse(spec("a product is found by its sku"))
    .when({ sku: "CPU" })
    .returns({ id: CPU, sku: "CPU" }),
  spec("an unknown sku has no product").when({ sku: "RAM" }).refused(UnknownSku, { sku: "RAM" }),
]);
