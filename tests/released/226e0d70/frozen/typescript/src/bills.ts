// Timers that follow a calendar, and whose requests have a personal field.

import { apply, type Calendar, feature, specs, time } from "#onebox";
import { Bill, Billed, Subscribe } from "#schema";

const calendars: Record<string, Calendar> = {
  day: { every: "day", at: "12:00", timeZone: "Asia/Tokyo" },
  week: { every: "week", on: ["monday"], at: "12:00", timeZone: "Asia/Tokyo" },
  month: { every: "month", on: 31, at: "12:00", timeZone: "Europe/Berlin" },
};

feature(Subscribe, (tx, { id, period }) => {
  const bill = { id, period, email: tx.members.get(id)?.email };
  tx.scheduleOn(tx.now(), calendars[period], Bill, bill, { catchUp: period === "month" });
  return {};
});

feature(Bill, (tx, bill) => {
  tx.record(Billed, bill);
  return {};
});

apply(Billed, (rows, { period, email }) => {
  rows.accounts.put({ period, email, bills: (rows.accounts.get(period)?.bills ?? 0) + 1 });
});

const monthly = { id: 1n, period: "month" };

specs(Subscribe, (spec) => [
  spec("a short month uses its last day")
    .at(time("2021-04-01T00:00:00Z"))
    .when(monthly)
    .returns({})
    .schedulesOn(time("2021-04-30T10:00:00Z"), calendars.month, Bill, monthly, { catchUp: true }),
]);

specs(Bill, (spec) => [
  spec("a bill is recorded").when(monthly).returns({}).records(Billed, monthly),
]);
