// Installs the script that decides where stock is reserved, and whether at all.

import { feature, refuse, type RefuseScript, specs } from "#onebox";
import { RefusedByScript, ReserveHook, ScriptFailed, SetReserveScript } from "#schema";

/** Tells clients whether a script has refused a request, or is wrong. */
export const refuseScript: RefuseScript = ({ isRefusal, reason }) =>
  refuse(isRefusal ? RefusedByScript : ScriptFailed, { reason });

feature(SetReserveScript, (tx, { script }) => {
  tx.installScript(ReserveHook, script, refuseScript);
  return {};
});

specs(SetReserveScript, (spec) => [
  spec("a tenant installs a script")
    .when({ script: "refuse('closed')" })
    .returns({})
    .installs(ReserveHook, "refuse('closed')"),
]);
