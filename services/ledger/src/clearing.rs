//! The accounts that keep the sum of each tenant at zero while money moves between tenants.
//!
//! ```text
//!            tenant a                                  tenant b
//! send       payer          -> @in-flight/EUR
//! receive                                              @tenant/a/EUR -> payee
//! settle     @in-flight/EUR -> @tenant/b/EUR
//! or refund  @in-flight/EUR -> payer
//! ```

use onebox::Text;
use onebox::prelude::*;

use crate::{Account, BalanceTooLarge, ReservedAccount, Tables, TransferRecord, money};

/// Returns the account with the amounts whose reply has not arrived.
pub(crate) fn in_flight(currency: &str) -> Text {
    format!("@in-flight/{currency}").into()
}

/// Returns the account with the amounts sent to a tenant, minus those received from that tenant.
pub(crate) fn of_tenant(tenant: &str, currency: &str) -> Text {
    format!("@tenant/{tenant}/{currency}").into()
}

/// Refuses the name of a clearing account. Clients can read these accounts, but not change them.
pub(crate) fn require_ordinary(account: &str) -> Outcome<()> {
    if account.starts_with('@') {
        return refuse(ReservedAccount { account: account.into() });
    }
    Ok(())
}

/// Returns the tenant that sent a message. Refuses clients, which have all roles without
/// authentication.
pub(crate) fn sender(tx: &Tx<'_>) -> Outcome<Text> {
    let reason = "this method accepts only messages; call SendTransfer";
    let sender = tx.caller().service().map(|sender| sender.tenant.into());
    sender.ok_or_else(|| Refusal::platform(Code::PermissionDenied, reason))
}

/// One step of a transfer between tenants: an amount moves from or to a clearing account.
pub(crate) struct Posting<'p> {
    pub(crate) transfer: &'p str,
    pub(crate) from: Text,
    pub(crate) to: Text,
    pub(crate) currency: &'p str,
    pub(crate) amount: i64,
}

impl Posting<'_> {
    /// Refuses the posting if a balance would exceed 64 bits.
    pub(crate) fn check(&self, tables: &impl Tables) -> Outcome<()> {
        let [from, to] =
            [&self.from, &self.to].map(|id| tables.accounts().get(id).unwrap_or_default());
        let remains = (from.balance - from.held).checked_sub(self.amount);
        if remains.is_none() || to.balance.checked_add(self.amount).is_none() {
            return refuse(BalanceTooLarge { transfer: self.transfer.into() });
        }
        Ok(())
    }

    /// Moves the amount. Opens a clearing account at its first use.
    pub(crate) fn apply(self, rows: &mut Rows<'_>) {
        let Posting { transfer, from, to, currency, amount } = self;
        for id in [&from, &to] {
            if rows.accounts().get(id).is_none() {
                let (id, currency) = (id.clone(), currency.into());
                rows.put(&Account { id, currency, may_be_negative: true, ..Account::default() });
            }
        }
        let record = TransferRecord { id: transfer.into(), from, to, ..Default::default() };
        money::move_amount(rows, &record, amount);
    }
}
