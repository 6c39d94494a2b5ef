// Passes the names of members to each kind of stored work.

import { apply, feature, hours, refuse, specs, workflow } from "#onebox";
import { Greet, Join, Joined, Meet, Met, NameTaken } from "#schema";

feature(Join, (tx, { id, name, plan, visits }) => {
  const other = tx.members.byName(name);
  if (other) refuse(NameTaken, { id: other.id, name });
  tx.record(Joined, { id, name, plan, visits });
  tx.schedule(tx.now() + hours(1), Greet, { id, name });
  tx.send(Greet, { id, name });
  return { id, name, plan };
});

apply(Joined, (rows, { id, name, plan, visits }) => {
  rows.members.put({ id, name, plan });
  for (let number = 0; number < visits; number++) rows.visits.put({ member: id, number });
});

feature(Greet, () => ({}));

workflow(Meet, async (flow, { guests }) => {
  flow.record(Met, { meeting: 1n, guests });
  await flow.sleep(hours(1));
  return {};
});

apply(Met, (rows, meeting) => rows.meetings.put(meeting));

specs(Join, (spec) => [
  spec("a name is unique")
    .given(Joined, { id: "ann", name: "Ann Lee" })
    .when({ id: "bob", name: "Ann Lee" })
    .refused(NameTaken, { id: "ann", name: "Ann Lee" }),
]);
