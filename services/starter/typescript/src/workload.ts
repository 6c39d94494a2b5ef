// The requests of `onebox simulate`, and a rule that must hold despite all faults. Without this
// file, the simulator sends the requests of the specs.

import { call, workload } from "#onebox";
import { AddItem, ListItems } from "#schema";

workload(() => {
  const names = new Set<string>();
  return {
    next: (random) =>
      random.oneIn(4)
        ? call(ListItems, { pageSize: 10 })
        : call(AddItem, { name: `item ${random.below(1_000)}` }),

    committed(write) {
      if (!write.is(AddItem)) return;
      if (names.has(write.request.name)) throw new Error(`${write.request.name} was added twice`);
      names.add(write.request.name);
    },
  };
});
