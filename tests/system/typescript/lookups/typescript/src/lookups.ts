// Saves members whose address, seat and phone no other member has.

import { apply, feature, refuse } from "#onebox";
import { Erase, Save, Saved } from "#schema";

feature(Save, (tx, { members, isCareless }) => {
  for (const member of members) {
    const holders = [tx.members.byEmail(member.email)];
    const old = tx.members.get(member.id);
    if (!old && tx.members.bySeatIsComplete()) holders.push(tx.members.bySeat(member.seat));
    if (!old && tx.members.byPhoneIsComplete()) holders.push(tx.members.byPhone(member.phone));
    if (!isCareless && holders.some((it) => it && it.id !== member.id)) {
      refuse("ALREADY_EXISTS", "a value is taken");
    }
    tx.record(Saved, { members: [member] });
  }
  return {};
});

feature(Erase, (tx, { id }) => {
  tx.erasePerson(id);
  return {};
});

apply(Saved, (rows, { members }) => {
  for (const member of members) rows.members.put(member);
});
