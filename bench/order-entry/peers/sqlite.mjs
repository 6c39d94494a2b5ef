// @ts-check
// The same API on SQLite: one process, one commit with a sync for each request.
// Usage: node sqlite.mjs FILE PORT
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";

/** @typedef {any} Untyped A request, a row or a statement. */
/** @typedef {{ item: number, supplier: number, quantity: number }} Wanted */

const Database = createRequire(import.meta.url)("better-sqlite3");
const db = new Database(process.argv[2]);
db.exec("pragma journal_mode = wal; pragma synchronous = full; pragma cache_size = -524288; pragma wal_autocheckpoint = 16000");
db.exec(readFileSync(new URL("tables.sql", import.meta.url), "utf8").replaceAll("));", ")) without rowid;"));

const statements = new Map();
/** @type {(text: string) => Untyped} */
const sql = (text) => statements.get(text) ?? statements.set(text, db.prepare(text)).get(text);
const ADDRESS = "street1, street2, city, state, zip";
const STOCK = Array.from({ length: 10 }, (_, at) => sql(`select quantity, data, info${at + 1} as info from stock where warehouse = ? and item = ?`));
const HOUSE = sql(`select name, ${ADDRESS} from warehouses where id = ?`);
const AREA = sql(`select name, ${ADDRESS} from districts where warehouse = ? and id = ?`);
const PAYER = sql(`select id, first, middle, last, ${ADDRESS}, phone, since, credit, credit_limit, discount, balance,
  iif(credit = 'BC', data, '') as data from customers where warehouse = ? and district = ? and id = ?`);
class Refusal extends Error {}

/** @param {number} w @param {number} d @param {string} last @returns {number} */
function byName(w, d, last) {
  const ids = sql("select id from customers where warehouse = ? and district = ? and last = ? order by first").pluck().all(w, d, last);
  return ids[(ids.length - 1) >> 1];
}

