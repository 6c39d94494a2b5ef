// Random payments, bookings, tallies and reminders. The workload plays the provider, and compares
// the provider's records with the tables.

import { call, type Random, seconds, workload } from "#onebox";
import { Book, CancelDebit, Count, CreateDebit, GetCounter, Pay } from "#schema";
import { ReceiveDispute, ReceiveSettlement, Remind, Tally } from "#schema";

const newName = (random: Random) => `${random.below(2 ** 53)}`;

workload(() => {
  const debits = new Map<string, number>();
  const cancelled = new Set<string>();
  const disputes = new Set<string>();
  let tallies = 0n;
  return {
    users: ["ann", "bob [clerk]"],
    followedEvent: () => undefined,
    mayPark: (problem) => problem.includes("is frozen"),

    succeeded(done) {
      if (done.is(Count) && done.response.name !== done.request.name) {
        throw new Error(`${done.caller.name} has received another counter`);
      }
    },

    next(random) {
      const duration = random.choose([0.1, 1, 3].map(seconds));
      if (random.oneIn(5)) return call(Book, { reference: newName(random), patience: duration });
      if (random.oneIn(12)) return call(Pay, { amount: 5n, card: newName(random) });
      if (random.oneIn(12)) return call(Tally, { account: "a", byCalls: random.oneIn(2) });
      if (random.oneIn(12)) return call(Remind, { after: duration });
      return random.oneIn(2) ? call(Count, { name: "b" }) : call(GetCounter, { name: "b" });
    },

    respond(sent, random) {
      const response = { id: newName(random) };
      if (sent.is(CancelDebit)) {
        cancelled.add(sent.request.reference);
        return response;
      }
      if (random.oneIn(5)) return undefined;
      if (sent.is(CreateDebit)) {
        const { reference } = sent.request;
        if (cancelled.has(reference)) return undefined;
        debits.set(reference, (debits.get(reference) ?? 0) + 1);
        sent.sendWebhook(ReceiveSettlement, { reference });
      } else if (random.oneIn(2)) {
        // The service refuses an end that arrives before the beginning.
        disputes.add(response.id);
        for (const type of ["CHARGE_DISPUTE_CREATED", "CHARGE_DISPUTE_CLOSED"] as const) {
          sent.sendWebhook(ReceiveDispute, { type, data: { object: response } });
        }
      }
      return response;
    },

    committed(write) {
      if (write.is(Tally)) tallies++;
    },

    // A confirmed booking is paid once, and the money returns before the seat.
    checkState(tables) {
      for (const { reference, isConfirmed } of tables.bookings.all()) {
        const paid = debits.get(reference) ?? 0;
        if (paid > 1 || (isConfirmed && !paid)) throw new Error(`${reference} has ${paid} debits`);
        if (isConfirmed === cancelled.has(reference)) {
          throw new Error(`${reference} must be either confirmed or cancelled`);
        }
      }
    },

    checkEnd(tables) {
      for (const { reference, isConfirmed, settlements } of tables.bookings.all()) {
        const paid = debits.get(reference) ?? 0;
        if (settlements !== paid) throw new Error(`${reference} has ${settlements} settlements`);
        if (isConfirmed === undefined) throw new Error(`${reference} has not ended`);
      }
      const wrong = disputes.values().find((id) => tables.disputes.get(id)?.notices !== 2);
      if (wrong) throw new Error(`the dispute ${wrong} does not have two notices`);
      const [steps, done] = ["a", "done"].map((name) => tables.counters.get(name)?.value ?? 0n);
      // The operator cancels some tallies.
      if (steps < 3n * done || steps > 3n * tallies) {
        throw new Error(`${done} of ${tallies} tallies have counted ${steps}`);
      }
    },
  };
});
