// Moves an amount from one account to another, or holds it.

import { apply, asRefusal, days, feature, refuse, seconds } from "#onebox";
import type { Rows, Timestamp, Tx } from "#onebox";
import { BalanceTooLarge, CurrenciesDiffer, ExpireTransfer, Held, HoldIsOver } from "#schema";
import { HoldTooLong, NotEnoughMoney, SameAccount, Transfer, TransferBatch } from "#schema";
import { TransferDiffers, type TransferRecord, type TransferRequest, Transferred } from "#schema";
import { account, requireOrdinary } from "./accounts.ts";

export const BALANCE_MAX = 2n ** 63n - 1n;
const BALANCE_MIN = -(2n ** 63n);

feature(Transfer, (tx, request) => ({ at: transfer(tx, request) }));

feature(TransferBatch, (tx, { transfers, allOrNothing }) => ({
  results: transfers.map((request) => {
    try {
      transfer(tx, request);
      return {};
    } catch (error) {
      if (allOrNothing) throw error;
      const { refusal, reason } = asRefusal(error);
      return { refusal, message: reason };
    }
  }),
}));

/** Makes a transfer, unless it was made before. Returns its time. */
function transfer(tx: Tx, request: TransferRequest): Timestamp {
  const { id, from, to, amount, hold } = request;
  const earlier = tx.transfers.get(id);
  if (earlier) return repeated(earlier, request);
  requireOrdinary(from);
  requireOrdinary(to);
  if (from === to) refuse(SameAccount, { transfer: id });
  const payer = account(tx, from);
  const payee = account(tx, to);
  if (payer.currency !== payee.currency) {
    refuse(CurrenciesDiffer, { transfer: id, from: payer.currency, to: payee.currency });
  }
  const available = payer.balance - payer.held;
  const isTooHigh = payer.held + amount > BALANCE_MAX || payee.balance + amount > BALANCE_MAX;
  if (isTooHigh || available - amount < BALANCE_MIN) refuse(BalanceTooLarge, { transfer: id });
  if (available < amount && !payer.mayBeNegative) {
    refuse(NotEnoughMoney, { transfer: id, account: from, available, wanted: amount });
  }
  const now = tx.now();
  if (hold === undefined) {
    tx.record(Transferred, { ...request, at: undefined });
  } else {
    if (hold < seconds(1) || hold > days(366)) refuse(HoldTooLong, { transfer: id });
    tx.schedule(now + hold, ExpireTransfer, { id });
    tx.record(Held, { ...request, until: now + hold });
  }
  return now;
}

function repeated(earlier: TransferRecord, request: TransferRequest): Timestamp {
  const { at = 0n, until, held, posted } = earlier;
  const fields = ["from", "to", "amount", "note"] as const;
  if (fields.some((it) => earlier[it] !== request[it]) || request.hold !== (until && until - at)) {
    refuse(TransferDiffers, { transfer: request.id });
  }
  if (until && held === 0n && posted === 0n) refuse(HoldIsOver, { transfer: request.id });
  return at;
}

apply(Transferred, (rows, event) => {
  if (event.at !== undefined) throw new Error("only the Rust ledger imports transfers");
  const { id, from, to, amount, note } = event;
  moveAmount(rows, event, amount);
  const at = rows.now();
  rows.transfers.put({ id, from, to, amount, note, at, until: undefined, held: 0n, posted: 0n });
});

export function moveAmount(rows: Rows, transfer: Transferred, amount: bigint): void {
  book(rows, transfer.from, transfer, -amount);
  book(rows, transfer.to, transfer, amount);
}

function book(rows: Rows, id: string, { id: transfer, note }: Transferred, change: bigint): void {
  const row = account(rows, id);
  const balance = (row.balance += change);
  const number = (row.lines += 1n);
  rows.lines.put({
    account: id,
    number,
    at: rows.now(),
    transfer,
    change,
    balance,
    note,
    bookedAfter: undefined,
  });
  rows.accounts.put(row);
}
