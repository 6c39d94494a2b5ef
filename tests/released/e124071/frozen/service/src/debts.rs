//! The service `billing`, whose version 3 rebuilds a table.

use onebox::prelude::*;

onebox::schema!("billing.v1");

fn get(tables: &impl Tables, member: &str) -> GetDebtResponse {
    if tables.version() >= 3 { // newest build
        let Account { cents, changes, .. } = tables.accounts().get(member).unwrap_or_default(); // newest build
        return GetDebtResponse { cents, changes }; // newest build
    } // newest build
    GetDebtResponse { cents: tables.debts().get(member).unwrap_or_default().cents, changes: 0 }
}

fn add(rows: &mut Rows<'_>, member: String, change: i64) {
    let old = get(rows, &member);
    let cents = old.cents + change;
    if rows.version() >= 3 { return rows.put(&Account { member, cents, changes: old.changes + 1 }); } // newest build
    rows.put(&Debt { member, cents });
}

impl Feature for Charge {
    fn run(tx: &mut Tx<'_>, ChargeRequest { member, cents }: ChargeRequest) -> Outcome<ChargeResponse> {
        tx.record(Charged { member: member.clone(), cents });
        Ok(ChargeResponse { debt: get(tx, &member).cents })
    }

    fn specs() -> Vec<Spec> {
        let charged = Charged { member: "ann".into(), cents: 50 };
        vec![
            spec("charges add up")
                .given([charged.clone()])
                .when(ChargeRequest { member: "ann".into(), cents: 50 })
                .returns(ChargeResponse { debt: 100 })
                .records([charged]),
        ]
    }
}

impl Feature for Pay {
    fn run(tx: &mut Tx<'_>, PayRequest { member, cents }: PayRequest) -> Outcome<PayResponse> {
        tx.record(Paid { member, cents });
        Ok(PayResponse {})
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a payment is recorded")
                .when(PayRequest { member: "ann".into(), cents: 20 })
                .returns(PayResponse {})
                .records([Paid { member: "ann".into(), cents: 20 }]),
        ]
    }
}

impl Query for GetDebt {
    fn run(reader: &Reader<'_>, request: GetDebtRequest) -> Outcome<GetDebtResponse> {
        Ok(get(reader, &request.member))
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a new member has no debt")
                .when(GetDebtRequest { member: "ann".into() })
                .returns(GetDebtResponse::default()),
        ]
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
