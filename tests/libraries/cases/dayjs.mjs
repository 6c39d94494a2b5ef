import dayjs from "dayjs";
import timezone from "dayjs/plugin/timezone.js";
import utc from "dayjs/plugin/utc.js";
import { TIMES } from "../inputs.mjs";

dayjs.extend(utc);
dayjs.extend(timezone);

export default [
  () => dayjs("2030-01-31").add(1, "month").format("dddd D MMMM YYYY Z"),
  () => TIMES.map(([time, zone]) => dayjs(time).tz(zone).format()),
  () => TIMES.map(([time, zone]) => dayjs(time).tz(zone).startOf("day")),
  () => TIMES.map(([, zone]) => dayjs.tz("2024-03-31 02:30", zone)),
];
