// Customers with a unique address.

import { apply, feature, refuse } from "#onebox";
import { Leave, SignedUp, SignUp, Visit, Visited } from "#schema";

feature(SignUp, (tx, customer) => {
  if (tx.customers.byEmail(customer.email)) refuse("ALREADY_EXISTS", "the address is taken");
  tx.record(SignedUp, customer);
  return {};
});

apply(SignedUp, (rows, customer) => rows.customers.put({ ...customer, visits: 0 }));

feature(Visit, (tx, { id }) => {
  if (!tx.customers.get(id)) refuse("NOT_FOUND", "there is no such customer");
  tx.record(Visited, { id });
  return {};
});

apply(Visited, (rows, { id }) => {
  const customer = rows.customers.get(id);
  if (customer) rows.customers.put({ ...customer, visits: customer.visits + 1 });
});

feature(Leave, (tx, { id }) => {
  tx.erasePerson(id);
  return {};
});
