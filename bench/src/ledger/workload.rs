//! The transfers that all systems receive. A transfer is a function of its number, so the expected
//! balances follow from the number of transfers.

use std::fmt;
use std::str::FromStr;

use super::Result;

/// The number of accounts that pay most transfers of a skewed load.
pub(super) const HOT_ACCOUNTS: u64 = 20;

/// The shape of a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cell {
    /// The number of connections.
    pub(super) clients: u64,
    /// The requests in flight per connection.
    pub(super) depth: u64,
    /// The transfers per request.
    pub(super) batch: u64,
    /// The share of the transfers that a hot account pays.
    pub(super) hot_percent: u64,
    /// The ids of the transfers do not ascend.
    pub(super) has_random_ids: bool,
}

impl Cell {
    pub(super) const SINGLE: Cell =
        Cell { clients: 1, depth: 1, batch: 1, hot_percent: 0, has_random_ids: false };

    pub(super) const fn skewed(self) -> Cell {
        Cell { hot_percent: 90, ..self }
    }

    pub(super) const fn with_random_ids(self) -> Cell {
        Cell { has_random_ids: true, ..self }
    }
}

impl FromStr for Cell {
    type Err = &'static str;

    fn from_str(text: &str) -> std::result::Result<Cell, Self::Err> {
        if let Some(uniform) = text.strip_suffix("-skewed") {
            return uniform.parse().map(Cell::skewed);
        }
        if let Some(ascending) = text.strip_suffix("-random") {
            return ascending.parse().map(Cell::with_random_ids);
        }
        match text.split('x').map(str::parse::<u64>).collect::<Vec<_>>()[..] {
            [Ok(clients @ 1..), Ok(depth @ 1..), Ok(batch @ 1..)] => {
                Ok(Cell { clients, depth, batch, ..Cell::SINGLE })
            }
            _ => Err("write CLIENTSxDEPTHxBATCH, like 64x1x1, 4x2048x1-skewed or 2x1x100-random"),
        }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} client{}", self.clients, if self.clients > 1 { "s" } else { "" })?;
        if self.depth > 1 {
            write!(out, " × {} in flight", self.depth)?;
        }
        if self.batch > 1 {
            write!(out, ", batches of {}", self.batch)?;
        }
        out.write_str(if self.has_random_ids { ", random ids" } else { "" })?;
        out.write_str(if self.hot_percent > 0 { ", skewed" } else { "" })
    }
}

/// A load and its data.
#[derive(Debug, Clone, Copy)]
pub(super) struct Workload {
    pub(super) cell: Cell,
    pub(super) accounts: u64,
}

/// A transfer. All fields have a fixed width, so that encoding only copies bytes.
pub(super) struct Transfer {
    pub(super) id: [u8; 11],
    pub(super) payer: [u8; 8],
    pub(super) payee: [u8; 8],
    /// From 10 to 99.
    pub(super) amount: u8,
}

impl Transfer {
    pub(super) fn amount_digits(&self) -> [u8; 2] {
        [b'0' + self.amount / 10, b'0' + self.amount % 10]
    }
}

impl Workload {
    pub(super) fn transfer(&self, number: u64) -> Transfer {
        let (payer, payee, amount) = self.draw(number);
        Transfer {
            id: name(b't', if self.cell.has_random_ids { scatter(number) } else { number }),
            payer: name(b'a', payer),
            payee: name(b'a', payee),
            amount,
        }
    }

    /// Compares pairs of account and balance with the result of the first `transfers` transfers.
    pub(super) fn verify(&self, transfers: u64, balances: &[(u64, i64)]) -> Result {
        let mut expected = vec![0_i64; self.accounts as usize];
        for (payer, payee, amount) in (0..transfers).map(|number| self.draw(number)) {
            expected[payer as usize] -= i64::from(amount);
            expected[payee as usize] += i64::from(amount);
        }
        for &(account, found) in balances {
            let expected = expected[account as usize];
            if found != expected {
                return Err(format!("account {account} has {found} instead of {expected}").into());
            }
        }
        Ok(())
    }

    /// Verifies a text that lists the balances of all accounts in order.
    pub(super) fn verify_text(&self, transfers: u64, text: &str) -> Result {
        let balances: Vec<(u64, i64)> =
            (0..).zip(text.split_whitespace().flat_map(str::parse)).collect();
        if balances.len() as u64 != self.accounts {
            return Err(format!("expected {} balances: {text:.200}", self.accounts).into());
        }
        self.verify(transfers, &balances)
    }

    /// Returns the payer, the payee and the amount.
    fn draw(&self, number: u64) -> (u64, u64, u8) {
        let first = mix(number);
        let second = mix(first);
        let is_hot = mix(second) % 100 < self.cell.hot_percent;
        let payer = first % if is_hot { HOT_ACCOUNTS } else { self.accounts };
        let payee = (payer + 1 + second % (self.accounts - 1)) % self.accounts;
        (payer, payee, 10 + (number % 90) as u8)
    }
}

/// Maps the numbers of ten digits to each other, in an order that looks random (a Feistel network).
fn scatter(number: u64) -> u64 {
    const HALF: u64 = 100_000;
    let round = |(high, low): (u64, u64), _| (low, (high + mix(low) % HALF) % HALF);
    let (high, low) = (0..4).fold((number / HALF, number % HALF), round);
    high * HALF + low
}

fn mix(mut value: u64) -> u64 {
    for _ in 0..3 {
        value = value.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        value ^= value >> 32;
    }
    value
}

fn name<const N: usize>(letter: u8, mut number: u64) -> [u8; N] {
    let mut name = [letter; N];
    for digit in name[1..].iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verification_detects_lost_transfers_and_missing_accounts() {
        let workload = Workload { cell: Cell::SINGLE, accounts: 2 };
        let balances = if workload.draw(0).0 == 0 { "-10 10" } else { "10 -10" };
        assert!(workload.verify_text(1, balances).is_ok());
        assert!(workload.verify_text(2, balances).is_err());
        assert!(workload.verify_text(0, "0").is_err());
    }

    #[test]
    fn random_ids_are_unique_and_do_not_ascend() {
        let mut ids = Vec::from_iter((0..200_000).map(scatter));
        let ascents = ids.windows(2).filter(|pair| pair[0] < pair[1]).count();
        assert!((98_000..102_000).contains(&ascents), "{ascents}");
        ids.sort_unstable();
        assert!(ids.is_sorted_by(|left, right| left < right));
    }

    #[test]
    fn skewed_transfers_prefer_hot_payers() {
        let cell = "1x1x1-skewed".parse().unwrap();
        let workload = Workload { cell, accounts: 10_000 };
        let mut hot = 0;
        for (payer, payee, _) in (0..10_000).map(|number| workload.draw(number)) {
            assert_ne!(payer, payee);
            hot += u32::from(payer < HOT_ACCOUNTS);
        }
        assert!((8_800..9_200).contains(&hot), "{hot}");
    }
}
