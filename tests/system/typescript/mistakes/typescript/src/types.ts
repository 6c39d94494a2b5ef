// The type check must refuse exactly the lines with a comment, and its error must contain that text.

import { apply, type Event, feature, type Flow, type Input, type Method } from "#onebox";
import { type Rows, type Sealed, type Tables, type Tx, type WholeRow, withoutMark } from "#onebox";
import { query, workflow } from "#onebox";
import { type Customer, Edited, type Folder, Join, Joined, Mailed, type Order } from "#schema";
import { type Line, Paid, Patched, Placed, Remind, SendMail, Text } from "#schema";

const payment = { id: "a", amount: 1 };
const line = { quantity: 1, cents: 2 };

export function passObjects(tx: Tx, flow: Flow, folder: Folder, untyped: any) {
  tx.record(Paid, payment); // amount is no field, and cents is missing
  tx.record(Paid, { ...payment, id: "b" }); // amount is no field
  tx.record(Placed, { lines: [line] }); // quantity is no field
  tx.signalWorkflow(1n, Paid, payment); // amount is no field
  tx.schedule(0n, Remind, payment); // text is missing
  tx.send(Remind, payment); // text is missing
  tx.send(Remind, {}, { reply: [Mailed, line] }); // id is missing
  tx.callEndpoint(SendMail, payment, { reply: [Mailed, {}] }); // to is missing
  flow.record(Paid, payment); // cents is missing
  flow.call(Remind, payment); // text is missing
  flow.call(Remind, {}).undoWith(Remind, () => payment); // text is missing
  tx.record(Paid, { id: "a", cents: 1, amount: 1 }); // 'amount' does not exist
  tx.record(Paid, { ...payment, cents: payment.amount });
  tx.record(Paid, { id: payment.id });
  tx.record(Paid, untyped);
  tx.record(Placed, { folder, details: payment, lines: [{ ...line, count: 1, note: undefined }] });
  tx.record(Placed, { folder: { state: "STATE_OPEN" } });
  tx.send(Remind, {}, { reply: [Mailed, payment] });
  tx.cancel(Remind, payment);
}

export function passInputOn<T>(tx: Tx, type: Event<T>, method: Method<T, Text>, input: Input<T>) {
  tx.record(type, input);
  tx.send(method, input);
}

export function copyValues(tx: Tx, flow: Flow, customer: Customer, { email: handle }: Sealed<Joined>) {
  const { id, email } = customer;
  tx.record(Edited, { id, contact: email }); // contact would keep a personal value
  tx.record(Edited, { contact: tx.customers.get(id)?.email ?? "" }); // contact would keep
  tx.record(Edited, id ? { id } : { contact: email }); // contact would keep
  tx.record(Edited, { contact: email.trim().toLowerCase() }); // contact would keep
  tx.record(Edited, { contact: tx.openPersonal(handle) }); // contact would keep
  tx.record(Placed, { lines: [{ note: email }] }); // lines.note would keep
  tx.record(Placed, { labels: new Map([["a", email]]) }); // labels would keep
  tx.record(Placed, { details: { to: [email] } }); // details.to would keep
  tx.schedule(0n, Remind, { id, text: email }); // text would keep
  tx.send(Remind, { text: email }); // text would keep
  flow.transact("a", Text, (tx) => ({ text: tx.openPersonal(handle) })); // text would keep
  tx.record(Edited, { id, contact: withoutMark(email) });
  tx.record(Edited, { id, contact: customer.city.trim() });
  tx.record(Joined, { ...customer, email: email.trim() });
  tx.callEndpoint(SendMail, { to: email }, { reply: [Mailed, { id }] });
}

type Lines = { first?: Line; all: Line[]; byName: Map<string, Line>; orders: Order[] };

export function respond(List: Method<Text, Lines>, Run: Method<Text, { response?: Lines }>) {
  query(List, () => ({ first: line })); // quantity is no field
  query(List, () => ({ all: [line] })); // quantity is no field
  query(List, () => ({ byName: new Map([["a", line]]) })); // quantity is no field
  query(List, (_, { text }) => (text ? { all: [] } : { orders: [{ line }] })); // quantity is no field
  feature(List, (tx) => ({ all: tx.orders.all().toArray().map(() => line) })); // quantity is no field
  workflow(Run, async () => ({ all: [line] })); // quantity is no field
  query(List, () => ({ all: [], other: 1 })); // 'never'
  query(List, () => ({ first: { cents: 1 }, all: [{ ...line, count: 1, note: undefined }] }));
  query(List, (reader) => ({ orders: reader.orders.all().toArray() }));
  workflow(Run, async () => ({ all: [{ cents: 1 }] }));
}

feature(Join, (tx, { email }) => ({ text: isTaken(tx, email) ? email : "" }));

const isTaken = (tables: Tables, email: string) => tables.customers.byEmail(email) !== undefined;
const customerOf = (tables: Tables, id: string) => tables.customers.get(id)!;
const save = (rows: Rows, order: WholeRow<Order>) => rows.orders.put(order);

apply(Joined, (rows, event) => {
  const { id, email, city } = customerOf(rows, event.id);
  rows.customers.put({ id, email, city });
  rows.customers.update(id, { ...event });
  save(rows, { id, contact: city, line: undefined });
  rows.orders.put({ id, contact: email, line: undefined }); // contact would keep
  rows.orders.update(id, { contact: email }); // contact would keep
  rows.orders.update(id, { contact: event.email }); // Handle<string>
  rows.orders.put({ id, contact: city, line }); // quantity is no field
  rows.orders.update(id, { line }); // quantity is no field
  if (rows.customers.byEmail(city)) return; // 'void'
});

apply(Edited, (rows, event) => {
  const { id, ...changes } = event;
  rows.orders.update(id, { ...event });
  rows.orders.update(id, changes);
  rows.orders.update(id, { line: event.line });
  rows.orders.update(id, { contact: event.contact }); // 'undefined' is not assignable
  rows.orders.update(id, { ...event, contact: undefined }); // 'undefined' is not assignable
  rows.orders.update(id, { ...event, other: 1 }); // 'never'
});

apply(Edited, (rows, { id, contact, line: _line, ...rest }) => {
  rows.customers.update(id, { city: contact }); // 'undefined' is not assignable
  rows.customers.update(id, { ...rest, city: contact }); // 'undefined' is not assignable
});

apply(Patched, (rows, { id, changes }) => changes && rows.orders.update(id, { ...changes }));

apply(Placed, (rows, { id, lines }) => {
  rows.shelves.put({ id, folders: lines.map(() => ({ state: "STATE_OPEN" })), states: new Map() });
  rows.shelves.put({ id, folders: [], states: new Map([[id, "STATE_OPEN"]]) });
});
