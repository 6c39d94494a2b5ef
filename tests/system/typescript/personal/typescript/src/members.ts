// Passes the name of a member to timers, messages, outside calls and a workflow.

import { apply, days, feature, refuse, workflow } from "#onebox";
import { Act, Decision, Greet, Member, NameTaken, Noted, Replied, SendMail } from "#schema";
import { SignedUp, SignUp, Welcome } from "#schema";

feature(SignUp, (tx, request) => {
  for (const { id, name } of tx.members.byName(request.name)) refuse(NameTaken, { id, name });
  const member = { ...request, id: tx.newId() };
  tx.record(SignedUp, member);
  return member;
});

feature(Act, (tx, { id, action: kind, run }) => {
  const name = tx.members.get(id)?.name ?? "";
  const greeting = { id, name, kind: "greeting" };
  if (kind === "erase") tx.erasePerson(id);
  else if (kind === "soon") tx.schedule(tx.now(), Greet, { id, name, kind });
  else if (kind === "later") tx.schedule(tx.now() + days(1), Greet, greeting);
  else if (kind === "cancel") tx.cancel(Greet, greeting);
  else if (kind === "signal") tx.signalWorkflow(run, Noted, { id, kind, text: name });
  else if (kind === "own") tx.send(Greet, greeting, { reply: [Replied, { id, kind }] });
  else if (kind === "other") tx.send(Greet, greeting, { tenant: kind, reply: [Replied, { id, kind }] });
  else tx.callEndpoint(SendMail, { id, text: `Dear ${name}`, kind }, { reply: [Replied, { id, kind }] });
  return {};
});

feature(Greet, (tx, { id, name, kind }) => {
  tx.record(Noted, { id, kind, text: name });
  return { id, text: name && `Hello ${name}` };
});

feature(Replied, (tx, { id, kind, response, refusal, reason }) => {
  tx.record(Noted, { id, kind, text: response?.text, error: `${refusal} ${reason}`.trim() });
  return {};
});

workflow(Welcome, async (flow, { id, condition }) => {
  const { name } = flow.transact("read", Member, (tx) => tx.members.get(id) ?? {});
  const { sendsMail } = flow.transact("decide", Decision, (tx) => ({
    sendsMail: condition === "always" || tx.members.get(id)?.name.startsWith(condition),
  }));
  if (sendsMail) await flow.call(SendMail, { id, text: name, kind: condition });
  const { text } = await flow.signal(Noted);
  return flow.call(Greet, { id, name: text, kind: condition });
});

apply(SignedUp, (rows, member) => rows.members.put(member));
apply(Noted, (rows, note) => rows.notes.put(note));
