// Charges, reminds and bills members. No code expects an erasure.

import { apply, feature, refuse, seconds, type Tx, workflow } from "#onebox";
import { AddressTaken, Bill, Charged, Claim, Claimed, CreateCharge, CreateInvoice } from "#schema";
import { Greet, Join, Joined, Mailed, Members, Noted, Notify, Offer, Pay } from "#schema";
import { Remind, Renewed, Sell, SendMail, Settle, UnknownMember } from "#schema";

const memberOf = (tx: Tx, id: bigint) => tx.members.get(id) ?? refuse(UnknownMember, {});

feature(Join, (tx, { email }) => {
  if (tx.members.byEmail(email)) refuse(AddressTaken, {});
  const id = tx.newId();
  tx.record(Joined, { id, email });
  return { id };
});

feature(Pay, (tx, { id, reference }) => {
  const { email } = memberOf(tx, id);
  tx.callEndpoint(CreateCharge, { id, reference, email }, { reply: [Charged, { id, reference }] });
  return {};
});

feature(Charged, (tx, { id, reference, response }) => {
  const member = memberOf(tx, id);
  const text = `Receipt for ${member.email}`;
  tx.record(Renewed, { member });
  tx.record(Noted, { note: { id, kind: "charge", reference, text, document: response?.number } });
  return {};
});

feature(Settle, (tx, { id, reference, payer }) => {
  tx.record(Noted, { note: { id, kind: "settlement", reference, text: payer } });
  return {};
});

feature(Remind, (tx, { id, reference, millis }) => {
  const { email } = memberOf(tx, id);
  tx.schedule(tx.now() + (seconds(1) / 1000n) * BigInt(millis), Notify, { id, reference, email });
  return {};
});

feature(Notify, (tx, { id, reference, email }) => {
  tx.send(Greet, { id, reference, email });
  return {};
});

feature(Greet, (tx, { id, reference, email }) => {
  tx.record(Noted, { note: { id, kind: "reminder", reference, text: `Dear ${email}` } });
  return {};
});

feature(Sell, (tx, { parties, reference, sponsor: sponsorId }) => {
  const sponsor = tx.members.get(sponsorId);
  for (const id of parties) {
    const mail = { id, recipient: memberOf(tx, id).email, sender: "club@example.com", sponsor };
    tx.callEndpoint(SendMail, mail, { reply: [Mailed, { reference }] });
  }
  return {};
});

feature(Mailed, () => ({}));

feature(Claim, (tx, { run, id }) => {
  tx.signalWorkflow(run, Claimed, { member: memberOf(tx, id) });
  return {};
});

workflow(Bill, async (flow, { ids, skipsFailures }) => {
  const { all } = flow.transact("read", Members, (tx) => ({
    all: ids.map((id) => memberOf(tx, id)),
  }));
  for (const { id, email } of all) {
    try {
      const { number: document } = await flow.call(CreateInvoice, { id, email });
      const note = { id, kind: "invoice", reference: flow.id(), text: email, document };
      flow.record(Noted, { note });
    } catch (error) {
      if (!skipsFailures) throw error;
    }
  }
  return {};
});

workflow(Offer, async (flow) => {
  const { id, email } = (await flow.signal(Claimed)).member!;
  const { number: document } = await flow.call(CreateInvoice, { id, email });
  const note = { id, kind: "prize", reference: flow.id(), text: email, document };
  flow.record(Noted, { note });
  return {};
});

apply(Joined, (rows, { id, email }) => rows.members.put({ id, email }));
apply(Renewed, (rows, { member }) => rows.members.put(member!));
apply(Noted, (rows, { note }) => rows.notes.put(note!));
apply(Claimed, () => {});
