// The state that most specs begin with.

import { type Given, time } from "#onebox";
import { LocationAdded, ProductAdded, Reserved, StockUpdated } from "#schema";

export const [HALL, SHELF, YARD, GPU, CPU, RESERVATION] = [1n, 2n, 3n, 4n, 5n, 6n];
/** The default time of a spec. */
export const NOW = time("2020-01-01T00:00:00Z");

/** A hall with a shelf that holds 7 GPUs and 3 CPUs, and an empty yard. The next id is 6. */
export function warehouse<T, R>(spec: Given<T, R>): Given<T, R> {
  return spec
    .given(LocationAdded, { location: HALL, name: "Hall" })
    .given(LocationAdded, { location: SHELF, name: "Shelf", parent: HALL })
    .given(LocationAdded, { location: YARD, name: "Yard" })
    .given(ProductAdded, { product: GPU, sku: "GPU" }, { product: CPU, sku: "CPU" })
    .given(StockUpdated, { location: SHELF, product: GPU, change: 7n, onHand: 7n })
    .given(StockUpdated, { location: SHELF, product: CPU, change: 3n, onHand: 3n });
}

/** The same, with a reservation of 5 GPUs and 1 CPU in the hall. */
export function reserved<T, R>(spec: Given<T, R>): Given<T, R> {
  const items = [
    { product: GPU, quantity: 5n, location: HALL },
    { product: CPU, quantity: 1n, location: HALL },
  ];
  return warehouse(spec).given(Reserved, { reservation: RESERVATION, code: "R", items });
}
