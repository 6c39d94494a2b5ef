// A workflow whose journal has personal values, a result of `Intl`, and a random value.

import { apply, days, feature, workflow } from "#onebox";
import { Confirm, Confirmed, Member, SendMail, Visited, Welcome } from "#schema";

workflow(Welcome, async (flow, { id, needsConfirmation }) => {
  const { email } = flow.transact("read", Member, (tx) => tx.members.get(id)!);
  const tags = ["fee", (12.5).toLocaleString("en-GB", { minimumFractionDigits: 2 })];
  crypto.randomUUID();
  if (needsConfirmation) {
    const { late } = await flow.first({ done: flow.signal(Confirmed), late: flow.sleep(days(30)) });
    if (late) return {};
  }
  const mail = await flow.call(SendMail, { member: id, to: email, tags, since: days(1) });
  flow.record(Visited, { name: "welcome", count: 1 });
  return mail;
});

feature(Confirm, (tx, { run }) => {
  tx.signalWorkflow(run, Confirmed, {});
  return {};
});

apply(Confirmed, () => {});
