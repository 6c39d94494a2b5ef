//! Transfers on a [`LocalReplica`] of the ledger, to count their allocations and instructions.

use std::sync::Arc;

use ledger::{Ledger, NewAccount, OpenAccountsRequest, TransferBatchRequest, TransferRequest};
use onebox::Text;
use onebox::private::prost::Message;
use onebox_replica::{Input, Limits};
use onebox_store::memory::MemoryDisk;

use crate::local_replica::{LocalReplica, Options, Random};

const ACCOUNTS: u64 = 2_000;

/// The transfers in each entry.
pub const ENTRY_TRANSFERS: u64 = 100;

/// Small, so that a short run includes flushes.
const FLUSH_BYTES: usize = 2 << 20;

/// A ledger with open accounts.
pub struct LocalLedger {
    replica: LocalReplica,
    random: Random,
    transfers: u64,
}

impl LocalLedger {
    /// Opens a replica in memory, and its accounts.
    pub fn open() -> LocalLedger {
        let limits = Limits { disk_free_min: 0, ..Limits::default() };
        let (disk, options) = (MemoryDisk::new(), Options { limits, flush_bytes: FLUSH_BYTES });
        let mut replica = LocalReplica::of_service(Arc::new(Ledger), Arc::new(disk), options);
        replica.open_session();
        let account =
            |n| NewAccount { id: account_id(n), currency: "EUR".into(), may_be_negative: true };
        let request = OpenAccountsRequest { accounts: (0..ACCOUNTS).map(account).collect() };
        let attempt = replica.attempt("OpenAccounts", request.encode_to_vec(), 0);
        replica.run(vec![attempt]);
        LocalLedger { replica, random: Random(3), transfers: 0 }
    }

    /// Encodes the next entries. Each has one batch, or one request per transfer.
    pub fn prepare(&mut self, entries: u64, in_batches: bool) -> Vec<Vec<Input>> {
        let entry = |_| {
            let transfers = Vec::from_iter((0..ENTRY_TRANSFERS).map(|_| self.next_transfer()));
            let (method, bodies) = if in_batches {
                let batch = TransferBatchRequest { transfers, all_or_nothing: true };
                ("TransferBatch", vec![batch.encode_to_vec()])
            } else {
                ("Transfer", transfers.iter().map(Message::encode_to_vec).collect())
            };
            let acknowledged = self.replica.sequence();
            bodies.into_iter().map(|it| self.replica.attempt(method, it, acknowledged)).collect()
        };
        (0..entries).map(entry).collect()
    }

    /// Executes, logs and commits the entries, and runs all jobs that they cause.
    ///
    /// # Panics
    /// Panics if a transfer fails.
    pub fn run(&mut self, entries: Vec<Vec<Input>>) {
        entries.into_iter().for_each(|inputs| self.replica.run(inputs));
        assert_eq!(self.replica.reply_counts().1, 0, "every request should succeed");
    }

    fn next_transfer(&mut self) -> TransferRequest {
        self.transfers += 1;
        let payer = self.random.number() % ACCOUNTS;
        let payee = (payer + 1 + self.random.number() % (ACCOUNTS - 1)) % ACCOUNTS;
        let (from, to) = (account_id(payer), account_id(payee));
        let id = format!("t{:010}", self.transfers).into();
        TransferRequest { id, from, to, amount: 10, ..TransferRequest::default() }
    }
}

fn account_id(number: u64) -> Text {
    format!("a{number:07}").into()
}
