// Customers sign up, log in and order.

import { apply, feature, prepare, query, refuse, seconds, time } from "#onebox";
import {
  Ban, Charged, GetName, GetNotice, LogIn, LogOut, Notified, Notify, Order, Ordered, Password, Remind, SignedUp, SignUp,
} from "#schema";

const cost = { memoryKib: 8, passes: 1 };
const terms = { roles: ["customer"] };

prepare(SignUp, {
  prepare: ({ password, imported }, _, secrets) => ({ hash: imported || secrets.hashPassword(password, cost) }),
});
feature(SignUp, (tx, { name, prepared }) => {
  tx.record(SignedUp, { name, hash: prepared!.hash });
  return { token: tx.logIn(`customer:${name}`, terms) };
});
apply(SignedUp, (rows, user) => rows.users.put(user));

prepare(LogIn, {
  input: Password,
  read: (reader, { name }) => ({ hash: reader.users.get(name)?.hash }),
  prepare: ({ password }, { hash }, secrets) => ({ hash: secrets.verifyPassword(password, hash, cost) ? hash : "" }),
});
feature(LogIn, (tx, { name, prepared }) => {
  if (!prepared?.hash) refuse("UNAUTHENTICATED", "wrong name or password");
  return { token: tx.logIn(`customer:${name}`, terms) };
});

feature(Ban, (tx, { name }) => {
  tx.endLogins(name);
  return {};
});

feature(Order, (tx, { item }) => {
  const id = tx.newId();
  tx.record(Ordered, { id, item });
  return { text: `${id} for ${tx.caller().name}` };
});
apply(Ordered, (rows, order) => rows.orders.put({ ...order, note: `suspected fraud ${order.id}` }));

query(GetName, (reader, { since }) => ({
  name: reader.caller().name,
  since,
  caching: "public, s-maxage=60, max-age=5",
  wait: seconds(30),
}));

feature(LogOut, (tx) => {
  tx.logOut();
  return {};
});

feature(Notify, (tx, { reader, text }) => {
  tx.record(Notified, { reader, text });
  return {};
});
apply(Notified, (rows, notice) => rows.notices.put(notice));

// The older a response is, the longer a browser keeps it without `Cache-Control`.
query(GetNotice, (reader, { caching }) => ({
  text: reader.notices.get(reader.caller().name)?.text ?? "no notice",
  modified: time("2000-01-01T00:00:00Z"),
  caching,
}));

feature(Remind, () => ({}));
feature(Charged, () => ({}));
