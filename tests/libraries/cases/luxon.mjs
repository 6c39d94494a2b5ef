import { DateTime, Duration } from "luxon";
import { TIMES } from "../inputs.mjs";

const each = (run) => TIMES.map(([time, zone]) => run(DateTime.fromISO(time, { zone })));

export default [
  () => each((it) => it.plus({ days: 1 }).startOf("day")),
  () => each((it) => [it.isInDST, it.weekNumber, it.diff(it.endOf("month"), "hours")]),
  () => each((it) => it.setLocale("de").toFormat("cccc, d. LLLL yyyy ZZ")),
  () => each((it) => it.setLocale("fr").toLocaleString(DateTime.DATE_FULL)),
  // For a fixed offset, luxon joins the parts, whose space before AM is a known difference.
  () => each((it) => it.toLocaleString(DateTime.DATETIME_MED).replace("\u202f", " ")),
  () => each((it) => it.toRelative({ base: it.plus({ days: 3 }) })),
  () => DateTime.fromFormat("3 März 2030", "d MMMM yyyy", { locale: "de" }).toMillis(),
  () => Duration.fromISO("PT90M").shiftTo("hours", "minutes"),
];
