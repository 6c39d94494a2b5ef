// Random transfers and holds. No money may appear, vanish, or be spent twice.

import { call, seconds, type Random, workload } from "#onebox";
import { GetBalances, OpenAccounts, PostTransfer, Transfer, VoidTransfer } from "#schema";

const NAMES = ["bank", "ann", "bob", "cem"];

workload(() => {
  let transfers = 0;
  const recent = (random: Random) => ({ id: `t${transfers - random.below(8)}` });
  const accounts = NAMES.map((id) => ({ id, currency: "EUR", mayBeNegative: id === "bank" }));
  return {
    next(random) {
      if (random.oneIn(8)) return call(OpenAccounts, { accounts });
      if (random.oneIn(8)) return call(GetBalances, { accounts: NAMES });
      if (random.oneIn(6)) return call(PostTransfer, recent(random));
      if (random.oneIn(12)) return call(VoidTransfer, recent(random));
      return call(Transfer, {
        id: `t${++transfers}`,
        from: random.choose(NAMES),
        to: random.choose(NAMES),
        amount: BigInt(1 + random.below(100)),
        hold: random.oneIn(3) ? seconds(1 + random.below(3)) : undefined,
      });
    },

    checkState(tables) {
      const all = tables.accounts.all().toArray();
      const sum = all.reduce((sum, it) => sum + it.balance, 0n);
      if (sum !== 0n) throw new Error(`the balances add up to ${sum}`);
      for (const { id, balance, held, mayBeNegative } of all) {
        if (balance < held && !mayBeNegative) throw new Error(`${id} has spent held money`);
        const [last] = tables.lines.byAccount(id).reverse();
        if ((last?.balance ?? 0n) !== balance) throw new Error(`${id} differs from its last line`);
      }
    },
  };
});
