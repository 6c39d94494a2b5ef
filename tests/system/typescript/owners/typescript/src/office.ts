// Passes personal values through `apply`, replies and a workflow over several customers.

import { apply, feature, isFlowError, refuse, specs, workflow } from "#onebox";
import { Act, Customers, Hired, Invoice, NameTaken, Noted, Released } from "#schema";
import { Replied, SendMail, SignedUp, SignUp } from "#schema";

const same = <T>(a: T, b: T) => a === b;
const isDeepEqual = <T>(a: T, b: T): boolean =>
  typeof a === "object" && a !== null
    ? Object.keys(a).every((key) => isDeepEqual(a[key as keyof T], b[key as keyof T]))
    : a === b;
const isCase = <T>(a: T, b: T) => {
  switch (a) {
    case b:
      return true;
    default:
      return false;
  }
};

feature(SignUp, (tx, request) => {
  const other = tx.customers.byName(request.name);
  if (other) refuse(NameTaken, { id: other.id, name: other.name });
  const customer = { ...request, id: tx.newId() };
  tx.record(SignedUp, customer);
  return customer;
});

feature(Act, (tx, { id, action, run }) => {
  const name = tx.customers.get(id)?.name ?? "";
  if (action === "erase") tx.erasePerson(id, "customer");
  else if (action === "dismiss") tx.erasePerson(id, "employee");
  else if (action === "release") tx.signalWorkflow(run, Released, { id, name });
  else if (action === "mail") {
    tx.callEndpoint(SendMail, { customer: id, text: name }, { reply: [Replied, { id }] });
  } else tx.record(Hired, { id, name, copiesRow: action === "copy" });
  return {};
});

feature(Replied, (tx, { id, response, refusal }) => {
  const name = tx.customers.get(id)?.name;
  tx.record(Noted, { id, name, note: response?.text ?? refusal });
  return {};
});

workflow(Invoice, async (flow, { plan }) => {
  if (plan === "signalled") {
    const { id, name } = await flow.signal(Released);
    await flow.call(SendMail, { customer: id, text: name, kind: plan });
    return {};
  }
  const { all } = flow.transact("customers", Customers, (tx) => ({
    all: [...tx.customers.all()].toSorted((a, b) => (a.name < b.name ? -1 : 1)),
  }));
  if (plan === "first") return { all: all.slice(0, 1) };
  if (plan.startsWith("distinct names")) {
    const list = plan.endsWith("of one") ? [all[0], { ...all[0] }] : all;
    const equals = plan.endsWith("deeply") ? isDeepEqual : plan.endsWith("by case") ? isCase : same;
    return { all: list.filter((a, at) => list.findIndex((b) => equals(a.name, b.name)) === at) };
  }
  if (plan === "another person") await flow.call(SendMail, { customer: 99n, text: all[0].name });
  for (const { id, name } of all) {
    await flow.signal(Released);
    try {
      const { text } = await flow.call(SendMail, { customer: id, text: name, kind: plan });
      flow.transact("note", (tx) => {
        tx.record(Noted, { id, name, note: tx.openPersonal(text)?.toUpperCase() });
      });
    } catch (error) {
      if (plan === "uncaught" || !isFlowError(error)) throw error;
    }
  }
  return structuredClone({ all });
});

apply(SignedUp, (rows, customer) => rows.customers.put({ ...customer, note: "" }));
apply(Noted, (rows, { id, name, note }) => rows.customers.update(id, { name, note }));
apply(Hired, (rows, { id, name, copiesRow }) => {
  const employee = rows.employees.get(id);
  if (copiesRow && employee && same(employee.name, rows.customers.get(id)!.name)) return;
  rows.employees.put({ id, name: copiesRow ? rows.customers.get(id)!.name : name });
});
apply(Released, () => {});

specs(Act, (spec) => [
  spec("the erasure of an employee keeps the customer with the same id")
    .given(SignedUp, { id: 1n, name: "Ann" })
    .givenErased(1n, "employee")
    .when({ id: 1n, action: "erase" })
    .returns({})
    .erases(1n, "customer"),
]);
