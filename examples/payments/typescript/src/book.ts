// A workflow with an outside call, a webhook as its signal, and two compensations.

import { apply, feature, hours, refuse, seconds, specs, workflow } from "#onebox";
import { Book, BookingEnded, CancelDebit, CreateDebit, DebitSettled } from "#schema";
import { ReceiveSettlement, ReferenceIsTaken, SeatHeld, UnknownBooking } from "#schema";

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
  // After a restore, the webhook can overtake the retry of its booking, and must come again.
  const booking = tx.bookings.get(reference) ?? refuse(UnknownBooking, {});
  tx.signalWorkflow(booking.run, DebitSettled, { reference });
  return {};
});

apply(SeatHeld, (rows, seat) => {
  rows.bookings.put({ ...seat, settlements: 0, isConfirmed: undefined });
});

apply(DebitSettled, (rows, { reference }) => {
  const booking = rows.bookings.get(reference)!;
  rows.bookings.update(reference, { settlements: booking.settlements + 1 });
});

apply(BookingEnded, (rows, { reference, isConfirmed }) => {
  rows.bookings.update(reference, { isConfirmed });
});

const reference = "a";
const book = { reference, patience: hours(1) };
const debit = { id: "d1" };

specs(Book, (spec) => {
  const begun = (name: string) =>
    spec(name)
      .when(book)
      .returns({ run: 1n })
      .records(SeatHeld, { reference, run: 1n })
      .calls(CreateDebit, { reference });
  return [
    begun("a settlement can overtake the response to its debit")
      .thenRequest(ReceiveSettlement, { reference })
      .records(DebitSettled, { reference })
      .thenResponse(CreateDebit, { reference }, debit)
      .records(BookingEnded, { reference, isConfirmed: true })
      .completes(Book, debit),
    begun("a debit that is not settled in time is cancelled")
      .thenResponse(CreateDebit, { reference }, debit)
      .thenWait(hours(1) - seconds(1))
      .thenWait(seconds(1))
      .calls(CancelDebit, { reference })
      .thenResponse(CancelDebit, { reference }, debit)
      .records(BookingEnded, { reference, isConfirmed: false })
      .fails(Book, "DEADLINE_EXCEEDED"),
    begun("a refused debit releases the seat")
      .thenRefusal(CreateDebit, { reference }, "http.402", "no funds")
      .calls(CancelDebit, { reference })
      .thenResponse(CancelDebit, { reference }, {})
      .records(BookingEnded, { reference, isConfirmed: false })
      .fails(Book, "http.402"),
    begun("the seat stays held while the provider is silent")
      .thenRefusal(CreateDebit, { reference }, "DEADLINE_EXCEEDED")
      .calls(CancelDebit, { reference })
      .thenRefusal(CancelDebit, { reference }, "DEADLINE_EXCEEDED")
      .parks(Book),
    spec("a reference has one booking")
      .given(SeatHeld, { reference, run: 1n })
      .when(book)
      .refused(ReferenceIsTaken, {}),
  ];
});

specs(ReceiveSettlement, (spec) => [
  spec("a settlement confirms its booking")
    .givenRequest(Book, book)
    .givenResponse(CreateDebit, { reference }, debit)
    .when({ reference })
    .returns({})
    .records(DebitSettled, { reference })
    .records(BookingEnded, { reference, isConfirmed: true })
    .completes(Book, debit),
]);
