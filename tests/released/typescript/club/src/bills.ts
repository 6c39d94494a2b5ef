// Timers that follow a calendar, and whose requests have a personal field.

import { apply, type Calendar, feature } from "#onebox";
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
