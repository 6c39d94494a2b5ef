import { refuse, type Tables } from "#onebox";
import { type Customer, NotFound } from "#schema";

/** Finds a customer by id, or else the middle one of those with a last name. */
export function findCustomer(
  tables: Tables,
  [warehouse, district]: [number, number],
  id: number,
  last: string,
): Customer {
  if (id) return tables.customers.get(warehouse, district, id) ?? notFound("customer");
  const namesakes = tables.customers.byWarehouseDistrictLast(warehouse, district, last).toArray();
  return namesakes[(namesakes.length - 1) >> 1] ?? notFound("customer");
}

export function notFound(kind: string): never {
  return refuse(NotFound, { kind });
}
