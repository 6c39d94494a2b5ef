// @ts-check
// The workflow Tally of examples/payments, for Restate. Usage: node tally.mjs HOST:PORT

import { createServer } from "node:http2";
import * as restate from "@restatedev/restate-sdk";

const counter = restate.object({
  name: "Counter",
  handlers: {
    /** @param {restate.ObjectContext<{ value: number }>} context */
    async count(context) {
      const value = ((await context.get("value")) ?? 0) + 1;
      context.set("value", value);
      return value;
    },
  },
});

const tally = restate.workflow({
  name: "Tally",
  handlers: {
    /**
     * @param {restate.WorkflowContext} context
     * @param {{ account: string, byCalls: boolean }} request
     */
    async run(context, { account, byCalls }) {
      let value = 0;
      for (let step = 0; step < 3; step++) {
        value = byCalls
          ? await context.objectClient(counter, account).count()
          : await context.run("count", () => value + 1);
      }
      return { done: true, response: { name: account, value: String(value) } };
    },
  },
});

const [host, port] = process.argv[2].split(":");
const handler = restate.createEndpointHandler({ services: [counter, tally] });
createServer(handler).listen(Number(port), host);
process.stdin.resume().on("end", () => process.exit());
