// The steps around a feature, and random values.

import { feature, prepare } from "#onebox";
import { LogIn, Session } from "#schema";

const cost = { memoryKib: 64, passes: 1 };

prepare(LogIn, {
  input: Session,
  read: (_, { hash }) => ({ hash }),
  prepare: ({ password }, { hash }, secrets) => ({
    hash: hash || secrets.hashPassword(password, cost),
    isValid: secrets.verifyPassword(password, hash || undefined, cost),
  }),
  finish: (session, { hash }, signer) => ({
    ...session,
    isSigned: signer.verify(hash, signer.sign(hash)),
  }),
});

// A replay must draw the same values.
feature(LogIn, (_, { prepared }) => ({
  ...prepared,
  id: crypto.randomUUID(),
  salt: crypto.getRandomValues(new Uint8Array(8)),
}));
