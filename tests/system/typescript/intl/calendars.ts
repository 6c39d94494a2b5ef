// A timer with a calendar. Its request is that of another feature.

import { type Calendar, days, feature, specs, time } from "#onebox";
import { Note, Noted, Pay } from "#schema";

const calendar: Calendar = { every: "week", on: "sunday", at: "02:30", timeZone: "Europe/Berlin" };
const request = { text: "bill" };

feature(Pay, (tx, { text }) => ({
  text: `${tx.scheduleOn(tx.now(), { ...calendar, timeZone: text }, Note, request, { catchUp: false })}`,
}));

const first = time("2024-03-31T01:30:00Z");

specs(Pay, (spec) => [
  spec("the week after a gap has the local time again")
    .at(first - days(1))
    .when({ text: calendar.timeZone })
    .returns({ text: `${first}` })
    .schedulesOn(first, calendar, Note, request)
    .thenWait(days(1))
    .records(Noted, request)
    .thenWait(days(6.95))
    .thenWait(days(0.01))
    .records(Noted, request),
  spec("an unknown zone is refused").when({ text: "Berlin" }).refused("INVALID_ARGUMENT"),
]);
