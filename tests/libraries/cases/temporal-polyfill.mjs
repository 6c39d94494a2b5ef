import { Temporal } from "temporal-polyfill";
import { TIMES } from "../inputs.mjs";

const each = (run) =>
  TIMES.map(([time, zone]) => run(Temporal.Instant.from(time).toZonedDateTimeISO(zone)));

export default [
  () => each((it) => [it.add({ days: 1 }).startOfDay(), it.hoursInDay]),
  () => Temporal.PlainDate.from("2030-01-31").until("2031-03-01", { largestUnit: "year" }),
  () => Temporal.PlainDate.from("2030-01-31").toLocaleString("de-DE"),
];
