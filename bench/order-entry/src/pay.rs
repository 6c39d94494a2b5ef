//! Books the payment of a customer.

use onebox::prelude::*;

use crate::customers::{find_customer, not_found};
use crate::{
    Address, Customer, District, NotFound, Paid, Pay, PayRequest, PayResponse, Receipt, Tables,
    Warehouse,
};

/// Takes the address out of a row.
macro_rules! address {
    ($row:ident) => {
        Some(Address {
            street1: $row.street1,
            street2: $row.street2,
            city: $row.city,
            state: $row.state,
            zip: $row.zip,
        })
    };
}

impl Feature for Pay {
    fn run(tx: &mut Tx<'_>, request: PayRequest) -> Outcome<PayResponse> {
        let PayRequest {
            warehouse, district, customer_warehouse, customer_district, amount, ..
        } = request;
        let (Some(area), Some(house)) =
            (tx.districts().get((warehouse, district)), tx.warehouses().get(warehouse))
        else {
            return not_found("district");
        };
        let home = (customer_warehouse, customer_district);
        let payer = find_customer(tx, home, request.customer, &request.last)?;
        let (receipt, customer) = (tx.new_id(), payer.id);
        tx.record(Paid {
            receipt,
            warehouse,
            district,
            customer_warehouse,
            customer_district,
            customer,
            amount,
        });
        let noted = (payer.credit == "BC").then(|| tx.customers().get((home.0, home.1, customer)));
        Ok(PayResponse {
            customer,
            first: payer.first,
            middle: payer.middle,
            last: payer.last,
            phone: payer.phone,
            credit: payer.credit,
            since: payer.since,
            credit_limit: payer.credit_limit,
            discount: payer.discount,
            balance: payer.balance - i64::from(amount),
            data: noted.flatten().map(|it| beginning(&it.data, 200).into()).unwrap_or_default(),
            warehouse_address: address!(house),
            district_address: address!(area),
            customer_address: address!(payer),
        })
    }

    fn specs() -> Vec<Spec> {
        vec![
            spec("a payment needs a district")
                .when(PayRequest { district: 1, ..PayRequest::default() })
                .refused(NotFound { kind: "district".into() }),
        ]
    }
}

impl Apply for Paid {
    fn apply(self, rows: &mut Rows<'_>) {
        let Paid { warehouse, district, customer_warehouse, customer_district, customer, .. } =
            self;
        let (amount, mut data) = (i64::from(self.amount), String::new());
        rows.update_row(&warehouse, |house: &mut Warehouse| {
            house.ytd += amount;
            data = format!("{}    ", house.name);
        });
        rows.update_row(&(warehouse, district), |area: &mut District| {
            area.ytd += amount;
            data += &area.name;
        });
        let key = (customer_warehouse, customer_district, customer);
        rows.update_row(&key, |payer: &mut Customer| {
            payer.balance -= amount;
            payer.ytd += amount;
            payer.payments += 1;
            if payer.credit == "BC" {
                let notes = format!(
                    "{customer} {customer_district} {customer_warehouse} {district} {warehouse} \
                     {amount} {}",
                    payer.data
                );
                payer.data = beginning(&notes, 500).into();
            }
        });
        rows.put(&Receipt {
            id: self.receipt,
            customer_warehouse,
            customer_district,
            customer,
            warehouse,
            district,
            paid: Some(rows.now().into()),
            amount: self.amount,
            data: data.into(),
        });
    }
}

fn beginning(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}
