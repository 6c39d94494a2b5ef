// Sends requests about the newest members, plays the provider, and checks the notes of the living.

import { call, workload } from "#onebox";
import { Bill, Claim, CreateCharge, CreateInvoice, Join, Offer, Pay, Remind } from "#schema";
import { Sell, Settle } from "#schema";

workload(() => {
  const members: bigint[] = [];
  const addresses = new Map<bigint, string>();
  const documents = new Map<bigint, string>();
  const offers = new Set<bigint>();
  return {
    next(random) {
      const reference = BigInt(random.below(2 ** 53));
      if (members.length < 4 || random.oneIn(4)) {
        return call(Join, { email: `${random.below(1_000)}@example.com` });
      }
      const first = members.length - 4 - random.below(Math.min(members.length - 3, 12));
      const ids = members.slice(first, first + 4);
      const id = random.choose(ids)!;
      const [run] = offers;
      return random.choose([
        call(Pay, { id, reference }),
        call(Remind, { id, reference, millis: random.below(3_000) }),
        call(Sell, { parties: ids.slice(2), reference }),
        call(Bill, { ids, skipsFailures: random.oneIn(2) }),
        run && offers.size > 8 ? call(Claim, { run, id }) : call(Offer, {}),
      ])!;
    },

    respond(sent, random) {
      const number = BigInt(1 + random.below(2 ** 53 - 1));
      if (sent.is(CreateInvoice)) documents.set(number, sent.request.email);
      if (sent.is(CreateCharge)) {
        const { id, reference, email } = sent.request;
        documents.set(number, email);
        sent.sendWebhook(Settle, { id, reference, payer: email });
      }
      return { number };
    },

    committed(write) {
      if (write.is(Offer)) offers.add(write.response.run);
      if (write.is(Claim)) offers.delete(write.request.run);
      if (write.is(Join)) {
        members.push(write.response.id);
        addresses.set(write.response.id, write.request.email);
      }
    },

    checkEnd(tables) {
      const erased = members.filter((id) => tables.members.get(id)!.email === "");
      for (const { id, kind, text, document } of tables.notes.all()) {
        const address = addresses.get(id)!;
        const isLiving = !erased.includes(id);
        const addressee = documents.get(document);
        if (document && addressee !== address) {
          throw new Error(`the ${kind} of ${id} is for ${addressee}`);
        }
        if (isLiving && !text.endsWith(address)) {
          throw new Error(`the ${kind} of ${id} has the text "${text}"`);
        }
      }
    },
  };
});
