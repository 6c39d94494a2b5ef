import { apply, feature } from "#onebox";
import { Paid, Pay } from "#schema";
import { findCustomer, notFound } from "./customers.ts";

feature(Pay, (tx, request) => {
  const { warehouse, district, customerWarehouse, customerDistrict, amount } = request;
  const districtAddress = tx.districts.get(warehouse, district) ?? notFound("district");
  const warehouseAddress = tx.warehouses.get(warehouse);
  const home: [number, number] = [customerWarehouse, customerDistrict];
  const payer = findCustomer(tx, home, request.customer, request.last);
  const { id: customer, first, middle, last, phone, credit, since, creditLimit, discount } = payer;
  tx.record(Paid, {
    receipt: tx.newId(), warehouse, district, customerWarehouse, customerDistrict, customer, amount,
  });
  const data = credit === "BC" ? tx.customers.get(...home, customer)!.data.slice(0, 200) : "";
  const balance = payer.balance - BigInt(amount);
  return {
    customer, first, middle, last, phone, credit, since, creditLimit, discount, balance, data,
    warehouseAddress, districtAddress, customerAddress: payer,
  };
});

apply(Paid, (rows, event) => {
  const { warehouse, district, customerWarehouse, customerDistrict, customer } = event;
  const amount = BigInt(event.amount);
  const house = rows.warehouses.get(warehouse)!;
  rows.warehouses.update(warehouse, { ytd: house.ytd + amount });
  const area = rows.districts.get(warehouse, district)!;
  rows.districts.update(warehouse, district, { ytd: area.ytd + amount });
  const payer = rows.customers.get(customerWarehouse, customerDistrict, customer)!;
  let { data } = payer;
  if (payer.credit === "BC") {
    const who = `${customer} ${customerDistrict} ${customerWarehouse}`;
    data = `${who} ${district} ${warehouse} ${amount} ${data}`.slice(0, 500);
  }
  rows.customers.update(customerWarehouse, customerDistrict, customer, {
    balance: payer.balance - amount,
    ytd: payer.ytd + amount,
    payments: payer.payments + 1,
    data,
  });
  rows.receipts.put({
    id: event.receipt, customerWarehouse, customerDistrict, customer, warehouse, district,
    paid: rows.now(), amount: event.amount, data: `${house.name}    ${area.name}`,
  });
});
