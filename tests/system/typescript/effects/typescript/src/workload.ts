// Random requests. No order may end twice, and each question must have one reply.

import { call, refuse, workload } from "#onebox";
import { Ask, Decide, depot_Hold, depot_SoldOut, Follow, Forward, Order } from "#schema";
import { Poll, Read, Repeat, Stamp, Write } from "#schema";

workload(() => {
  let run = 0n;
  let questions = 0;
  return {
    users: ["ann [clerk]", "bob"],

    next: (random) =>
      random.choose([
        call(Write, {}),
        call(Read, { through: 20, pageSize: 7, isReversed: random.oneIn(2) }),
        call(Repeat, { isOn: random.oneIn(2) }),
        call(Forward, { tenant: "other" }),
        call(Ask, { item: "pen" }),
        call(Order, { items: ["pen", "ink"] }),
        call(Poll, { rounds: random.below(2) }),
        call(Stamp, {}),
        call(Decide, { run, isApproved: !random.oneIn(3) }),
      ])!,

    succeeded(it) {
      if (it.is(Order) || it.is(Poll)) run = it.response.run;
    },

    committed(it) {
      if (it.is(Ask)) questions++;
    },

    respond(sent, random) {
      if (sent.is(depot_Hold) && random.oneIn(5)) refuse(depot_SoldOut, sent.request);
      return { id: BigInt(random.below(100)) };
    },

    followedEvent: () => call(Follow, { item: "ink" }),

    checkState(tables) {
      const wrong = tables.version() < 2 && tables.notes.all().find((it) => it.length);
      if (wrong) throw new Error(`note ${wrong.number} has a length before version 2`);
    },

    checkEnd({ notes }) {
      const texts = Array.from(notes.all(), (it) => it.text);
      const [begun, ended, replies] = ["begun", "ended", "pen:"].map(
        (prefix) => texts.filter((it) => it.startsWith(prefix)).length,
      );
      if (ended > begun) throw new Error(`${ended} of ${begun} orders have ended`);
      if (replies !== questions) throw new Error(`${questions} questions have ${replies} replies`);
    },
  };
});
