// Random counts and payments. The workload plays the provider.

import { call, workload } from "#onebox";
import { Count, CreateCharge, GetCounter, Pay, ReceiveNotice } from "#schema";

workload(() => {
  let counts = 0;
  let charges = 0;
  return {
    users: ["ann", "bob [clerk]"],
    followedEvent: () => undefined,
    mayPark: () => false,

    next(random) {
      const card = random.choose(["visa", "amex"]);
      if (random.oneIn(4)) return call(Pay, { amount: BigInt(random.below(500)), card });
      return random.oneIn(2) ? call(Count, { name: "a" }) : call(GetCounter, { name: "a" });
    },

    succeeded(done) {
      if (done.is(Count) && done.response.name !== done.request.name) {
        throw new Error(`${done.caller.name} has received another counter`);
      }
    },

    committed(write) {
      if (write.is(Count)) counts++;
    },

    respond(sent) {
      if (!sent.is(CreateCharge) || sent.request.card === "amex") return undefined;
      sent.sendWebhook(ReceiveNotice, { type: "settled" });
      return { id: `ch_${++charges}` };
    },

    checkState(tables) {
      const charged = tables.counters.get("charged")?.value ?? 0;
      if (charged > charges) throw new Error(`${charged} of ${charges} charges are counted`);
    },

    checkEnd(tables) {
      const counted = tables.counters.get("a")?.value ?? 0;
      if (counted !== counts) throw new Error(`${counted} of ${counts} counts are stored`);
    },
  };
});
