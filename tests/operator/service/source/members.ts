// Persons with a personal name.
import { apply, feature } from "#onebox";
import { Enrol, Enrolled, Leave } from "#schema";

feature(Enrol, (tx, member) => {
  tx.record(Enrolled, member);
  return {};
});
apply(Enrolled, (rows, member) => rows.members.put(member));

feature(Leave, (tx, { id }) => {
  tx.erasePerson(id);
  return {};
});
