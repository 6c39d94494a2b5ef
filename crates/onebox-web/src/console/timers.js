// The page Timers: the requests that the service will execute later.

import { operate } from "./api.js";
import {
  action, badge, brief, card, duration, fields, input, link, note, pager, shortName, shown, table,
  tabs, time, toolbar,
} from "./view.js";

export async function render({ tenant, failed = "", from }) {
  const { timers, next } = await operate("ListTimers", { tenant, failed, from });
  const send = (action, id) => () => operate("ChangeTimer", { tenant, action, id });
  return [
    toolbar(input("tenant", "Tenant", "default"),
      tabs("failed", failed, [["", "All"], ["true", "Failed"]])),
    card(null, table(timers, {
      Due: ({ due, everyMicros, calendar }) => [
        due ? time(due) : "–",
        calendar ? note(calendar) : everyMicros > 0 && note("every ", duration(everyMicros)),
      ],
      Request: ({ type }) => shortName(type),
      Data: ({ data, run, purpose }) =>
        run ? [`${purpose} `, link(`run ${run}`, { page: "workflows", run })] : fields(data, brief),
      State: ({ failures, error }) =>
        failures ? [badge(`failed ${failures}×`, "bad"), note(shown(error))] : badge("waiting"),
      "": ({ id, failures, type, data, run }) => toolbar(
        failures > 0 && action("Retry", {}, send("retry", id)),
        !run && action("Cancel",
          { question: [`This ${shortName(type)} will not execute: `, fields(data)] },
          send("cancel", id))),
    }, next ? "None of the searched timers has failed." : "The tenant has no such timers.")),
    pager(next),
  ];
}
