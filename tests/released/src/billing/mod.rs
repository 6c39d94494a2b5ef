//! The destination of the fines of the library. Its version 3 rebuilds a table.

use onebox::prelude::*;

onebox::schema!("billing.v1");

fn get(tables: &impl Tables, member: &str) -> GetDebtResponse {
    if tables.version() >= 3 {
        let Account { cents, changes, .. } = tables.accounts().get(member).unwrap_or_default();
        return GetDebtResponse { cents, changes };
    }
    GetDebtResponse { cents: tables.debts().get(member).unwrap_or_default().cents, changes: 0 }
}

fn add(rows: &mut Rows<'_>, member: String, change: i64) {
    let old = get(rows, &member);
    let cents = old.cents + change;
    if rows.version() >= 3 {
        return rows.put(&Account { member, cents, changes: old.changes + 1 });
    }
    rows.put(&Debt { member, cents });
}

impl Feature for Charge {
    fn run(
        tx: &mut Tx<'_>,
        ChargeRequest { member, cents }: ChargeRequest,
    ) -> Outcome<ChargeResponse> {
        tx.record(Charged { member: member.clone(), cents });
        Ok(ChargeResponse { debt: get(tx, &member).cents })
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Feature for Pay {
    fn run(tx: &mut Tx<'_>, PayRequest { member, cents }: PayRequest) -> Outcome<PayResponse> {
        tx.record(Paid { member, cents });
        Ok(PayResponse {})
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Query for GetDebt {
    fn run(reader: &Reader<'_>, request: GetDebtRequest) -> Outcome<GetDebtResponse> {
        Ok(get(reader, &request.member))
    }

    fn specs() -> Vec<Spec> {
        Vec::new()
    }
}

impl Apply for Charged {
    fn apply(self, rows: &mut Rows<'_>) {
        add(rows, self.member, self.cents);
    }
}

impl Apply for Paid {
    fn apply(self, rows: &mut Rows<'_>) {
        add(rows, self.member, -self.cents);
    }
}