/** @type {Record<string, (request: Untyped) => unknown>} */
const methods = {
  /** @param {{ warehouse: number, district: number, customer: number, lines: Wanted[] }} request */
  orders({ warehouse: w, district: d, customer, lines }) {
    const head = sql(`select last, credit, discount, h.tax as warehouseTax, a.tax as districtTax, next_order as orderId
      from customers c join warehouses h on h.id = c.warehouse join districts a on a.warehouse = c.warehouse and a.id = c.district
      where c.warehouse = ? and c.district = ? and c.id = ?`).get(w, d, customer);
    head.entered = new Date().toISOString();
    sql("update districts set next_order = next_order + 1 where warehouse = ? and id = ?").run(w, d);
    sql("insert into orders values (?, ?, ?, ?, ?, 0, ?, ?)").run(w, d, head.orderId, customer, head.entered, lines.length, +lines.every((it) => it.supplier === w));
    sql("insert into open_orders values (?, ?, ?)").run(w, d, head.orderId);
    let sum = 0;
    head.lines = lines.map(({ item, supplier, quantity }, at) => {
      const found = sql("select name, price, data from items where id = ?").get(item);
      if (!found) throw new Refusal();
      const stock = STOCK[d - 1].get(supplier, item);
      const left = stock.quantity - quantity + (stock.quantity - quantity < 10 ? 91 : 0);
      const amount = quantity * found.price;
      sum += amount;
      sql("update stock set quantity = ?, ytd = ytd + ?, order_count = order_count + 1, remote_count = remote_count + ? where warehouse = ? and item = ?")
        .run(left, quantity, +(supplier !== w), supplier, item);
      sql("insert into lines values (?, ?, ?, ?, ?, ?, null, ?, ?, ?)").run(w, d, head.orderId, at + 1, item, supplier, quantity, amount, stock.info);
      return { name: found.name, left, brand: found.data.includes("ORIGINAL") && stock.data.includes("ORIGINAL"), price: found.price, amount };
    });
    head.total = Math.round(sum * (1 - head.discount / 1e4) * (1 + (head.warehouseTax + head.districtTax) / 1e4));
    return head;
  },
  payments({ warehouse: w, district: d, customerWarehouse: cw, customerDistrict: cd, customer, last, amount }) {
    const c = customer || byName(cw, cd, last);
    sql("update warehouses set ytd = ytd + ? where id = ?").run(amount, w);
    sql("update districts set ytd = ytd + ? where warehouse = ? and id = ?").run(amount, w, d);
    const [house, area, payer] = [HOUSE.get(w), AREA.get(w, d), PAYER.get(cw, cd, c)];
    const data = payer.credit === "BC" ? `${c} ${cd} ${cw} ${d} ${w} ${amount} ${payer.data}`.slice(0, 500) : null;
    sql("update customers set balance = ?, ytd = ytd + ?, payments = payments + 1, data = coalesce(?, data) where warehouse = ? and district = ? and id = ?")
      .run((payer.balance -= amount), amount, data, cw, cd, c);
    sql("insert into receipts values (?, ?, ?, ?, ?, ?, ?, ?)").run(cw, cd, c, w, d, new Date().toISOString(), amount, `${house.name}    ${area.name}`);
    payer.data = data?.slice(0, 200);
    return { house, area, payer };
  },
  deliveries({ warehouse: w, carrier }) {
    /** @type {number[]} */
    const orders = [];
    const now = new Date().toISOString();
    for (let d = 1; d <= 10; d++) {
      const o = sql("select min(id) from open_orders where warehouse = ? and district = ?").pluck().get(w, d);
      orders.push(o ?? 0);
      if (!o) continue;
      sql("delete from open_orders where warehouse = ? and district = ? and id = ?").run(w, d, o);
      const c = sql("select customer from orders where warehouse = ? and district = ? and id = ?").pluck().get(w, d, o);
      sql("update orders set carrier = ? where warehouse = ? and district = ? and id = ?").run(carrier, w, d, o);
      sql("update lines set delivered = ? where warehouse = ? and district = ? and order_id = ?").run(now, w, d, o);
      const sum = sql("select sum(amount) from lines where warehouse = ? and district = ? and order_id = ?").pluck().get(w, d, o);
      sql("update customers set balance = balance + ?, deliveries = deliveries + 1 where warehouse = ? and district = ? and id = ?").run(sum, w, d, c);
    }
    return { orders };
  },
  "order-status"({ warehouse: w, district: d, customer, last }) {
    const c = +customer || byName(+w, +d, last);
    const buyer = sql("select id, first, middle, last, balance from customers where warehouse = ? and district = ? and id = ?").get(+w, +d, c);
    const order = sql("select id, entered, carrier from orders indexed by orders_by_customer where warehouse = ? and district = ? and customer = ? order by id desc limit 1").get(+w, +d, c);
    const lines = sql("select item, supplier, quantity, amount, delivered from lines where warehouse = ? and district = ? and order_id = ?").all(+w, +d, order.id);
    return { buyer, order, lines };
  },
  "stock-level"({ warehouse: w, district: d, threshold }) {
    const next = sql("select next_order from districts where warehouse = ? and id = ?").pluck().get(+w, +d);
    return sql(`select count(*) as low from stock where warehouse = ? and quantity < ? and item in
      (select item from lines where warehouse = ? and district = ? and order_id >= ?)`).get(+w, +threshold, +w, +d, next - 20);
  },
  load(batch) {
    for (const [table, rows] of Object.entries(batch)) {
      /** @type {string[]} */
      const columns = sql("select name from pragma_table_info(?)").pluck().all(table);
      const insert = sql(`insert into ${table} values (${columns.map(() => "?")})`);
      for (const row of rows) insert.run(columns.map((it) => (row[it] === true ? 1 : (row[it] ?? null))));
    }
    return {};
  },
  sql: ({ query }) => ({ rows: db.prepare(query).raw().all() }),
};
for (const name in methods) methods[name] = db.transaction(methods[name]);

createServer({ keepAliveTimeout: 120_000 }, (request, response) => {
  let body = "";
  request.on("data", (part) => (body += part)).on("end", () => {
    const [name, query] = `${request.url}`.slice("/v1/".length).split("?");
    let result;
    try {
      result = methods[name](query ? Object.fromEntries(new URLSearchParams(query)) : JSON.parse(body));
    } catch (error) {
      [response.statusCode, result] = error instanceof Refusal ? [400, { detail: "unknown item" }] : [500, { detail: String(error) }];
    }
    response.setHeader("Content-Type", "application/json").end(JSON.stringify(result));
  });
}).listen(+process.argv[3], "127.0.0.1");
