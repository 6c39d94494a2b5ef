// Persons with a personal name in a row, an index, a timer, a call and a run.
import { apply, feature, isFlowError, query, seconds, workflow } from "#onebox";
import { Enrol, Enrolled, FindMember, Greet, Greeted, Leave } from "#schema";
import { LogIn, LogOut, MailMembers, Members, SendMail } from "#schema";

feature(Enrol, (tx, member) => {
  tx.record(Enrolled, member);
  tx.schedule(tx.now() + seconds(3), Greet, member);
  return {};
});
apply(Enrolled, (rows, member) => rows.members.put({ ...member, greeting: "", greetings: 0 }));

feature(Greet, (tx, { id, name }) => {
  tx.record(Greeted, { id, greeting: name });
  return {};
});
apply(Greeted, (rows, { id, greeting }) => {
  const member = rows.members.get(id)!;
  rows.members.put({ ...member, greeting, greetings: member.greetings + 1 });
});

query(FindMember, (db, { name }) => db.members.byName(name) ?? {});

workflow(MailMembers, async (flow, { ids }) => {
  const { all } = flow.transact("members", Members, (tx) => ({
    all: ids.map((id) => tx.members.get(id)!),
  }));
  let value = 0n;
  for (const { id, name } of all) {
    try {
      await flow.call(SendMail, { member: id, name });
      value += 1n;
    } catch (error) {
      if (!isFlowError(error)) throw error;
    }
  }
  return { value };
});

feature(LogIn, (tx, { id }) => ({ token: tx.logIn(id) }));
feature(LogOut, (tx) => {
  tx.logOut();
  return {};
});

feature(Leave, (tx, { id }) => {
  tx.erasePerson(id);
  return {};
});
