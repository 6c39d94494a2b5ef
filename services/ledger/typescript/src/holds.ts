// Posts or frees an amount that a transfer holds.

import { apply, feature, refuse, type Rows, type Tables, type Tx } from "#onebox";
import { BalanceTooLarge, ExpireTransfer, Held, HoldEnded, HoldPosted, LessHeld } from "#schema";
import { NothingHeld, PostTransfer, StillHeld, type TransferRecord } from "#schema";
import { UnknownTransfer, VoidTransfer } from "#schema";
import { account } from "./accounts.ts";
import { BALANCE_MAX, moveAmount } from "./transfer.ts";

feature(PostTransfer, (tx, { id, amount: wanted }) => {
  const earlier = tx.transfers.get(id);
  if (earlier && earlier.posted === (wanted ?? earlier.amount)) return {};
  const { held, to } = pending(tx, id);
  const amount = wanted ?? held;
  if (amount > held) refuse(LessHeld, { transfer: id, held, wanted: amount });
  if (account(tx, to).balance + amount > BALANCE_MAX) refuse(BalanceTooLarge, { transfer: id });
  tx.cancel(ExpireTransfer, { id });
  tx.record(HoldPosted, { id, amount });
  return {};
});

feature(VoidTransfer, (tx, { id }) => end(tx, pending(tx, id)));

feature(ExpireTransfer, (tx, { id }) => {
  const transfer = pending(tx, id);
  // Clients can send this request, too, but not before the time is over.
  if ((transfer.until ?? 0n) > tx.now()) refuse(StillHeld, { transfer: id });
  return end(tx, transfer);
});

function pending(tables: Tables, id: string): TransferRecord {
  const transfer = tables.transfers.get(id) ?? refuse(UnknownTransfer, { transfer: id });
  return transfer.held > 0n ? transfer : refuse(NothingHeld, { transfer: id });
}

function end(tx: Tx, { id }: TransferRecord): object {
  tx.cancel(ExpireTransfer, { id });
  tx.record(HoldEnded, { id });
  return {};
}

apply(Held, (rows, event) => {
  hold(rows, event.from, event.amount);
  rows.transfers.put({ ...event, at: rows.now(), held: event.amount, posted: 0n });
});

apply(HoldPosted, (rows, { id, amount }) => {
  const transfer = pending(rows, id);
  hold(rows, transfer.from, -transfer.held);
  moveAmount(rows, transfer, amount);
  rows.transfers.update(id, { held: 0n, posted: amount });
});

apply(HoldEnded, (rows, { id }) => {
  const transfer = pending(rows, id);
  hold(rows, transfer.from, -transfer.held);
  rows.transfers.update(id, { held: 0n });
});

function hold(rows: Rows, id: string, amount: bigint): void {
  const row = account(rows, id);
  rows.accounts.put({ ...row, held: row.held + amount });
}
