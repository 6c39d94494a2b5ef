// Personal fields, a lookup by one of them, and the erasure of a person.

import { apply, feature, refuse, specs } from "#onebox";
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

const email = "ann@club.example";

specs(SignUp, (spec) => [
  spec("a member signs up after the erasure of another one")
    .given(SignedUp, { id: 1n, email: "bob@club.example", locker: "a" })
    .givenErased(1n)
    .when({ email })
    .returns({ id: 2n, email })
    .records(SignedUp, { id: 2n, email }),
]);

specs(Leave, (spec) => [
  spec("a leaving member is erased").when({ id: 1n }).returns(true).erases(1n),
]);
