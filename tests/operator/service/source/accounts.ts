// A part of the ledger's API. No method recognizes a repeated id, so a repetition moves money.
import { apply, feature, query, refuse, type Rows } from "#onebox";
import * as schema from "#schema";
import { addEntry } from "./tables.ts";
import { Transferred } from "./version.ts";

function book(rows: Rows, id: string, change: bigint) {
  rows.accounts.put({ id, balance: (rows.accounts.get(id)?.balance ?? 0n) + change });
}

feature(schema.Transfer, (tx, request) => {
  const available = tx.accounts.get(request.from)?.balance ?? 0n;
  if (request.from !== "bank" && available < request.amount) refuse(schema.NotEnoughMoney, {});
  tx.record(Transferred, request);
  return {};
});
apply(Transferred, (rows, event) => {
  book(rows, event.from, -event.amount);
  book(rows, event.to, event.amount);
  rows.transfers.put(event);
  addEntry(rows, event.id, event.to, event.amount);
});

feature(schema.SendTransfer, (tx, request) => {
  tx.record(schema.TransferSent, request);
  tx.send(schema.ReceiveTransfer, request, { tenant: request.tenant });
  return {};
});
apply(schema.TransferSent, (rows, event) => {
  book(rows, event.from, -event.amount);
  rows.sentTransfers.put(event);
});

feature(schema.ReceiveTransfer, (tx, request) => {
  tx.record(schema.TransferReceived, request);
  return {};
});
apply(schema.TransferReceived, (rows, event) => {
  book(rows, event.to, event.amount);
  rows.receivedTransfers.put(event);
});

query(schema.GetBalances, (reader, { accounts }) => ({
  balances: accounts.map((id) => reader.accounts.get(id) ?? { id }),
}));
