// A repair that counts a visit for each member.

import type { Tx } from "#onebox";
import { Visited } from "#schema";

export default (tx: Tx) => {
  tx.record(Visited, { name: "lockers", count: tx.members.all().toArray().length });
};
