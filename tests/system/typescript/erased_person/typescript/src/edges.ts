// Passes the names of members through a webhook and through the steps of a prepared call.

import { feature, prepare } from "#onebox";
import { Badge, Joined, PrintBadge, Rename } from "#schema";

feature(Rename, (tx, { member, name }) => {
  const renamed = { ...tx.members.get(member), id: member, name };
  tx.record(Joined, renamed);
  return renamed;
});

prepare(PrintBadge, {
  input: Badge,
  read: (reader, { id }) => ({ id, text: reader.members.get(id)?.name }),
  prepare: (_, badge) => badge,
  finish: ({ id, text }) => ({ id, text: `Dear ${text}` }),
});

feature(PrintBadge, (_, { id, prepared }) => ({ id, text: prepared?.text }));
