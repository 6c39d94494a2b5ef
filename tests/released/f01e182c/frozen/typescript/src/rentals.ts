// A workflow with a race, a compensation, and an outside call that has a personal field.

import { apply, days, feature, isFlowError, specs, workflow } from "#onebox";
import { Confirm, Confirmed, Counted, Profile, Rent, SendMail, SignedUp } from "#schema";
import { ann } from "./persons.ts";

workflow(Rent, async (flow, { customer, needsConfirmation }) => {
  const end = (text: string) => {
    flow.record(Counted, { name: text, by: 1 });
    return { text };
  };
  const { email } = flow.transact("read", Profile, (tx) => ({
    id: customer,
    email: tx.customers.get(customer)?.email,
  }));
  flow.compensate(() => end("cancelled"));
  if (needsConfirmation) {
    const { late } = await flow.first({ done: flow.signal(Confirmed), late: flow.sleep(days(30)) });
    if (late) return end("expired");
  }
  try {
    await flow.call(SendMail, { customer, to: email, run: flow.id() });
  } catch (error) {
    if (!isFlowError(error)) throw error;
    return end("unreachable");
  }
  flow.transact("open", (tx) => console.log(tx.openPersonal(email)?.length));
  return end("rented");
});

feature(Confirm, (tx, { run }) => {
  tx.signalWorkflow(run, Confirmed, {});
  return {};
});

apply(Confirmed, () => {});

const mail = { customer: 1n, to: ann.email, run: 2n };

specs(Rent, (spec) => {
  const begun = (name: string) =>
    spec(name).given(SignedUp, ann).when({ customer: 1n, needsConfirmation: true }).returns({ run: 2n });
  return [
    begun("a confirmed rental sends a mail")
      .thenRequest(Confirm, { run: 2n })
      .records(Confirmed, {})
      .calls(SendMail, mail)
      .thenResponse(SendMail, mail, { id: "m" })
      .records(Counted, { name: "rented", by: 1 })
      .completes(Rent, { text: "rented" }),
    begun("a rental expires")
      .thenWait(days(31))
      .records(Counted, { name: "expired", by: 1 })
      .completes(Rent, { text: "expired" }),
  ];
});
