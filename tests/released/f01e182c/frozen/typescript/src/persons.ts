// Two kinds of persons, their erasure, and logins.

import { apply, days, feature, type Login, prepare, query, refuse, specs } from "#onebox";
import { AddressTaken, GetMe, Hire, Hired, Leave, LogIn, LogOut } from "#schema";
import { Password, SignedUp, SignUp } from "#schema";

const cost = { memoryKib: 64, passes: 1 };
const terms: Login = { roles: ["customer"], lifetime: days(400) };

prepare(SignUp, {
  prepare: ({ password }, _, secrets) => ({ hash: secrets.hashPassword(password, cost) }),
  finish: (session, { hash }, signer) => (signer.verify(hash, signer.sign(hash)) ? session : {}),
});

feature(SignUp, (tx, { email, prepared }) => {
  if (tx.customers.byEmail(email)) refuse(AddressTaken, {});
  const id = tx.newId();
  tx.record(SignedUp, { id, email, hash: prepared?.hash });
  return { id, token: tx.logIn(`customer:${id}`, terms) };
});

prepare(LogIn, {
  input: Password,
  read: (reader, { email }) => ({ hash: reader.customers.byEmail(email)?.hash }),
  prepare: ({ password }, { hash }, secrets) => ({
    hash: secrets.verifyPassword(password, hash || undefined, cost) ? hash : "",
  }),
});

feature(LogIn, (tx, { email, prepared }) => {
  const row = tx.customers.byEmail(email);
  if (!row || row.hash !== prepared?.hash) refuse("UNAUTHENTICATED", "wrong address or password");
  return { id: row.id, token: tx.logIn(`customer:${row.id}`, terms) };
});

feature(LogOut, (tx) => {
  tx.logOut();
  return {};
});

query(GetMe, (reader) => {
  const digits = /^customer:(\d+)$/.exec(reader.caller().name)?.[1] ?? "0";
  const { id, email } = reader.customers.get(BigInt(digits)) ?? refuse("NOT_FOUND", "log in");
  return { id, email };
});

feature(Leave, (tx, { id }) => {
  if (tx.isPersonErased(id, "customer")) refuse("NOT_FOUND", "the customer has left");
  tx.endLogins(`customer:${id}`);
  tx.erasePerson(id, "customer");
  return {};
});

feature(Hire, (tx, clerk) => {
  tx.record(Hired, clerk);
  return {};
});

apply(SignedUp, (rows, customer) => rows.customers.put(customer));
apply(Hired, (rows, clerk) => rows.clerks.put(clerk));

const email = "ann@rental.example";
// The hash of "right", with the lowest cost.
const prepared = { hash: "$argon2id$v=19$m=8,t=1,p=1$SXCSuML4lpc$ii9WhapyokDt4A+/2DCpWw" };
export const ann = { id: 1n, email, ...prepared };

specs(SignUp, (spec) => [
  spec("a new customer is logged in")
    .about("The spec sets the `prepared` field, and so skips the hash.")
    .nextId(7n)
    .when({ email, password: "right", prepared })
    .returns({ id: 7n, token: "token" })
    .records(SignedUp, { ...ann, id: 7n })
    .logsIn("customer:7", terms),
  spec("the erasure of a clerk keeps the customer with the same id")
    .given(SignedUp, ann)
    .givenErased(1n, "clerk")
    .when({ email, password: "right", prepared })
    .refused(AddressTaken, {}),
]);

specs(LogIn, (spec) => [
  spec("the password begins a login")
    .given(SignedUp, ann)
    .when({ email, password: "right" })
    .returns({ id: 1n, token: "token" })
    .logsIn("customer:1", terms),
  spec("a wrong password is refused")
    .given(SignedUp, ann)
    .when({ email, password: "wrong" })
    .refused("UNAUTHENTICATED"),
]);

specs(Leave, (spec) => [
  spec("a leaving customer is erased")
    .when({ id: 1n })
    .returns({})
    .logsOut("customer:1")
    .erases(1n, "customer"),
]);
