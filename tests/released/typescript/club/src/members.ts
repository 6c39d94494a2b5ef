// Personal fields, a lookup by one of them, and the erasure of a person.

import { apply, feature, refuse } from "#onebox";
import { AddressTaken, Leave, SignedUp, SignUp } from "#schema";

feature(SignUp, (tx, request) => {
  if (tx.members.byEmail(request.email)) refuse(AddressTaken, {});
  const id = tx.newId();
  tx.record(SignedUp, { id, ...request });
  return tx.members.get(id)!;
});

feature(Leave, (tx, { id }) => {
  const value = !tx.isPersonErased(id);
  tx.erasePerson(id);
  return value;
});

apply(SignedUp, (rows, { id, email, details, locker }) => {
  rows.members.put({ id, email, details, locker });
});
