// Timers with a key, whose requests have a personal field.

import { type Calendar, days, feature, refuse, specs, time } from "#onebox";
import { Remind, SendReminder, SignedUp } from "#schema";
import { count } from "./counters.ts";
import { ann } from "./persons.ts";

const monthly: Calendar = { every: "month", on: 31, at: "12:00", timeZone: "Europe/Berlin" };

feature(Remind, (tx, { customer, topic, delay }) => {
  const reminder = { customer, topic, email: tx.customers.get(customer)?.email };
  if (delay === undefined) tx.scheduleOn(tx.now(), monthly, SendReminder, reminder);
  else tx.schedule(tx.now() + delay, SendReminder, reminder);
  return {};
});

feature(SendReminder, (tx, { customer, topic, email }) => {
  if (tx.plannedFor() === undefined) refuse("PERMISSION_DENIED", "only a timer reminds");
  if (email !== tx.customers.get(customer)?.email) refuse("ABORTED", "the address differs");
  count(tx, topic);
  return {};
});

const reminder = { customer: 1n, topic: "due", email: ann.email };

specs(Remind, (spec) => [
  spec("a reminder has a delay")
    .given(SignedUp, ann)
    .when({ customer: 1n, topic: "due", delay: days(1) })
    .returns({})
    .schedules(time("2020-01-02T00:00:00Z"), SendReminder, reminder),
  spec("a short month uses its last day")
    .at(time("2021-04-01T00:00:00Z"))
    .given(SignedUp, ann)
    .when({ customer: 1n, topic: "due" })
    .returns({})
    .schedulesOn(time("2021-04-30T10:00:00Z"), monthly, SendReminder, reminder),
]);
