import { apply, feature, prepare, refuse, specs } from "#onebox";
import { LoggedIn, LoggedOut, LogIn, LogOut, Password, SignedUp, SignUp } from "#schema";

prepare(SignUp, {
  prepare: ({ password }, _, secrets) => ({ hash: secrets.hashPassword(password) }),
});

prepare(LogIn, {
  input: Password,
  read: (reader, { name }) => ({ hash: reader.users.get(name)?.hash }),
  prepare: ({ password }, { hash }, secrets) => ({
    matchedHash: secrets.verifyPassword(password, hash) ? hash : "",
    session: crypto.randomUUID(),
  }),
  // A repeated idempotency key returns the session of the first request, whatever the password.
  finish: ({ session }, prepared, signer) =>
    session === prepared.session ? { session, token: signer.sign(session) } : {},
});

feature(LogIn, (tx, { name, prepared }) => {
  // The password may have changed since the step `read`.
  if (!prepared?.matchedHash || prepared.matchedHash !== tx.users.get(name)?.hash) {
    refuse("UNAUTHENTICATED", "wrong name or password");
  }
  tx.record(LoggedIn, { session: prepared.session, name });
  return { session: prepared.session };
});

feature(SignUp, (tx, { name, prepared }) => {
  if (tx.users.get(name)) refuse("ALREADY_EXISTS", "the name is taken");
  const id = crypto.randomUUID();
  tx.record(SignedUp, { name, id, hash: prepared?.hash });
  return { id };
});

prepare(LogOut, {
  prepare: ({ session, token }, _, secrets) => ({ isValid: secrets.verify(session, token) }),
});

feature(LogOut, (tx, { session, prepared }) => {
  if (!prepared?.isValid) refuse("UNAUTHENTICATED", "wrong token");
  tx.record(LoggedOut, { session });
  return {};
});

apply(SignedUp, (rows, event) => rows.users.put(event));
apply(LoggedIn, (rows, event) => rows.sessions.put(event));
apply(LoggedOut, (rows, { session }) => rows.sessions.delete(session));

// Random values and signatures are the same in each run of a spec.
const id = "5108785f-cb68-4b64-921d-a6a61c88bf30";
const session = "82878ed8-a480-4e41-b756-36820e05a934";
const token = "d022e716a4da4b7766b125bba60613c576784818ae92d04a4782cf990051ba00";
// The hash of "right", from the reference implementation of Argon2, with the lowest cost.
const hash = "$argon2id$v=19$m=8,t=1,p=1$SXCSuML4lpc$ii9WhapyokDt4A+/2DCpWw";

specs(SignUp, (spec) => [
  spec("a user gets a random id")
    .given(SignedUp, { name: "bob" })
    .when({ name: "ann", password: "right", prepared: { hash } })
    .returns({ id })
    .records(SignedUp, { name: "ann", id, hash }),
]);

specs(LogIn, (spec) => [
  spec("the password begins a session")
    .given(SignedUp, { name: "ann", hash })
    .when({ name: "ann", password: "right" })
    .returns({ session, token })
    .records(LoggedIn, { session, name: "ann" }),
  spec("another password is refused")
    .given(SignedUp, { name: "ann", hash })
    .when({ name: "ann", password: "guess" })
    .refused("UNAUTHENTICATED"),
]);
