//! The workload of `ledger simulate`: random transfers between a few accounts. The balances always
//! add up to zero.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox::Text;
use onebox::prelude::*;
use onebox::{Call, Random, Refusal, Service, Workload};

use crate::*;

const ACCOUNTS: [&str; 5] = ["bank", "ann", "bob", "cem", "eve"];

/// Random transfers and holds.
#[derive(Debug, Clone, Default)]
pub struct LedgerWorkload {
    has_accounts: bool,
    model: model::Model,
    transfers: u64,
}

fn request(random: &mut Random, id: u64) -> TransferRequest {
    let from = random.choose(&ACCOUNTS);
    let to = random.choose(&ACCOUNTS);
    let hold = random.below(3) == 0;
    TransferRequest {
        id: id.to_string().into(),
        from: from.into(),
        to: to.into(),
        amount: random.below(50) as i64 + 1,
        hold: hold.then(|| Duration::from_millis(1_000 + random.below(9_000) as i64)),
        note: Text::new(),
    }
}

impl Workload for LedgerWorkload {
    fn service(&self) -> Arc<dyn Service> {
        Arc::new(Ledger)
    }

    fn next_call(&mut self, client: usize, random: &mut Random) -> Call {
        if !self.has_accounts {
            let account = |id: &str| NewAccount {
                id: id.into(),
                currency: "EUR".into(),
                may_be_negative: id == "bank",
            };
            let accounts = ACCOUNTS.into_iter().map(account).collect();
            return Call::maybe_write::<OpenAccounts>(&OpenAccountsRequest { accounts });
        }
        self.transfers += 1;
        // Each client has its own ids. Sometimes it sends an earlier transfer again.
        let id = |number: u64| number * 64 + client as u64;
        let earlier = id(self.transfers.saturating_sub(random.below(40)));
        match random.below(100) {
            0..10 => Call::read::<GetBalances>(&GetBalancesRequest {
                accounts: ACCOUNTS.map(Text::from).to_vec(),
            }),
            10..15 => Call::read::<ListTransfers>(&ListTransfersRequest {
                account: random.choose(&ACCOUNTS).into(),
                page_size: random.below(3) as u32,
                ..ListTransfersRequest::default()
            }),
            15..17 => Call::write::<SetCreditLimit>(&SetCreditLimitRequest {
                tenant: random.choose(&["default", "other"]).into(),
                currency: "EUR".into(),
                limit: random.below(2_000) as i64,
            }),
            17..30 => Call::write::<SendTransfer>(&SendTransferRequest {
                id: id(self.transfers).to_string().into(),
                from: random.choose(&ACCOUNTS).into(),
                tenant: random.choose(&["default", "other"]).into(),
                to: random.choose(&["ann", "bob", "unknown"]).into(),
                amount: random.below(50) as i64 + 1,
            }),
            30..36 => {
                let TransferRequest { id, from, to, amount, note, .. } =
                    request(random, id(self.transfers));
                let at = Some(Timestamp { seconds: random.below(20) as i64 - 10, nanos: 0 });
                Call::write::<ImportTransfer>(&ImportTransferRequest {
                    id,
                    from,
                    to,
                    amount,
                    at,
                    note,
                })
            }
            36..60 => Call::write::<Transfer>(&request(random, id(self.transfers))),
            60..75 => {
                let mut transfers = Vec::new();
                for _ in 0..1 + random.below(5) {
                    transfers.push(request(random, id(self.transfers)));
                    self.transfers += 1;
                }
                let all_or_nothing = random.below(2) == 0;
                Call::maybe_write::<TransferBatch>(&TransferBatchRequest {
                    transfers,
                    all_or_nothing,
                })
            }
            75..90 => Call::maybe_write::<PostTransfer>(&PostTransferRequest {
                id: earlier.to_string().into(),
                amount: None,
            }),
            90..97 => {
                Call::write::<VoidTransfer>(&VoidTransferRequest { id: earlier.to_string().into() })
            }
            _ => Call::write::<ExpireTransfer>(&ExpireTransferRequest {
                id: earlier.to_string().into(),
            }),
        }
    }

    fn committed(&mut self, call: &Call, response: &[u8]) -> Result<(), String> {
        self.model.execute(call, response).ok_or_else(|| "the model decides otherwise".to_owned())
    }

    fn completed(&mut self, call: &Call, result: Result<&[u8], &Refusal>) {
        self.has_accounts |=
            result.is_ok_and(|response| call.response::<OpenAccounts>(response).is_some());
    }

    /// Checks that the balances add up to zero, that each one is the sum of its lines, and that
    /// held amounts belong to transfers whose time is not over.
    fn check_state(&self, state: &Reader<'_>) -> Result<(), String> {
        check_in_flight(state)?;
        let mut held: BTreeMap<Text, i64> = BTreeMap::new();
        for transfer in state.transfers().all().filter(|transfer| transfer.held > 0) {
            // Timers fire at the next tick of a leader.
            let late = Timestamp::from(state.now()) - Duration::from_secs(20);
            if transfer.until < Some(late) {
                return Err(format!("the hold of {transfer:?} should have ended"));
            }
            *held.entry(transfer.from).or_default() += transfer.held;
        }
        let mut changes: BTreeMap<Text, i64> = BTreeMap::new();
        for line in state.lines().all() {
            let sum = changes.entry(line.account.clone()).or_default();
            *sum += line.change;
            if *sum != line.balance {
                return Err(format!("the lines before {line:?} add up to {sum}"));
            }
        }
        let mut total = 0;
        for account in state.accounts().all() {
            check_order(state, &account)?;
            total += account.balance;
            let (held, sum) = (held.remove(&account.id), changes.remove(&account.id));
            let is_covered = account.may_be_negative || account.balance >= account.held;
            if (account.held, account.balance) != (held.unwrap_or(0), sum.unwrap_or(0))
                || !is_covered
            {
                return Err(format!(
                    "{account:?}, but {held:?} is held, and its lines add up to {sum:?}"
                ));
            }
        }
        if total == 0 { Ok(()) } else { Err(format!("the balances add up to {total}")) }
    }
}

/// Checks that the list of an account has each line once, with the backdated lines in their places.
fn check_order(state: &Reader<'_>, account: &Account) -> Result<(), String> {
    let listed: Vec<Line> = lines::after(state, account, 0, (None, 0)).collect();
    // `cluster reset-time` can disturb the times of the other lines.
    let is_sorted = listed.is_sorted_by(|one, next| match one.booked_after.or(next.booked_after) {
        Some(_) => one.position() < next.position(),
        None => one.number < next.number,
    });
    if is_sorted && listed.len() as u64 == account.lines {
        Ok(())
    } else {
        Err(format!("{account:?} lists {listed:?}"))
    }
}

/// Checks that the in-flight account has the sum of the transfers without a reply.
fn check_in_flight(state: &Reader<'_>) -> Result<(), String> {
    let waiting = state.sent_transfers().all().filter(|sent| sent.state() == SentState::InFlight);
    let sum: i64 = waiting.map(|sent| sent.amount).sum();
    let account = state.accounts().get(&clearing::in_flight("EUR")).unwrap_or_default();
    if account.balance == sum {
        Ok(())
    } else {
        Err(format!("{account:?}, but {sum} is in flight"))
    }
}
