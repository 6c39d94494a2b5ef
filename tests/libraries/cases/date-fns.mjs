import { TZDate } from "@date-fns/tz";
import { addDays, addMonths, format, formatDistance } from "date-fns";
import { intlFormat, parse, startOfDay } from "date-fns";
import { TIMES } from "../inputs.mjs";

const each = (run) => TIMES.map(([time, zone]) => run(new TZDate(time, zone)));

export default [
  () => each((it) => format(addMonths(it, 1), "PPPPpp xxx II")),
  () => each((it) => startOfDay(addDays(it, 1)).toISOString()),
  () => each((it) => formatDistance(it, 0)),
  () => each(String),
  () => parse("31.01.2030", "dd.MM.yyyy", 0),
  () => intlFormat(new Date(0), { dateStyle: "long" }, { locale: "de-DE" }),
];
