// Registration, logins and the account of the caller.

import { apply, feature, prepare, refuse, specs, type Tx } from "#onebox";
import { EmailTaken, GetUser, LogIn, LogOut, Password, Register } from "#schema";
import { Registered, UpdateUser, UsernameTaken, type UserRow, UserUpdated } from "#schema";

prepare(LogIn, {
  input: Password,
  read: (reader, { user }) => ({ hash: reader.users.byEmail(user!.email)?.hash }),
  prepare: ({ user }, { hash }, secrets) => ({
    hash: secrets.verifyPassword(user!.password, hash) ? hash : "",
  }),
});

feature(LogIn, (tx, { user, prepared }) => {
  const row = tx.users.byEmail(user!.email);
  // The password may have changed since the step `read`.
  if (!row || row.hash !== prepared?.hash) refuse("UNAUTHENTICATED", "wrong email or password");
  return withToken(row, tx.logIn(row.id));
});

feature(LogOut, (tx) => {
  tx.logOut();
  return {};
});

prepare(Register, {
  prepare: ({ user }, _, secrets) => ({ hash: secrets.hashPassword(user!.password) }),
});

feature(Register, (tx, { user, prepared }) => {
  const { username, email } = user!;
  checkUnique(tx, { username, email });
  const id = tx.newId();
  tx.record(Registered, { id, username, email, hash: prepared!.hash });
  return withToken(tx.users.get(id)!, tx.logIn(id));
});

prepare(UpdateUser, {
  prepare: ({ user }, _, secrets) => ({ hash: user!.password && secrets.hashPassword(user!.password) }),
});

feature(UpdateUser, (tx, { user, prepared }) => {
  const old = currentUser(tx);
  const row = { ...old, ...user, hash: prepared!.hash || old.hash };
  checkUnique(tx, row);
  tx.record(UserUpdated, row);
  if (row.hash === old.hash) return tx.select(GetUser, {});
  tx.endLogins(row.id);
  return withToken(row, tx.logIn(row.id));
});

apply(Registered, (rows, user) => rows.users.put({ ...user, bio: undefined, image: undefined }));
apply(UserUpdated, (rows, user) => rows.users.put(user));

/** An API key is a caller, too, but has no account. */
export function currentUser(tx: Tx): UserRow {
  const { name } = tx.caller();
  return (/^\d+$/.test(name) && tx.users.get(BigInt(name))) || refuse("UNAUTHENTICATED", "log in as a user");
}

function checkUnique(tx: Tx, row: { id?: bigint; username: string; email: string }): void {
  if ((tx.users.byUsername(row.username) ?? row).id !== row.id) refuse(UsernameTaken, {});
  if ((tx.users.byEmail(row.email) ?? row).id !== row.id) refuse(EmailTaken, {});
}

function withToken({ id, email, username, bio, image }: UserRow, token: string) {
  return { user: { id, email, username, bio, image, token } };
}

// The hash of "right", with the lowest cost.
const hash = "$argon2id$v=19$m=8,t=1,p=1$SXCSuML4lpc$ii9WhapyokDt4A+/2DCpWw";
const ann = { id: 1n, username: "ann", email: "ann@shop.example" };

specs(LogIn, (spec) => [
  spec("the password begins a login")
    .given(Registered, { ...ann, hash })
    .when({ user: { email: ann.email, password: "right" } })
    .returns({ user: { ...ann, token: "token" } })
    .logsIn(1n),
  spec("another password is refused")
    .given(Registered, { ...ann, hash })
    .when({ user: { email: ann.email, password: "guess" } })
    .refused("UNAUTHENTICATED"),
]);

specs(LogOut, (spec) => [spec("the login ends").asUser("1").when({}).returns({}).logsOut(1n)]);

specs(Register, (spec) => [
  spec("a username is unique")
    .given(Registered, ann)
    .when({ user: { username: "ann", email: "other@shop.example", password: "x" }, prepared: { hash } })
    .refused(UsernameTaken, {}),
]);
