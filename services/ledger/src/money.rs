//! The rules that several methods share: which transfers are possible, and how they change
//! accounts.

use onebox::prelude::*;

use crate::{
    Account, BalanceTooLarge, CurrenciesDiffer, ExpireTransferRequest, Held, HoldIsOver,
    HoldTooLong, Line, NotEnoughMoney, NothingHeld, SameAccount, Tables, TransferDiffers,
    TransferRecord, TransferRequest, Transferred, UnknownAccount, UnknownTransfer, clearing, lines,
};

/// Returns an account.
pub(crate) fn account(tables: &impl Tables, id: &str) -> Outcome<Account> {
    match tables.accounts().get(id) {
        Some(account) => Ok(account),
        None => refuse(UnknownAccount { account: id.into() }),
    }
}

/// Returns a transfer that holds an amount.
pub(crate) fn pending(tables: &impl Tables, id: &str) -> Outcome<TransferRecord> {
    match tables.transfers().get(id) {
        Some(transfer) if transfer.held > 0 => Ok(transfer),
        Some(_) => refuse(NothingHeld { transfer: id.into() }),
        None => refuse(UnknownTransfer { transfer: id.into() }),
    }
}

/// Makes a transfer, unless it was made before. Returns its time.
pub(crate) fn transfer(tx: &mut Tx<'_>, request: TransferRequest) -> Outcome<Timestamp> {
    transfer_at(tx, request, None)
}

/// Like [`transfer`]. `at` is the original time of an imported transfer.
pub(crate) fn transfer_at(
    tx: &mut Tx<'_>,
    request: TransferRequest,
    at: Option<Timestamp>,
) -> Outcome<Timestamp> {
    if let Some(earlier) = tx.transfers().get(&request.id) {
        if !is_same(&earlier, &request) || (at.is_some() && at != earlier.at) {
            return refuse(TransferDiffers { transfer: request.id });
        }
        if earlier.until.is_some() && earlier.held == 0 && earlier.posted == 0 {
            return refuse(HoldIsOver { transfer: request.id });
        }
        return Ok(earlier.at.unwrap_or_default());
    }
    let TransferRequest { id, from, to, amount, hold, note } = request;
    clearing::require_ordinary(&from)?;
    clearing::require_ordinary(&to)?;
    if from == to {
        return refuse(SameAccount { transfer: id });
    }
    let (payer, payee) = (account(tx, &from)?, account(tx, &to)?);
    if payer.currency != payee.currency {
        return refuse(CurrenciesDiffer { transfer: id, from: payer.currency, to: payee.currency });
    }
    let remains = payer.balance.checked_sub(payer.held).and_then(|free| free.checked_sub(amount));
    let sums = (payer.held.checked_add(amount), payee.balance.checked_add(amount));
    let (Some(remains), (Some(_), Some(_))) = (remains, sums) else {
        return refuse(BalanceTooLarge { transfer: id });
    };
    if remains < 0 && !payer.may_be_negative {
        let available = payer.balance - payer.held;
        return refuse(NotEnoughMoney { transfer: id, account: from, available, wanted: amount });
    }
    let now = Timestamp::from(tx.now());
    match hold {
        None => tx.record(Transferred { id, from, to, amount, note, at }),
        Some(hold) if hold < Duration::from_secs(1) || hold > Duration::from_days(366) => {
            return refuse(HoldTooLong { transfer: id });
        }
        Some(hold) => {
            let until = now + hold;
            tx.schedule(until, &ExpireTransferRequest { id: id.clone() });
            tx.record(Held { id, from, to, amount, note, until: Some(until) });
        }
    }
    Ok(at.unwrap_or(now))
}

fn is_same(earlier: &TransferRecord, request: &TransferRequest) -> bool {
    let hold = earlier.until.map(|until| until - earlier.at.unwrap_or_default());
    (&earlier.from, &earlier.to, earlier.amount, &earlier.note, hold)
        == (&request.from, &request.to, request.amount, &request.note, request.hold)
}

/// Moves an amount between the accounts of a transfer.
pub(crate) fn move_amount(rows: &mut Rows<'_>, transfer: &TransferRecord, amount: i64) {
    move_amount_at(rows, transfer, amount, None);
}

/// Like [`move_amount`]. `at` is the original time of an imported transfer.
pub(crate) fn move_amount_at(
    rows: &mut Rows<'_>,
    transfer: &TransferRecord,
    amount: i64,
    at: Option<Timestamp>,
) {
    for (id, change) in [(&transfer.from, -amount), (&transfer.to, amount)] {
        let account = existing(rows, id);
        let account =
            Account { balance: account.balance + change, lines: account.lines + 1, ..account };
        let line = Line {
            account: id.clone(),
            number: account.lines,
            at: at.or(Some(rows.now().into())),
            transfer: transfer.id.clone(),
            change,
            balance: account.balance,
            note: transfer.note.clone(),
            booked_after: None,
        };
        if at.is_some() {
            lines::put_imported(rows, line)
        } else {
            rows.put(&line)
        }
        rows.put(&account);
    }
}

/// Holds an amount on an account. A negative amount frees it.
pub(crate) fn hold(rows: &mut Rows<'_>, id: &str, amount: i64) {
    let account = existing(rows, id);
    rows.put(&Account { held: account.held + amount, ..account });
}

fn existing(rows: &Rows<'_>, id: &str) -> Account {
    rows.accounts().get(id).expect("the accounts of a transfer exist")
}
