import moment from "moment-timezone";
import { TIMES } from "../inputs.mjs";

export default [
  () => TIMES.map(([time, zone]) => moment.tz(time, zone).add(1, "day").format("LLLL z")),
  () => moment("31.01.2030", "DD.MM.YYYY").add(1, "month"),
  () => moment.duration(90, "minutes").humanize(),
];
