// A workflow with an outside call, a webhook as its signal, and two compensations.

import { apply, feature, refuse, workflow } from "#onebox";
import { Book, BookingEnded, CancelDebit, CreateDebit, DebitSettled } from "#schema";
import { ReceiveSettlement, ReferenceIsTaken, SeatHeld } from "#schema";

workflow(Book, async (flow, { reference, patience = 0n }) => {
  flow.transact("is taken", (tx) => {
    if (tx.bookings.get(reference)) refuse(ReferenceIsTaken, {});
  });
  flow.record(SeatHeld, { reference, run: flow.id() });
  flow.compensate(() => flow.record(BookingEnded, { reference, isConfirmed: false }));
  flow.compensate(() => flow.call(CancelDebit, { reference }));
  const debit = await flow.call(CreateDebit, { reference });
  await flow.within(patience, flow.signal(DebitSettled));
  flow.record(BookingEnded, { reference, isConfirmed: true });
  return debit;
});

feature(ReceiveSettlement, (tx, { reference }) => {
  const booking = tx.bookings.get(reference);
  if (booking) tx.signalWorkflow(booking.run, DebitSettled, { reference });
  return {};
});

apply(SeatHeld, (rows, seat) => {
  rows.bookings.put({ settlements: 0, isConfirmed: undefined, ...seat });
});

apply(DebitSettled, (rows, { reference }) => {
  const booking = rows.bookings.get(reference)!;
  rows.bookings.put({ ...booking, settlements: booking.settlements + 1 });
});

apply(BookingEnded, (rows, { reference, isConfirmed }) => {
  const booking = rows.bookings.get(reference);
  rows.bookings.put({ reference: "", run: 0n, settlements: 0, ...booking, isConfirmed });
});
