// A repair that counts the customers.

import type { Tx } from "#onebox";
import { Counted } from "#schema";

export default (tx: Tx) => {
  tx.record(Counted, { name: "customers", by: tx.customers.all().count() });
};
